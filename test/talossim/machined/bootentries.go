package machined

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/test/talossim/world"
)

// bootEntries are the two systems on a disk, named by their installer images. An empty name is the
// system of a disk image.
type bootEntries struct {
	// Image is the default entry.
	Image    string  `json:"image,omitempty"`
	Previous *string `json:"previous,omitempty"`
	// System and PreviousSystem are what an installer wrote. If nil, the registry describes the entry.
	System         *system `json:"system,omitempty"`
	PreviousSystem *system `json:"previousSystem,omitempty"`
	// Fallback is set from an upgrade until the machine is first running and ready.
	Fallback bool `json:"fallback,omitempty"`
	// OtherOnce makes the next boot start the entry that is not the default.
	OtherOnce bool `json:"otherOnce,omitempty"`
	// Variable is the text of LoaderEntryDefault, unless an installer has written that for Image.
	Variable string `json:"variable,omitempty"`
	// Written is when an upgrade last set the default entry.
	Written time.Time `json:"written,omitzero"`
}

// system is the content of a boot entry. It does not follow its tag.
type system struct {
	world.Image
	KernelArgs []string `json:"kernelArgs,omitempty"`
	// Index tells two entries of one version apart.
	Index int `json:"index,omitempty"`
}

// file returns the name of the entry under systemd-boot.
func (s system) file() string {
	if s.Index > 0 {
		return fmt.Sprintf("Talos-%s~%d.efi", s.Version, s.Index)
	}
	return "Talos-" + s.Version + ".efi"
}

func (e *bootEntries) swap() {
	if e.Previous != nil {
		*e = bootEntries{Image: *e.Previous, System: e.PreviousSystem, Previous: new(e.Image), PreviousSystem: e.System}
	}
}

// SetImage records the installer image of the system on the disk. The next boot runs it.
func (s *Store) SetImage(image string) error { return s.setSystem(image, nil) }

func (s *Store) setSystem(image string, content *system) error {
	return s.changeDisks(func(d *diskState) { d.bootEntries = bootEntries{Image: image, System: content} })
}

// upgrade overwrites the entry that is not the default, and makes it the default.
func (s *Store) upgrade(content *system, now time.Time) error {
	return s.changeDisks(func(d *diskState) {
		d.bootEntries = bootEntries{Image: content.ByDigest, System: content, Previous: new(d.Image), PreviousSystem: d.System, Fallback: true, Written: now}
	})
}

// SelectOtherEntry selects the entry that is not the default in the menu of the next boot. makeDefault also presses Shift+D.
func (s *Store) SelectOtherEntry(makeDefault bool) error {
	if makeDefault {
		return s.changeDisks(func(d *diskState) {
			d.swap()
			d.Variable = setInMenu
		})
	}
	return s.changeDisks(func(d *diskState) { d.OtherOnce = true })
}

func (s *Store) rollBack() error { return s.changeDisks((*diskState).swap) }

func (s *Store) fallBack() error {
	if !s.disks().Fallback {
		return nil
	}
	return s.rollBack()
}

func (s *Store) leaveMenu() error {
	if !s.disks().OtherOnce {
		return nil
	}
	return s.changeDisks(func(d *diskState) { d.OtherOnce = false })
}

func (s *Store) dropFallback() error {
	return s.changeDisks(func(d *diskState) { d.Fallback = false })
}

// bootedSystem returns what a boot runs: the default entry, the other one, or the medium. Only GRUB
// falls back from an unbootable entry by itself.
func bootedSystem(cfg Config) system {
	entries := cfg.Store.disks().bootEntries
	if !cfg.Store.Installed() {
		entries = bootEntries{}
	}
	booted := entries.defaultSystem(cfg)
	if entries.OtherOnce || booted.Fault == world.Unbootable && cfg.GRUB {
		entries.swap() // Only in memory: the default stays.
		booted = entries.defaultSystem(cfg)
	}
	if err := cfg.Store.leaveMenu(); err != nil {
		cfg.Log.Error("cannot leave the boot menu", "err", err)
	}
	if booted.Fault == world.Unbootable || entries.Image != "" && cfg.SecureBoot && !strings.Contains(entries.Image, "secureboot") {
		booted.Fault = world.Hangs
	}
	if cfg.PlatformAddress && booted.Platform != cfg.MediumPlatform {
		booted.Fault = world.Hangs
	}
	return booted
}

func (e *bootEntries) defaultSystem(cfg Config) system {
	switch {
	case e.Image == "":
		return system{Image: cfg.World.Registry.Medium(cmp.Or(cfg.MediumVersion, Version), cfg.MediumSchematic, cfg.MediumPlatform)}
	case e.System != nil:
		return *e.System
	}
	return system{Image: cfg.World.Registry.Get(e.Image)}
}

func (m *Machine) defaultSystem() system {
	entries := m.cfg.Store.disks().bootEntries
	return entries.defaultSystem(m.cfg)
}

// installedSystems returns the default entry, and then the other one if it exists.
func (m *Machine) installedSystems() []system {
	if !m.cfg.Store.Installed() {
		return nil
	}
	entries := m.cfg.Store.disks().bootEntries
	systems := []system{entries.defaultSystem(m.cfg)}
	if entries.Previous != nil {
		entries.swap()
		systems = append(systems, entries.defaultSystem(m.cfg))
	}
	return systems
}

func (m *Machine) usesSDBoot() bool { return !m.cfg.GRUB && !m.cfg.Container }

// writeSystem installs a system beside the default entry. That overwrites the running one after an earlier
// install on this boot, or if the default entry did not boot. From Talos 1.14 on, the installer first makes
// the entry that systemd-boot has started the default, unless a kexec has followed.
func (m *Machine) writeSystem(written *system) error {
	findsRunning := m.usesSDBoot() && !m.cfg.Kexec && semver.Compare(written.Version, "v1.14.0") >= 0
	if findsRunning && m.defaultSystem().file() != m.release.file() {
		if err := m.cfg.Store.rollBack(); err != nil {
			return err
		}
	}
	return m.cfg.Store.upgrade(written, m.pace.Clock.Now())
}

// newSystem returns what an installer writes. Only GRUB's own command line keeps the platform and takes
// the config's arguments, which only the install sequence and the one-call upgrade pass.
func (m *Machine) newSystem(image world.Image, withKernelArgs bool) *system {
	written := &system{Image: image}
	for _, existing := range m.installedSystems() {
		if existing.Version == image.Version {
			written.Index = max(written.Index, existing.Index+1)
		}
	}
	if !m.keepsOwnCmdline() {
		written.KernelArgs = schematic.Read([]byte(image.SchematicText)).KernelArgs
		return written
	}
	written.Platform = m.platform()
	if withKernelArgs {
		written.KernelArgs = m.conf.current().Machine().Install().ExtraKernelArgs()
	}
	return written
}

// keepsOwnCmdline reads the active config, as the installer does. A staged one has no effect.
func (m *Machine) keepsOwnCmdline() bool {
	if !m.cfg.GRUB || !m.conf.configured() {
		return false
	}
	active := m.conf.current()
	return active.UnattendedInstallConfig() == nil && !active.Machine().Install().GrubUseUKICmdline()
}
