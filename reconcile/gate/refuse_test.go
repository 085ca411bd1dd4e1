package gate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// threeVoters is an etcd of three joined control planes.
func threeVoters() core.EtcdView {
	v := core.EtcdView{Known: true, Source: "cp-1", Machine: map[uint64]string{}, Member: map[string]talos.EtcdMember{}, Joined: map[string]bool{}}
	for n, name := range []string{"cp-1", "cp-2", "cp-3"} {
		m := talos.EtcdMember{ID: uint64(n + 1), Name: name}
		v.Members = append(v.Members, m)
		v.Machine[m.ID], v.Member[name], v.Joined[name] = name, m, true
	}
	return v
}

func allowed(kind core.ActionKind) Attempt {
	cluster := &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}}
	cluster.Spec.ID = "1f3a9c0d2b4e6f78"
	a := Attempt{
		Action: core.Action{Kind: kind, Machine: "cp-2", UUID: "u2", Boot: "b2", Lock: "joins"}, Cluster: cluster, BundleID: "1f3a9c0d2b4e6f78",
		Declared: "U2", UUID: "u2", Boot: "b2", Facts: map[string]string{}, LeaseAge: time.Second, LeaseHeld: true, HasDeadline: true,
		State: &clusterstate.State{Origin: clusterstate.OriginNew, Bootstrap: &clusterstate.BootstrapRecord{Machine: "cp-1", UUID: "u1", Done: time.Unix(1, 0)}},
		Etcd:  threeVoters(),
	}
	a.Action.Facts = map[string]string{}
	for _, key := range neededFacts(core.Action{Kind: kind, Lock: "joins"}) {
		a.Action.Facts[key], a.Facts[key] = "absent", "absent"
	}
	switch kind {
	case core.ActReset:
		a.Partitions = []Wipe{{"EPHEMERAL", true}}
	case core.ActBootstrap:
		a.Action.Lock = "bootstrap"
		a.State.Bootstrap = nil
		a.Etcd = core.EtcdView{}
	case core.ActFirstConfig, core.ActTry, core.ActConfirm, core.ActStage:
		a.Action.Lock, a.Mode = "", talos.ApplyNoReboot
	case core.ActRemoveMember:
		a.Action.Via, a.Action.Member = "cp-1", 2
	}
	return a
}

func TestTheGateLetsThroughWhatNothingSpeaksAgainst(t *testing.T) {
	for _, kind := range []core.ActionKind{core.ActFirstConfig, core.ActTry, core.ActConfirm, core.ActStage, core.ActBootstrap, core.ActRemoveMember, core.ActReset, core.ActReboot} {
		require.NoError(t, Refuse(allowed(kind)), kind)
	}
}

func TestAFirstConfigAndTheEndOfACordonWaitForNoLockOfTheAgentsOwnActs(t *testing.T) {
	for _, kind := range []core.ActionKind{core.ActFirstConfig, core.ActUncordon, core.ActCordon, core.ActReboot} {
		a := allowed(kind)
		a.Action.Lock = ""
		a.State.Lock = &clusterstate.Lock{Holder: core.OperationLock("0123456789abcdef"), Reason: diag.New("reboot of w-1")}
		harmless := kind == core.ActFirstConfig || kind == core.ActUncordon
		require.Equal(t, harmless, refuseLease(a) == diag.None, "%s: %s", kind, display.Text(refuseLease(a)))
		a.State.Lock.Holder = "restore"
		require.NotEmpty(t, refuseLease(a), "%s while somebody else has the cluster", kind)
	}
}

