package model

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// DelayInstaller is a key of [Machine.Delays].
const DelayInstaller = "installer"

// installer is the part of a machine that upgrades change.
type installer struct {
	// Image is the installer of the running Talos, if the model installed it.
	Image string
	// KernelArgs are the extra arguments of the running kernel.
	KernelArgs string
	// Cloud is the platform of the running kernel, or "" for metal.
	Cloud string
	// AutoHostname, if set, returns the name that the machine gets unless its config has one.
	AutoHostname func() string
	// Preinstalled means that the machine booted a disk image, so its first config installs nothing.
	Preinstalled       bool
	SecureBoot, SDBoot bool
	bootLoader
	imageStore
	installing *firstInstall
	// written becomes the default entry at a boot after installEnds.
	written     *bootEntry
	installEnds time.Time
	log         []logLine
}

func (m *Machine) startInstaller(image storedImage, kernelArgs []string) time.Duration {
	length := m.Delay(DelayInstaller, 30*time.Second, 30*time.Second)
	m.written, m.installEnds = m.newEntry(image, m.Active, kernelArgs), m.now().Add(length)
	return length
}

// stopInstaller loses an install that has not ended.
func (m *Machine) stopInstaller() {
	if m.now().Before(m.installEnds) {
		m.written, m.installEnds = nil, time.Time{}
	}
}

// wait lets a slow call take its time. It fails if the connection breaks meanwhile.
func (s *Session) wait(ctx context.Context, method string, d time.Duration, then func(*Machine) error) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return s.call(ctx, method, then)
}

// resolve returns the image that an install would use.
func (s *Session) resolve(name string) (storedImage, bool) {
	s.Machine.Cluster.Lock()
	defer s.Machine.Cluster.Unlock()
	return s.Machine.resolve(name)
}

// Install starts an installer that outlives the call. It drops the extra kernel arguments.
func (s *Session) Install(ctx context.Context, name string) (result talos.InstallResult, err error) {
	var length time.Duration
	image, stored := s.resolve(name)
	err = s.change(ctx, Call{Method: "Install", Action: "install", Note: image.name}, func(m *Machine) (func(), error) {
		switch {
		case !talosrelease.AtLeast(m.Version, "v1.13"):
			return nil, failure(codes.Unimplemented, "unknown service LifecycleService")
		case m.now().Before(m.installEnds):
			return nil, refusal("an installer is running")
		case !stored:
			return nil, refusal("the image is not in the store")
		}
		return func() {
			length = m.startInstaller(image, nil)
			m.logInstaller(name, min(1, len(installErrors[image.fault])))
		}, nil
	})
	if err == nil {
		err = s.wait(ctx, "Install", length, func(*Machine) error {
			if output := installErrors[image.fault]; output != "" {
				result = talos.InstallResult{ExitCode: 1, Output: output}
			}
			return nil
		})
	}
	return result, err
}

func (s *Session) InstallerRunning(ctx context.Context) (bool, error) {
	return read(ctx, s, "InstallerRunning", func(m *Machine) bool { return m.now().Before(m.installEnds) })
}

// LegacyUpgrade returns before the installer runs. The machine reboots whether or not that succeeds.
func (s *Session) LegacyUpgrade(ctx context.Context, name string, mode talos.RebootMode) error {
	image, _ := s.resolve(name)
	return s.change(ctx, Call{Method: "Upgrade", Action: "legacy-upgrade", Note: image.name}, func(m *Machine) (func(), error) {
		if m.GoingDown() {
			return nil, nil
		}
		if !strings.Contains(name, "@") { // The call pulls into a store that each boot empties.
			image.fault = m.Cluster.imageFault(name)
		}
		return func() {
			m.DownBy = "legacy-upgrade"
			length := m.startInstaller(image, talos.Observation{Active: m.Active.Provider}.ExtraKernelArgs())
			m.Enter(StageRebooting, length, func() { m.GoDown(StageRebooting, func() { m.restart(mode) }) })
		}, nil
	})
}

func (s *Session) LegacyUpgradeAndWait(ctx context.Context, name string, mode talos.RebootMode) error {
	if err := s.LegacyUpgrade(ctx, name, mode); err != nil {
		return err
	}
	return s.follow(ctx, func(m *Machine) (bool, string) {
		ended := m.written != nil && !m.now().Before(m.installEnds)
		if ended && installErrors[m.written.fault] != "" {
			return true, installerError
		}
		return ended, ""
	})
}

// EtcdVersion returns the version of the etcd that the machine's Talos ships.
func (m *Machine) EtcdVersion() string {
	if m.Version == "v1.13.0" {
		return "v3.6.9"
	}
	return m.defaultEtcd().release + ".12"
}

// raiseStorage follows etcd, which raises the storage version once every member supports it.
func (e *Etcd) raiseStorage(c *Cluster) {
	oldest := ""
	for _, member := range e.Members {
		if m := e.Machine(c, member.ID); m != nil && (oldest == "" || m.defaultEtcd().release < oldest) {
			oldest = m.defaultEtcd().release
		}
	}
	e.Storage = max(e.Storage, oldest)
}

// activate makes a config the running one. A new image or CA restarts the kubelet.
func (m *Machine) activate(c *Config) {
	if m.Active != nil && (m.Active.Images.Kubelet != c.Images.Kubelet || !slices.Equal(m.Active.kubernetesCAs, c.kubernetesCAs)) {
		if m.KubeletStarted = m.now(); m.pullLeft(c.Images.Kubelet) > 0 {
			m.KubeletStarted = time.Time{}
		}
	}
	m.Active = c
}
