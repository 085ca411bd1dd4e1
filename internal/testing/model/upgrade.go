package model

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/internal/schematic"
	"ichor.maesh.dev/internal/talosrelease"
	"ichor.maesh.dev/talos"
)

// ImageFault is what goes wrong with an image. The keys of [Cluster.Images] are image suffixes.
type ImageFault int

// The faults of images. A Kubernetes image can be missing or never ready.
const (
	ImageMissing ImageFault = iota + 1
	ImageFailsInstall
	ImageFallsBack
	ImageNeverReady
	ImageLosesConfig
)

// DelayPull is a key of [Machine.Delays].
const DelayPull = "pull"

const (
	installTime = 30 * time.Second
	imageLife   = time.Hour
)

// installer is the part of a machine that upgrades change.
type installer struct {
	// Image is the installer of the running Talos, if the model installed it.
	Image string
	// Preinstalled means that the machine booted a disk image, so its first config installs nothing.
	Preinstalled bool
	SecureBoot   bool
	// next becomes the running installation at a boot after installEnds.
	next        string
	installEnds time.Time
	pulled      map[string]time.Time
}

func (c *Cluster) imageFault(image string) ImageFault {
	for suffix, fault := range c.Images {
		if strings.HasSuffix(image, suffix) {
			return fault
		}
	}
	return 0
}

// bootInstallation switches to the installation that the last boot completed.
func (m *Machine) bootInstallation() {
	image, fault := m.next, m.Cluster.imageFault(m.next)
	if m.next = ""; image == "" || fault == ImageFallsBack || fault == ImageFailsInstall {
		return
	}
	m.Image, m.Version, m.Schematic = image, talos.ReleaseOf(image), ""
	if id, _, _ := strings.Cut(path.Base(image), ":"); schematic.IsID(id) {
		m.Schematic = id
	}
	if fault == ImageLosesConfig {
		m.Persistent = nil
	}
}

// stopInstaller loses an install that has not ended.
func (m *Machine) stopInstaller() {
	if m.now().Before(m.installEnds) {
		m.next, m.installEnds = "", time.Time{}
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

func (s *Session) PullImage(ctx context.Context, _ talos.ImageStore, image string) (string, error) {
	delay, err := read(ctx, s, "ImagePull "+image, func(m *Machine) time.Duration { return m.Delay(DelayPull, 5*time.Second, 20*time.Second) })
	if err != nil {
		return "", err
	}
	return image, s.wait(ctx, "ImagePull "+image, delay, func(m *Machine) error {
		if m.Cluster.imageFault(image) == ImageMissing {
			return failure(codes.NotFound, image+": not found")
		}
		if m.pulled == nil {
			m.pulled = map[string]time.Time{}
		}
		m.pulled[image] = m.now()
		return nil
	})
}

// Install starts an installer that outlives the call.
func (s *Session) Install(ctx context.Context, image string) (result talos.InstallResult, err error) {
	err = s.change(ctx, Call{Method: "Install", Action: "install", Note: image}, func(m *Machine) (func(), error) {
		switch {
		case !talosrelease.AtLeast(m.Version, "v1.13"):
			return nil, failure(codes.Unimplemented, "unknown service LifecycleService")
		case m.now().Before(m.installEnds):
			return nil, refusal("an installer is running")
		case m.now().Sub(m.pulled[image]) > imageLife:
			return nil, refusal("the image is not in the store")
		}
		return func() { m.next, m.installEnds = image, m.now().Add(installTime) }, nil
	})
	if err == nil {
		err = s.wait(ctx, "Install", installTime, func(m *Machine) error {
			if m.Cluster.imageFault(image) == ImageFailsInstall {
				result = talos.InstallResult{ExitCode: 1, Output: "no space left on device"}
			}
			return nil
		})
	}
	return result, err
}

func (s *Session) InstallerRunning(ctx context.Context) (bool, error) {
	return read(ctx, s, "InstallerRunning", func(m *Machine) bool { return m.now().Before(m.installEnds) })
}

func (s *Session) LegacyUpgrade(ctx context.Context, image string, _ talos.RebootMode) error {
	return s.sequence(ctx, Call{Method: "Upgrade", Action: "legacy-upgrade", Note: image}, StageRebooting, func(m *Machine) {
		m.next = image
		m.BootUp()
	})
}

// EtcdVersion returns the version of the etcd that the machine's Talos ships.
func (m *Machine) EtcdVersion() string {
	if m.Version == "v1.13.0" {
		return "v3.6.9"
	}
	return talosrelease.Etcd(m.Version) + ".12"
}

// raiseStorage follows etcd, which raises the storage version once every member supports it.
func (e *Etcd) raiseStorage(c *Cluster) {
	oldest := ""
	for _, member := range e.Members {
		if m := e.Machine(c, member.ID); m != nil && (oldest == "" || talosrelease.Etcd(m.Version) < oldest) {
			oldest = talosrelease.Etcd(m.Version)
		}
	}
	e.Storage = max(e.Storage, oldest)
}

// activate makes a config the running one. A new image or CA restarts the kubelet.
func (m *Machine) activate(c *Config) {
	if m.Active != nil && (m.Active.Images.Kubelet != c.Images.Kubelet || !slices.Equal(m.Active.kubernetesCAs, c.kubernetesCAs)) {
		m.KubeletStarted = m.now()
	}
	m.Active = c
}
