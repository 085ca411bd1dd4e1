package talos

import (
	"context"
	"errors"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
)

// Installation describes what is installed on a machine. No config change alters it.
type Installation struct {
	// Known is false if the machine did not report it.
	Known bool
	// Schematic is the Image Factory schematic ID; empty for an image built elsewhere.
	Schematic string
	// StateEncrypted and EphemeralEncrypted describe the system volumes.
	StateEncrypted, EphemeralEncrypted Fact
}

// installation reads the Installation once per connection. A connection never spans two boots.
func (l *look) installation(ctx context.Context) {
	l.client.mu.Lock()
	kept := l.client.links[linkKey{address: l.target.Address(), role: RoleReader}]
	l.client.mu.Unlock()
	if kept == nil || kept.session != l.session {
		kept = &link{}
	}
	if known := kept.installation.Load(); known != nil {
		l.observation.Installation = *known
		return
	}
	if l.observation.EphemeralMounted != Yes {
		return // Early in a boot, the resources are incomplete.
	}
	l.read(ctx, "reading its installation", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		found, err := l.session.readInstallation(ctx)
		return func(o *Observation) {
			o.Installation = found
			kept.installation.Store(&found)
		}, err
	})
}

func (s *Session) readInstallation(ctx context.Context) (Installation, error) {
	found := Installation{Known: true}
	extensions, err := list[*runtimeres.ExtensionStatus](ctx, s.state, runtimeres.NamespaceName, runtimeres.ExtensionStatusType)
	if err != nil {
		return Installation{}, err
	}
	for _, extension := range extensions {
		if meta := extension.TypedSpec().Metadata; meta.Name == "schematic" && schematicID.MatchString(meta.Version) {
			found.Schematic = meta.Version
		}
	}
	if found.StateEncrypted, err = s.encrypted(ctx, constants.StatePartitionLabel); err != nil {
		return Installation{}, err
	}
	found.EphemeralEncrypted, err = s.encrypted(ctx, constants.EphemeralPartitionLabel)
	return found, err
}

func (s *Session) encrypted(ctx context.Context, volume string) (Fact, error) {
	status, err := get[*block.VolumeStatus](ctx, s.state, block.NamespaceName, block.VolumeStatusType, volume)
	if errors.Is(err, errMissing) {
		return Unknown, nil
	}
	if err != nil {
		return Unknown, err
	}
	return factOf(status.TypedSpec().EncryptionProvider != block.EncryptionProviderNone, nil), nil
}
