package model

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
)

const installerError = `task "upgrade" failed: exit code 1`

// firstInstall is an install during which the API answers. The model leaves out the short time for
// which that is so in an install sequence that succeeds.
type firstInstall struct {
	// unattended is set for Talos 1.14's controller, which retries instead of rebooting.
	unattended bool
	failure    string
}

// install installs Talos with a machine's first config.
func (m *Machine) install(c *Config) {
	m.installing = nil
	if m.Wiped > 0 {
		m.Wiped = 0
		m.ReinstalledAt = m.now()
	}
	image, _ := m.resolve(c.Images.Installer)
	fails := !m.Preinstalled && (image.fault == ImageFailsInstall || image.fault == ImageMissing)
	unattended := !m.Preinstalled && c.Provider != nil && c.Provider.UnattendedInstallConfig() != nil
	if fails || unattended {
		m.Active, m.installing = c, &firstInstall{unattended: unattended}
	}
	m.Enter(StageInstalling, m.Delay("installing", 15*time.Second, 60*time.Second), func() {
		switch {
		case fails && unattended && m.InstallFailsLate:
			// The retry finds the partitions, and reports success without a reboot.
			m.installing.failure = installerError
			m.Enter(StageInstalling, 30*time.Second, func() {
				m.Persistent, m.PersistentShown, m.bootConfig, m.installing = c, true, c, nil
				m.Boots[m.BootID()] = m.now()
				m.Enter(StageBooting, 0, nil)
				m.startServices()
			})
		case fails && unattended:
			m.installing.failure = installerError
			m.Enter(StageInstalling, 30*time.Second, func() { m.install(c) })
		case fails:
			m.installing.failure = installerError
			m.Enter(StageInstalling, 2*time.Second, func() { m.away(m.BootUp) })
		case m.Preinstalled: // Talos takes any disk with META for an installation.
			m.Persistent = c
			m.Leftovers = slices.DeleteFunc(slices.Clone(m.Leftovers), isOwnData) // It is mounted again.
			m.restart(talos.RebootDefault)
		default:
			m.writeDisk(image, c)
		}
	})
}

// writeDisk partitions the disk, writes the boot files and starts them.
func (m *Machine) writeDisk(image storedImage, c *Config) {
	m.Preinstalled, m.halfWritten = true, true
	m.pass(AfterPartitioning, func() {
		m.Preinstalled, m.halfWritten = false, false
		m.Persistent = c
		if image.name != "" {
			m.written = m.newEntry(image, c, talos.Observation{Active: c.Provider}.ExtraKernelArgs())
		}
		m.restart(talos.RebootDefault)
	})
}

// observeInstall completes the observation of a machine that has its config only in memory.
func (m *Machine) observeInstall(o talos.Observation) talos.Observation {
	o.Mode, o.BootID, o.MachineType = talos.ModeConfigured, m.BootID(), string(m.Role)
	o.Active, o.ActiveDigest, o.EphemeralMounted = m.Active.Provider, m.Active.Digest, fact.No
	if m.installing.unattended && m.Stage == StageInstalling {
		o.Stage, o.Unattended = StageBooting, talos.UnattendedInstall{Pending: true, Error: m.installing.failure}
	}
	return o
}

func (s *Session) AwaitFirstInstall(ctx context.Context) error {
	return s.follow(ctx, func(m *Machine) (bool, string) {
		if m.installing == nil {
			return true, ""
		}
		return m.installing.failure != "", m.installing.failure
	})
}

// follow waits for an installer's result in the event stream, which ends with the connection.
func (s *Session) follow(ctx context.Context, result func(*Machine) (ended bool, failure string)) error {
	for {
		var ended bool
		var failure string
		err := s.wait(ctx, "Events", time.Second, func(m *Machine) error { ended, failure = result(m); return nil })
		switch {
		case err != nil:
			return err
		case failure != "":
			return fmt.Errorf("%w: %s", talos.ErrInstallFailed, failure)
		case ended:
			return nil
		}
	}
}
