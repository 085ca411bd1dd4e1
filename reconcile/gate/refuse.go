package gate

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// ErrRefused is wrapped by every refusal. Nothing was sent, and no intent was written.
var ErrRefused = errors.New("refused")

// FreshLease is the maximum lease age for a call. A lease expires 15 s after its renewal starts.
const FreshLease = 10 * time.Second

// freshIntent is the maximum time from starting to write an intent to sending its call.
const freshIntent = 5 * time.Second

// Wipe is one partition of a reset.
type Wipe struct {
	Label string
	Wipe  bool
}

// Attempt is a call about to be sent, with everything needed to check it.
type Attempt struct {
	Action core.Action
	// Cluster is the desired cluster, and BundleID the short ID of the secrets bundle in use.
	Cluster  *schema.TalosCluster
	BundleID string
	// Machines are the cluster's machines in Git.
	Machines []*schema.TalosMachine
	// Declared is the recipient's UUID in Git, or else in the state. UUID, Boot and Facts were read
	// on the connection.
	Declared, UUID, Boot string
	Facts                map[string]string
	// State is the state that the intent is about to be written into.
	State *clusterstate.State
	Etcd  core.EtcdView
	// Objection describes the bootstrap guard that failed, if any.
	Objection string
	// LeaseAge is the age of this agent's lease, if LeaseHeld.
	LeaseAge  time.Duration
	LeaseHeld bool
	// Mode is set for ApplyConfiguration, and Partitions for Reset.
	Mode       talos.ApplyMode
	Partitions []Wipe
	// devices were resolved on the connection, for ActWipeDisks.
	devices []talos.DeviceWipe
	// routed is the metadata key, if any, that would proxy the call to other nodes.
	routed      string
	HasDeadline bool
	// Worker is set if the machine does not run etcd.
	Worker bool
	// RestartsEtcd is set if the config that is sent makes Talos restart etcd.
	RestartsEtcd bool
}

// Refuse returns why a call must not be sent, or nil. A refusal names the object, the relevant
// values and the remedy.
func Refuse(a Attempt) error {
	for _, check := range []func(Attempt) diag.Message{
		refuseForm, refuseBundle, refuseMachine, refuseFacts, refuseLease, refuseOperation, refuseBootstrap, refuseSecondInstall, refuseUnknownEntry, refuseDisarm, refuseQuorum,
		refuseSpread, refuseUndrained,
	} {
		if why := check(a); why != diag.None {
			return refusal(a.Action, why)
		}
	}
	return nil
}

// refuseForm validates the request, because Talos's zero values wipe and reboot.
func refuseForm(a Attempt) diag.Message {
	switch {
	case a.routed != "":
		return diag.Newf("the request has %q metadata and would be proxied, but nodes must be called directly", a.routed)
	case !a.HasDeadline:
		return diag.New("the request has no deadline")
	}
	switch spec := CallSpecs[a.Action.Kind]; {
	case spec.Mode != "":
		if a.Mode != talos.ApplyNoReboot && a.Mode != talos.ApplyStaged && a.Mode != talos.ApplyTry {
			return diag.Newf("mode %q may reboot the machine, as an unset mode does; want NO_REBOOT, STAGED or TRY", a.Mode)
		}
	case spec.Partitions != nil:
		if len(a.Partitions) == 0 {
			return diag.New("a reset without partitions wipes the whole disk; specify EPHEMERAL, STATE or both")
		}
		for _, p := range a.Partitions {
			if !p.Wipe {
				return diag.Newf("partition %s has wipe: false, and a reset that wipes nothing still reboots the machine", p.Label)
			}
		}
	}
	return diag.None
}

