package ui

import (
	"cmp"
	"strings"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// tone is how much attention a status needs. Its String is a CSS class.
type tone int

const (
	toneOK tone = iota
	toneIdle
	toneBusy
	toneWarn
	toneBad
)

func (t tone) String() string { return [...]string{"ok", "idle", "busy", "warn", "bad"}[t] }

// badge is a reason or phase, spelled as in the API and the manual.
type badge struct {
	Text string
	Tone tone
}

// tones classifies reasons and phases. Any other is a fault.
var tones = func() map[string]tone {
	all := map[string]tone{}
	for t, names := range map[tone]string{
		toneOK:   "Completed",
		toneIdle: "Cancelled Skipped Removed Standby NoCluster",
		toneBusy: `Adopting Booting Bootstrapping ChangePending Configuring InProgress Joining Mending NodeUpdatePending
			NotBootstrapped Operating Pending Removing RestoreInProgress Restoring RollingOut RotatingCA Running ShuttingDown
			Stabilizing Starting Submitted SyncingManifests Upgrading Waiting WaitingForBootstrap WaitingForEtcd`,
		toneWarn: `AddressPending ControlPlaneOverCap Locked NeedsApproval NoMachines NotApproved NotLookedAt OperationPaused
			Paused RebootRequired ShutDown Suspended Transitioning Unknown Unmanaged`,
	} {
		for name := range strings.FieldsSeq(names) {
			all[name] = t
		}
	}
	return all
}()

func badgeOf(ready bool, reason string) badge {
	reason = cmp.Or(reason, "Unknown")
	if ready {
		return badge{reason, toneOK}
	}
	if t, known := tones[reason]; known {
		return badge{reason, t}
	}
	return badge{reason, toneBad}
}

// clusterBadge does not show a fault for machines that are only being worked on.
func clusterBadge(c *reconcile.ClusterStatus) badge {
	b := badgeOf(c.Ready, c.Reason)
	if c.Reason == "MachinesNotReady" {
		b.Tone = toneBusy
		for _, m := range c.Machines {
			b.Tone = max(b.Tone, badgeOf(m.Ready, m.Reason).Tone)
		}
	}
	return b
}

// PhaseSubmitted is the phase of an operation that was delivered and that no agent has seen yet.
const PhaseSubmitted = "Submitted"

func ended(op reconcile.OperationStatus) bool { return statefile.OperationPhase(op.Phase).Over() }

func paused(op reconcile.OperationStatus) bool { return op.Phase == string(statefile.OperationPaused) }
