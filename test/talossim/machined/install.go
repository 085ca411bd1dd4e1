package machined

import (
	"context"
	"errors"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"ichor.maesh.dev/test/support/uplink"
	"ichor.maesh.dev/test/talossim/world"
)

// installBackOff stands for the growing delay with which Talos restarts a controller that failed.
const installBackOff = 30 * time.Second

// installPhases are empty where nothing has to be installed, or the unattended install does it.
// The sequence runs all the same.
func (m *Machine) installPhases() []phase {
	if m.cfg.Container {
		return nil
	}
	if m.conf.current().UnattendedInstallConfig() != nil {
		m.installing.Store(!m.cfg.Store.Installed())
		m.spawn(m.installUnattended)
		return nil
	}
	if m.cfg.Store.Installed() {
		return nil
	}
	return []phase{
		m.takes("env", "setUserEnvVars", phaseTime),
		one("install", "install", m.install),
		m.takes("meta", "reloadMeta", phaseTime),
		m.takes("saveMeta", "flushMeta", phaseTime),
		one("volumeFinalize", "teardownVolumeLifecycle", m.finalizeVolumes),
		one("stopEverything", "stopAllServices", m.stopEverything),
		m.takes("kexec", "kexecPrepare", phaseTime),
		one("reboot", "reboot", func(context.Context) error { return m.end(Kexec) }),
	}
}

// installUnattended is Talos 1.14's controller (controllers/runtime/unattended_install.go). It runs
// beside the boot sequence, retries with the active config, and reboots once it has succeeded.
func (m *Machine) installUnattended(ctx context.Context) {
	report := func(phase runtime.UnattendedInstallPhase, err error) {
		status := runtime.NewUnattendedInstallStatus()
		status.TypedSpec().Phase, status.TypedSpec().Image = phase, m.installerImage()
		if err != nil {
			status.TypedSpec().Error = err.Error()
		}
		m.put(status)
	}
	if !m.installing.Load() {
		report(runtime.UnattendedInstallPhaseInstalled, nil)
		return
	}
	for {
		report(runtime.UnattendedInstallPhaseInstalling, nil)
		err := m.install(ctx)
		if err == nil {
			break
		}
		report(runtime.UnattendedInstallPhaseFailed, err)
		if m.pace.Sleep(ctx, installBackOff) != nil {
			return
		}
		if m.cfg.Store.Installed() { // The retry finds META, and requests no reboot.
			report(runtime.UnattendedInstallPhaseInstalled, nil)
			m.installing.Store(false)
			return
		}
	}
	report(runtime.UnattendedInstallPhaseWaitingForReboot, nil)
	m.failed(seqReboot, m.runSequence(ctx, seqReboot, true, func() []phase { return m.rebootPhases(machine.RebootRequest_DEFAULT) }))
}

// awaitInstall holds the boot sequence of a machine that is being installed.
func (m *Machine) awaitInstall(ctx context.Context) error {
	m.pace.ask(ctx, time.Second, func() bool { return !m.installing.Load() })
	return context.Cause(ctx)
}

// installerImage is empty for the medium's own installer.
func (m *Machine) installerImage() string {
	p := m.conf.current()
	if p.UnattendedInstallConfig() != nil {
		return p.UnattendedInstallConfig().InstallerImage()
	}
	return p.Machine().Install().Image()
}

func (m *Machine) install(ctx context.Context) error {
	disk, err := m.installDisk(ctx)
	if err != nil {
		return err
	}
	name := m.installerImage()
	var image world.Image
	if name != "" {
		if image = m.image(name); image.Fault == world.Missing {
			return errors.New(uplink.PullNotFound(name))
		}
		if err := m.pace.Sleep(ctx, slowPart(image)); err != nil {
			return err
		}
	}
	if err := m.runInstaller(ctx, image); err != nil {
		return err
	}
	m.cfg.Faults.halt(ctx, AfterPartitioning)
	if ctx.Err() != nil {
		return errors.Join(context.Cause(ctx), m.cfg.Store.interruptInstall(disk))
	}
	if err := m.cfg.Store.setSystem(name, m.newSystem(image, true)); err != nil {
		return err
	}
	if err := m.cfg.Store.Install(disk); err != nil {
		return err
	}
	m.volumes.locate()
	if image.Fault == world.FailsLate {
		return errors.New("failed to install bootloader")
	}
	return nil
}