func refuseBundle(a Attempt) diag.Message {
	if a.BundleID != a.Cluster.Spec.ID {
		return diag.Newf("the secrets bundle has cluster ID %s, but spec.id of %s is %s; restore the correct bundle", a.BundleID,
			a.Cluster.Metadata.Name, a.Cluster.Spec.ID)
	}
	if a.State.Cluster.ID != "" && a.State.Cluster.ID != a.BundleID {
		return diag.Newf("the state has cluster ID %s, but the secrets bundle has %s, which would orphan every backup; restore the correct bundle",
			a.State.Cluster.ID, a.BundleID)
	}
	return diag.None
}

// refuseMachine requires the declared machine, in the same boot as at the decision.
func refuseMachine(a Attempt) diag.Message {
	switch {
	case a.Declared == "" || !strings.EqualFold(a.UUID, a.Declared):
		return diag.Newf("the machine has UUID %s, but %s is declared with %s; %s",
			cmp.Or(a.UUID, "(unreadable)"), core.Recipient(a.Action), cmp.Or(a.Declared, "(none)"), reason.WrongMachineRemedy)
	case a.Boot == "" || a.Boot != a.Action.Boot:
		return diag.Newf("%s has boot ID %s, but the call was planned for %s; retrying", core.Recipient(a.Action),
			cmp.Or(a.Boot, "(unreadable)"), cmp.Or(a.Action.Boot, "(none)"))
	}
	return diag.None
}

// refuseFacts requires the facts read on the connection to match those of the decision.
func refuseFacts(a Attempt) diag.Message {
	for _, need := range neededFacts(a.Action) {
		if _, is := a.Action.Facts[need]; !is {
			return diag.Newf("the call was planned without the fact %s; retrying", need)
		}
	}
	for _, key := range checkedFacts(a.Action) {
		if want, got := a.Action.Facts[key], a.Facts[key]; got != want {
			return diag.Newf("%s is now %s, but was %s when the call was planned; retrying", key, cmp.Or(got, "unknown"),
				cmp.Or(want, "unknown"))
		}
	}
	return diag.None
}

// neededFacts returns the facts that a call requires.
func neededFacts(a core.Action) []string {
	if a.Kind == core.ActReboot && a.Lock == core.LockJoins {
		return []string{"data"} // Only a machine without etcd data is rebooted to repair its join.
	}
	return CallSpecs[a.Kind].facts
}

// readableFacts are those that readFacts and the probes of Kubernetes can read.
var readableFacts = []string{"mode", "devices", "data", "member", "active", "persistent", "started", "leads", "alarms", "node", core.FactDaemonSet}

// checkedFacts returns the facts that the gate reads again. The others are informational.
func checkedFacts(a core.Action) []string {
	var keys []string
	for _, key := range readableFacts {
		if _, is := a.Facts[key]; is {
			keys = append(keys, key)
		}
	}
	return keys
}

// refuseLease requires a fresh lease, a compatible cluster lock and no pending intent.
func refuseLease(a Attempt) diag.Message {
	// The calls of a wave overlap each other, and jobs on other machines.
	intents := a.State.Intents()
	pending := slices.IndexFunc(intents, func(i *clusterstate.Intent) bool {
		if a.Action.Kind == core.ActSettleInstall {
			return false // It only reads, in order to resolve an intent.
		}
		return !i.InWave || i.Machine == a.Action.Machine || !a.Action.InWave && !core.Idempotent(a.Action.Kind)
	})
	switch lock := CallSpecs[a.Action.Kind].lock; {
	case !a.LeaseHeld:
		return diag.New("this agent does not hold the lease of the cluster's shard; another agent may be active")
	case a.LeaseAge >= FreshLease:
		return diag.Newf("the lease was last renewed %s ago, and the limit is %s", a.LeaseAge.Round(time.Millisecond), FreshLease)
	case pending >= 0:
		return diag.Newf("the result of %s on %s is not known yet", intents[pending].Action, intents[pending].Machine)
	case a.State.Lock != nil && a.State.Lock.Holder != a.Action.Lock && (lock != lockShared || !core.OwnLock(a.State.Lock)):
		return diag.Newf("the cluster lock is held by %s (%s)", a.State.Lock.Holder, a.State.Lock.Reason)
	case lock == lockRequired && a.Action.Lock == "":
		return diag.New("the call requires the cluster lock but does not request it")
	}
	return diag.None
}

