package talos

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// cache returns what was read earlier over this connection.
func (l *look) cache() *link {
	l.client.mu.Lock()
	kept := l.client.links[linkKey{address: l.target.Address(), role: secretbundle.RoleReader}]
	l.client.mu.Unlock()
	if kept == nil || kept.session != l.session {
		kept = &link{}
	}
	return kept
}

// installation reads the Installation once per connection. A connection never spans two boots.
func (l *look) installation(ctx context.Context) {
	kept := l.cache()
	if known := kept.installation.Load(); known != nil {
		l.observation.Installation = *known
		l.observation.SystemDisk = kept.systemDisk.Load()
		return
	}
	if l.observation.EphemeralMounted != fact.Yes {
		return // Early in a boot, the resources are incomplete.
	}
	l.read(ctx, "reading its installation", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		found, err := l.session.readInstallation(ctx)
		if err != nil {
			return nil, err
		}
		disk, err := l.session.systemDisk(ctx)
		return func(o *Observation) {
			o.Installation = found
			o.SystemDisk = disk
			kept.systemDisk.Store(disk)
			kept.installation.Store(&found)
		}, err
	})
}

// readBootImage describes what a machine in maintenance mode has booted.
func (s *Session) readBootImage(ctx context.Context) (func(*Observation), error) {
	found, err := s.readImage(ctx)
	if err != nil {
		return nil, err
	}
	found.Platform, err = s.bootedPlatform(ctx)
	return func(o *Observation) { o.Installation = found }, err
}

// bootedPlatform serves maintenance mode, which answers no Version call before Talos 1.13.
func (s *Session) bootedPlatform(ctx context.Context) (string, error) {
	metadata, err := get[*runtimeres.PlatformMetadata](ctx, s.state, runtimeres.NamespaceName, runtimeres.PlatformMetadataType, runtimeres.PlatformMetadataID)
	if err == nil {
		return s.fact(metadata.TypedSpec().Platform), nil
	}
	if !errors.Is(err, errMissing) {
		return "", err
	}
	// There is no metadata until the platform's service has answered.
	cmdline, err := s.cmdline(ctx)
	for arg := range strings.FieldsSeq(cmdline) {
		if name, found := strings.CutPrefix(arg, constants.KernelParamPlatform+"="); found {
			return s.fact(name), nil
		}
	}
	return "", err
}

// cmdline returns the kernel command line. A container has none.
func (s *Session) cmdline(ctx context.Context) (string, error) {
	found, err := get[*runtimeres.KernelCmdline](ctx, s.state, runtimeres.NamespaceName, runtimeres.KernelCmdlineType, runtimeres.KernelCmdlineID)
	if err != nil {
		return "", unlessMissing(err)
	}
	return found.TypedSpec().Cmdline, nil
}

// systemDisk returns the disk that holds Talos, without its contents. A container has none.
func (s *Session) systemDisk(ctx context.Context) (*Disk, error) {
	system, err := get[*block.SystemDisk](ctx, s.state, block.NamespaceName, block.SystemDiskType, block.SystemDiskID)
	if err != nil {
		return nil, unlessMissing(err)
	}
	disk, err := get[*block.Disk](ctx, s.state, block.NamespaceName, block.DiskType, system.TypedSpec().DiskID)
	if err != nil {
		return nil, unlessMissing(err)
	}
	return new(s.disk(disk, nil)), nil
}

func unlessMissing(err error) error {
	if errors.Is(err, errMissing) {
		return nil
	}
	return err
}

// readImage reads the part of an Installation that does not depend on volumes.
func (s *Session) readImage(ctx context.Context) (render.Installation, error) {
	found := render.Installation{Known: true}
	extensions, err := list[*runtimeres.ExtensionStatus](ctx, s.state, runtimeres.NamespaceName, runtimeres.ExtensionStatusType)
	if err != nil {
		return render.Installation{}, err
	}
	var names []string
	for _, extension := range extensions {
		switch meta := extension.TypedSpec().Metadata; {
		case meta.Name == "schematic" && render.SchematicPattern.MatchString(meta.Version):
			found.Schematic = meta.Version
			found.Boot = schematic.ReadBoot([]byte(meta.ExtraInfo))
			found.Boot.Overlay = s.fact(found.Boot.Overlay)
		case meta.Name != "modules.dep": // Talos generates it from the others.
			names = append(names, s.fact(meta.Name))
		}
	}
	slices.Sort(names)
	found.Extensions = strings.Join(names, ", ")
	security, err := get[*runtimeres.SecurityState](ctx, s.state, runtimeres.NamespaceName, runtimeres.SecurityStateType, runtimeres.SecurityStateID)
	if err == nil {
		found.SecureBoot, found.SDBoot = factOf(security.TypedSpec().SecureBoot, nil), factOf(security.TypedSpec().BootedWithUKI, nil)
	} else if !errors.Is(err, errMissing) {
		return render.Installation{}, err
	}
	return found, nil
}

func (s *Session) readInstallation(ctx context.Context) (render.Installation, error) {
	found, err := s.readImage(ctx)
	if err != nil {
		return render.Installation{}, err
	}
	found.Cmdline, err = s.cmdline(ctx)
	if err != nil {
		return render.Installation{}, err
	}
	disks, err := s.erasedDisks(ctx)
	if err != nil {
		return render.Installation{}, err
	}
	if len(disks) > 1 {
		found.VolumeDisks = strings.Join(disks[1:], ", ")
	}
	for _, id := range coreconfig.PromotableSystemVolumeNames {
		volume, err := s.volume(ctx, id)
		if err != nil {
			return render.Installation{}, err
		}
		if isDedicated(volume) {
			found.Dedicated = strings.TrimPrefix(found.Dedicated+", "+id, ", ")
		}
	}
	if found.StateEncrypted, err = s.encrypted(ctx, constants.StatePartitionLabel); err != nil {
		return render.Installation{}, err
	}
	found.EphemeralEncrypted, err = s.encrypted(ctx, constants.EphemeralPartitionLabel)
	return found, err
}

// NeedsLegacyUpgrade reports whether the machine must use LegacyUpgrade: it predates Install, or
// boots with GRUB and extraKernelArgs, which Install drops.
func (o Observation) NeedsLegacyUpgrade() bool {
	return !talosrelease.AtLeast(o.TalosVersion, "v1.13") || o.Installation.SDBoot != fact.Yes && ReliesOnKernelArgs(o.Active)
}

// ReliesOnKernelArgs reports whether a config, which may be nil, adds to GRUB's kernel command
// line.
func ReliesOnKernelArgs(provider config.Provider) bool {
	if provider == nil || provider.Machine() == nil {
		return false
	}
	install := provider.Machine().Install()
	return install != nil && len(install.ExtraKernelArgs()) > 0 && !install.GrubUseUKICmdline()
}