func TestTheGateRefuses(t *testing.T) {
	for _, test := range []struct {
		name   string
		kind   core.ActionKind
		change func(*Attempt)
		says   string
	}{
		{"a destructive call without the lease", core.ActReset, func(a *Attempt) { a.LeaseHeld = false }, "does not hold the lease"},
		{"a call under a lease of ten seconds", core.ActReboot, func(a *Attempt) { a.LeaseAge = 10 * time.Second }, "last renewed 10s ago"},
		{"a destructive call without the lock", core.ActReset, func(a *Attempt) { a.Action.Lock = "" }, "requires the cluster lock"},
		{"a call while another holds the lock", core.ActReboot, func(a *Attempt) {
			a.State.Lock = &clusterstate.Lock{Holder: "operation x", Reason: diag.New("restore")}
		}, "held by operation x (restore)"},
		{"a call while the end of another isn't known", core.ActTry, func(a *Attempt) {
			a.State.AddIntent(&clusterstate.Intent{Action: "reboot", Machine: "cp-3"})
		}, "the result of reboot on cp-3"},
		{"a second bootstrap", core.ActBootstrap, func(a *Attempt) {
			a.State.Bootstrap = &clusterstate.BootstrapRecord{Machine: "cp-2", UUID: "u2", Done: time.Unix(1, 0)}
		}, "was already bootstrapped on cp-2 at 1970-01-01T00:00:01Z"},
		{"a bootstrap of another machine than the one begun", core.ActBootstrap, func(a *Attempt) {
			a.State.Bootstrap = &clusterstate.BootstrapRecord{Machine: "cp-1", UUID: "u1"}
		}, "a bootstrap of cp-1 (u1) was started"},
		{"a bootstrap of another machine under the same name", core.ActBootstrap, func(a *Attempt) {
			a.State.Bootstrap = &clusterstate.BootstrapRecord{Machine: "cp-2", UUID: "another"}
		}, "a bootstrap of cp-2 (another) was started"},
		{"a bootstrap beside an etcd that answers", core.ActBootstrap, func(a *Attempt) { a.Etcd = threeVoters() }, "etcd is already running on cp-1 (members: 3)"},
		{"a bootstrap where the past isn't known", core.ActBootstrap, func(a *Attempt) { a.State.Origin = clusterstate.OriginLost }, "may have run before, so only a signed operation"},
		{"a reboot that leaves one of three", core.ActReboot, func(a *Attempt) { a.Etcd.Joined["cp-3"] = false }, "2 of 3 etcd members are healthy; without cp-2 there would be 1, and quorum is 2"},
		{"a reset that leaves one of three", core.ActReset, func(a *Attempt) { a.Etcd.Joined["cp-3"] = false }, "2 of 3 etcd members are healthy; without cp-2 there would be 1, and quorum is 2"},
		{"a reboot of one of two", core.ActReboot, func(a *Attempt) { a.Etcd.Members = a.Etcd.Members[:2] }, "2 of 2 etcd members are healthy; without cp-2 there would be 1, and quorum is 2"},
		{"a reset of the only member", core.ActReset, func(a *Attempt) { a.Etcd.Members = a.Etcd.Members[1:2] }, "its data would be lost permanently"},
		{"a removal that leaves one healthy voter of two", core.ActRemoveMember, func(a *Attempt) { a.Etcd.Joined["cp-3"] = false }, "2 of 3 etcd members are healthy; without member 2 there would be 1 of 2, and quorum is 2"},
		{"a removal of the last member", core.ActRemoveMember, func(a *Attempt) { a.Etcd.Members = a.Etcd.Members[1:2] }, "without member 2 there would be 0 of 0"},
		{"a removal of what is no member", core.ActRemoveMember, func(a *Attempt) { a.Action.Member = 99 }, "member 63 is not in etcd's member list"},
		{"a reset while etcd gives no list", core.ActReset, func(a *Attempt) { a.Etcd = core.EtcdView{} }, "cannot check etcd's quorum"},
		{"another machine's UUID", core.ActFirstConfig, func(a *Attempt) { a.UUID = "someone" }, "has UUID someone, but cp-2 is declared with U2"},
		{"a machine without a readable UUID", core.ActFirstConfig, func(a *Attempt) { a.UUID = "" }, "has UUID (unreadable)"},
		{"another boot", core.ActReset, func(a *Attempt) { a.Boot = "b3" }, "has boot ID b3, but the call was planned for b2"},
		{"an unreadable boot", core.ActReset, func(a *Attempt) { a.Boot, a.Action.Boot = "", "" }, "has boot ID (unreadable)"},
		{"a fact that changed", core.ActReset, func(a *Attempt) {
			a.Action.Facts, a.Facts = map[string]string{"data": "present"}, map[string]string{"data": "absent"}
		}, "data is now absent, but was present"},
		{"a fact that is unknown", core.ActBootstrap, func(a *Attempt) {
			a.Action.Facts, a.Facts = map[string]string{"data": "absent"}, map[string]string{"data": "unknown"}
		}, "data is now unknown, but was absent"},
		{"a bootstrap without a look for data", core.ActBootstrap, func(a *Attempt) { a.Action.Facts = nil }, "planned without the fact data"},
		{"a bootstrap decided beside data", core.ActBootstrap, func(a *Attempt) {
			a.Action.Facts, a.Facts = map[string]string{"data": "present"}, map[string]string{"data": "present"}
		}, "the machine had etcd data"},
		{"a bootstrap against a guard", core.ActBootstrap, func(a *Attempt) { a.Objection = "cp-3 holds etcd data" }, "cp-3 holds etcd data"},
		{"a removal without a look at the member", core.ActRemoveMember, func(a *Attempt) { a.Action.Facts = nil }, "planned without the fact member"},
		{"a reset while two etcds answer", core.ActReset, func(a *Attempt) { a.Etcd.Split = "cp-1 and cp-3 are in two" }, "cp-1 and cp-3 are in two"},
		{"a reset without partitions", core.ActReset, func(a *Attempt) { a.Partitions = nil }, "wipes the whole disk"},
		{"a reset with a partition that isn't wiped", core.ActReset, func(a *Attempt) {
			a.Partitions = append(a.Partitions, Wipe{"STATE", false})
		}, "partition STATE has wipe: false"},
		{"an ApplyConfiguration without a mode", core.ActTry, func(a *Attempt) { a.Mode = "" }, `mode "" may reboot the machine`},
		{"an ApplyConfiguration with AUTO", core.ActTry, func(a *Attempt) { a.Mode = "AUTO" }, `mode "AUTO" may reboot the machine`},
		{"a call through nodes metadata", core.ActReboot, func(a *Attempt) { a.routed = "nodes" }, `has "nodes" metadata`},
		{"a call without a deadline", core.ActReboot, func(a *Attempt) { a.HasDeadline = false }, "the request has no deadline"},
		{"a bundle of another cluster", core.ActTry, func(a *Attempt) { a.BundleID = "ffff" }, "has cluster ID ffff, but spec.id of prod is 1f3a9c0d2b4e6f78"},
		{"a state of another cluster", core.ActTry, func(a *Attempt) { a.State.Cluster.ID = "eeee" }, "the state has cluster ID eeee"},
	} {
		t.Run(test.name, func(t *testing.T) {
			a := allowed(test.kind)
			test.change(&a)
			err := Refuse(a)
			require.ErrorIs(t, err, ErrRefused)
			require.ErrorContains(t, err, test.says)
		})
	}
}

func TestTheOnlyMemberMayBeRebooted(t *testing.T) {
	a := allowed(core.ActReboot)
	a.Etcd.Members = a.Etcd.Members[1:2]
	require.NoError(t, Refuse(a))
}

func TestALearnerMayBeRemovedWhateverTheQuorum(t *testing.T) {
	a := allowed(core.ActRemoveMember)
	a.Etcd.Members[1].Learner = true
	a.Etcd.Joined["cp-2"], a.Etcd.Joined["cp-3"] = false, false
	require.NoError(t, Refuse(a))
}