// refuseBootstrap keeps a second etcd from being started. Only a signed operation may replace one whose data is gone.
func refuseBootstrap(a Attempt) diag.Message {
	if a.Action.Kind != core.ActBootstrap {
		return diag.None
	}
	record := a.State.Bootstrap
	op := core.AcceptedOperation(a.State, a.Action.Operation)
	signed := a.Action.Operation != "" && op != nil
	mayRebuild := signed && op.Sent[string(core.ActBootstrap)] == 0
	otherMachine := record != nil && (record.Machine != a.Action.Machine || !strings.EqualFold(record.UUID, a.UUID))
	switch {
	case a.Action.Facts["data"] != "absent":
		return diag.New("the machine had etcd data, or may have had some, when the call was planned")
	case core.MayHaveRun(a.State) && !signed:
		return diag.New("the cluster may have run before, so only a signed operation can bootstrap it")
	case core.Bootstrapped(a.State) && !mayRebuild:
		return diag.Newf("the cluster was already bootstrapped on %s at %s; a second bootstrap would create a second cluster", record.Machine,
			record.Done.Format(time.RFC3339))
	case core.AwaitsEtcd(a.State) && otherMachine:
		return diag.Newf("a bootstrap of %s (%s) was started at %s, so no other machine can be bootstrapped", record.Machine, record.UUID,
			record.At.Format(time.RFC3339))
	case a.Objection != "":
		return diag.New(a.Objection)
	case a.Etcd.Known:
		return diag.Newf("etcd is already running on %s (members: %d)", a.Etcd.Source, len(a.Etcd.Members))
	}
	return diag.None
}

// refuseQuorum prevents permanent loss of quorum, and temporary loss if etcd has two or more
// members. Signed operations also require every member to be healthy.
func refuseQuorum(a Attempt) diag.Message {
	if core.StopsCluster(a.State, a.Action.Kind, a.Action.Operation) {
		return diag.None // Its signer asked for the loss of quorum.
	}
	policy := a.quorumPolicy()
	if policy == LeavesEtcdAlone || a.Worker && policy != removesMember && policy != pausesMember {
		return diag.None
	}
	if a.Etcd.Split != "" && !wipesStaleSide(a) {
		return diag.New(a.Etcd.Split + "; end the split first")
	}
	if (a.Action.Kind == core.ActReboot || core.Installs(a.Action.Kind) || a.RestartsEtcd) && a.Action.Lock != core.LockJoins && a.Etcd.Stopped[a.Action.Machine] {
		return diag.None // No quorum depends on it.
	}
	if !a.Etcd.Known {
		if a.State.Bootstrap == nil || a.Etcd.Lost && repairs(a) {
			return diag.None
		}
		return diag.New("cannot check etcd's quorum, because no control plane returns a member list; wait for etcd, or restore it")
	}
	if why := refuseMissing(a); why != diag.None {
		return why
	}
	name := a.Action.Machine
	switch policy {
	case pausesMember:
		return diag.None
	case removesMember:
		return core.QuorumWithoutMember(a.Etcd, a.Action.Member)
	case erasesMember:
		if a.Action.Operation != "" {
			return refuseRejoin(a)
		}
		if a.Etcd.IsVoter(name) && a.Etcd.Voters() == 1 {
			return diag.Newf("%s is the only etcd member, so its data would be lost permanently; take a backup and restore it instead", name)
		}
	case erasesFormerMember:
		if member, may := a.Etcd.MayHold(name); may {
			return diag.Newf("%s may still be an etcd member (%s) and must be removed from etcd first", name, member)
		}
	}
	if why := core.QuorumWithout(a.Etcd, name); why != "" {
		return diag.New(why + "; wait until all members are healthy")
	}
	return diag.None
}

// wipesStaleSide reports whether an operation erases a machine on the stale side of a split.
func wipesStaleSide(a Attempt) bool {
	erases := a.Action.Kind == core.ActReset || a.Action.Kind == core.ActResetMachine
	return erases && a.Action.Operation != "" && a.Etcd.RunsStale(a.Action.Machine)
}

// quorumPolicy returns what the call does to etcd. For a config, that depends on its contents.
func (a Attempt) quorumPolicy() quorumPolicy {
	if a.RestartsEtcd {
		return stopsMember
	}
	return CallSpecs[a.Action.Kind].Quorum
}

// repairs reports whether an operation stops a machine that is failing already, or a config restarts a member that is.
func repairs(a Attempt) bool {
	mayRepair := a.Action.Operation != "" || a.RestartsEtcd && !a.Etcd.Joined[a.Action.Machine]
	return mayRepair && a.quorumPolicy() == stopsMember && core.RecordedDown(a.State, a.Action.Machine)
}

// refuseMissing requires all members to be healthy before a signed operation, a rollout reboot or a
// scheduled defragmentation acts on one. A member that is being removed is exempt. Repairs, and the
// removal of a member that is down, need only the quorum.
func refuseMissing(a Attempt) diag.Message {
	if repairs(a) || a.Action.Kind == core.ActRemoveMember && !a.Etcd.Joined[a.Action.Machine] {
		return diag.None
	}
	if a.Action.Operation == "" && !slices.Contains([]string{core.LockRollout, core.LockUpgrade, core.LockDefragment}, a.Action.Lock) || !a.Etcd.Holds(a.Action.Machine) {
		return diag.None
	}
	for _, m := range a.Etcd.Members {
		if m.ID == a.Action.Member || mayAwaitReboot(a, m) {
			continue
		}
		if name := a.Etcd.Machine[m.ID]; name == "" || !a.Etcd.Joined[name] || a.Etcd.Member[name].ID != m.ID {
			return diag.Newf("%s: %s is unavailable; wait for it, or repair it", core.CountMembers(a.Etcd), cmp.Or(name, m.Name, core.HexID(m.ID)))
		}
	}
	return diag.None
}

// mayAwaitReboot reports whether a member that adds nothing to the quorum may need this call to become healthy.
// That is a learner, or the member of the failing machine that the call stops.
func mayAwaitReboot(a Attempt, m talos.EtcdMember) bool {
	if a.quorumPolicy() != stopsMember {
		return false
	}
	if a.Etcd.Machine[m.ID] == a.Action.Machine {
		return core.RecordedDown(a.State, a.Action.Machine)
	}
	return m.Learner
}

func PartitionLabels(partitions []Wipe) []string {
	labels := make([]string, 0, len(partitions))
	for _, p := range partitions {
		if !slices.Contains(labels, p.Label) {
			labels = append(labels, p.Label)
		}
	}
	return labels
}

// refuseOperation requires a call's operation to be active, claimed and verified by this writer.
func refuseOperation(a Attempt) diag.Message {
	if a.Action.Operation == "" {
		return diag.None
	}
	op := core.AcceptedOperation(a.State, a.Action.Operation)
	switch {
	case op == nil:
		return diag.Newf("operation %.12s was never accepted", a.Action.Operation)
	case op.Phase != clusterstate.OperationRunning && op.Phase != clusterstate.OperationShutDown:
		return diag.Newf("operation %s is %s; resume it first", op.Name, op.Phase)
	case !op.Once:
		return diag.Newf("operation %s has not been claimed exclusively by this state", op.Name)
	case op.JudgedEpoch != a.State.Writer.Epoch:
		return diag.Newf("operation %s was not verified by this agent", op.Name)
	}
	return diag.None
}
