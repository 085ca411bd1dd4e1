package converge

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

var phaseTime = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

// inputWith returns an input in which cp-2 is declared, and shows the given etcd.
func inputWith(etcd talos.EtcdObservation) *core.Input {
	m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: "cp-2"}, Spec: schema.MachineSpec{UUID: "u2"}}
	return &core.Input{
		Now:     phaseTime,
		Timing:  core.DefaultTiming(),
		State:   &clusterstate.State{},
		Cluster: core.Cluster{Object: &schema.TalosCluster{}, Machines: []*schema.TalosMachine{m}},
		Seen:    map[string]core.Seen{"cp-2": {Observation: talos.Observation{UUID: "u2", Mode: talos.ModeConfigured, Etcd: etcd}}},
	}
}

func TestEnrollPhase(t *testing.T) {
	type record = clusterstate.MachineState
	const earlier, approval, later = "2026-01-01", "2026-01-02", "2026-01-03"
	maintenance := talos.Observation{Mode: talos.ModeMaintenance, Fingerprint: "f"}
	running := talos.Observation{Mode: talos.ModeConfigured, ActiveDigest: "a"}
	partitioned := talos.Observation{Mode: talos.ModeMaintenance, Fingerprint: "f", Preinstalled: fact.Yes}
	for name, c := range map[string]struct {
		memory   record
		seen     talos.Observation
		deferred bool
		want     enrollPhase
	}{
		"new":               {record{}, maintenance, false, awaitingConfig},
		"approved again":    {record{ConfigSentFor: earlier}, maintenance, false, awaitingConfig},
		"call failed":       {record{}, maintenance, true, sendDeferred},
		"same boot":         {record{ConfigSentFor: approval, ConfigSentTo: "f"}, maintenance, false, configSent},
		"another boot":      {record{ConfigSentFor: approval, ConfigSentTo: "g"}, maintenance, false, approvalUsed},
		"reverted approval": {record{ConfigSentFor: later}, maintenance, false, approvalUsed},
		"no fingerprint":    {record{ConfigSentFor: approval}, talos.Observation{Mode: talos.ModeMaintenance}, false, approvalUsed},
		"interrupted":       {record{ConfigSentFor: approval, ConfigSentTo: "g", InstallSequence: true}, partitioned, false, installInterrupted},
		"still unwiped":     {record{ConfigSentFor: earlier, ConfigSentTo: "g", Installs: true}, partitioned, false, installInterrupted},
		"disk image":        {record{ConfigSentFor: earlier, ConfigSentTo: "g"}, partitioned, false, awaitingConfig},
		"installing":        {record{Installs: true}, talos.Observation{Mode: talos.ModeConfigured, Stage: "installing"}, false, installing},
		"config unread":     {record{Installs: true}, talos.Observation{Mode: talos.ModeConfigured}, false, installUnread},
		"no reboot":         {record{Installs: true, ConfigSentTo: "f"}, running, false, installStalled},
		"installed":         {record{ConfigSentTo: "f"}, running, false, firstBoot},
		"managed":           {record{ConfigSentTo: "f", Managed: true}, running, true, configured},
		"set up by hand":    {record{}, running, false, configured},
	} {
		facts := enrollment{memory: &c.memory, seen: core.Seen{Observation: c.seen, Config: core.ConfigView{Active: c.seen.ActiveDigest}}, approval: approval, deferred: c.deferred}
		require.Equal(t, c.want, facts.phase(), name)
	}
}

func TestBootstrapPhase(t *testing.T) {
	started := &clusterstate.BootstrapRecord{}
	done := &clusterstate.BootstrapRecord{Done: phaseTime}
	for name, c := range map[string]struct {
		state clusterstate.State
		want  bootstrapPhase
	}{
		"new":            {clusterstate.State{Origin: clusterstate.OriginNew}, bootstrapDue},
		"sent":           {clusterstate.State{Origin: clusterstate.OriginNew, Bootstrap: started}, bootstrapStarted},
		"finished":       {clusterstate.State{Origin: clusterstate.OriginNew, Bootstrap: done}, bootstrapDone},
		"unknown origin": {clusterstate.State{}, bootstrapForbidden},
		"signed":         {clusterstate.State{Bootstrap: started}, bootstrapForbidden},
		"adopted":        {clusterstate.State{Bootstrap: done}, bootstrapDone},
	} {
		require.Equal(t, c.want, bootstrapPhaseOf(&c.state), name)
	}
}

func TestJoinPhase(t *testing.T) {
	const voter, learner, unnamed, gone = "1", "2", "3", "4"
	for name, c := range map[string]struct {
		key   string
		step  clusterstate.JoinStep
		data  fact.Fact
		want  joinPhase
		ended bool
	}{
		"learner":         {learner, "", fact.Yes, joining, false},
		"unnamed":         {unnamed, clusterstate.JoinRemove, fact.No, joining, false},
		"voter":           {voter, "", fact.Yes, promoted, true},
		"late voter":      {voter, clusterstate.JoinRemove, fact.Yes, promotedDuringRemoval, false},
		"removed":         {gone, clusterstate.JoinRemove, fact.No, removalSeen, false},
		"removed by hand": {gone, "", fact.Yes, removedByOthers, true},
		"has old data":    {gone, clusterstate.JoinRemoved, fact.Yes, awaitingWipe, false},
		"had no data":     {gone, clusterstate.JoinRemoved, fact.No, awaitingWipe, true},
		"wipe not shown":  {gone, clusterstate.JoinReset, fact.Unknown, wiping, false},
		"wiped":           {gone, clusterstate.JoinReset, fact.No, wiping, true},
		"dead service":    {core.MachineKey("cp-2"), clusterstate.JoinReboot, fact.No, restartingService, false},
	} {
		in := inputWith(talos.EtcdObservation{Data: c.data})
		etcd := core.EtcdView{Members: []talos.EtcdMember{{ID: 1, Name: "a"}, {ID: 2, Name: "b", Learner: true}, {ID: 3}}}
		join := &clusterstate.JoinState{Machine: "cp-2", Step: c.step}
		require.Equal(t, c.want, joinPhaseOf(etcd, c.key, join), name)
		require.Equal(t, c.ended, joinEnded(in, etcd, join, c.want), name)

		etcd.Joined = map[string]bool{"cp-2": true}
		require.Equal(t, c.want != joining, joinEnded(in, etcd, join, c.want), "%s, once the machine has joined", name)
	}
}

func TestRepairPhase(t *testing.T) {
	for name, c := range map[string]struct {
		step clusterstate.JoinStep
		boot string
		age  time.Duration
		want repairPhase
	}{
		"just removed":     {clusterstate.JoinRemoved, "", 0, repairDue},
		"just refused":     {clusterstate.JoinReset, "", 0, repairRefused},
		"refused long ago": {clusterstate.JoinReset, "", time.Hour, repairDue},
		"sent":             {clusterstate.JoinReboot, "current", 0, repairSent},
		"sent long ago":    {clusterstate.JoinReboot, "current", core.DefaultTiming().MendCap, repairIgnored},
		"rebooted":         {clusterstate.JoinReboot, "previous", 0, repairDue},
	} {
		join := &clusterstate.JoinState{Machine: "cp-2", Acts: 1, Step: c.step, BootID: c.boot, ActAt: phaseTime.Add(-c.age)}
		require.Equal(t, c.want, repairPhaseOf(inputWith(talos.EtcdObservation{}), join, "current"), name)
	}
}

func TestRemovalPhase(t *testing.T) {
	member := clusterstate.MachineState{MemberID: core.HexID(2)}
	removed := clusterstate.MachineState{MemberRemoved: true}
	for name, c := range map[string]struct {
		memory clusterstate.MachineState
		data   fact.Fact
		// peer is the member ID of cp-1, which the state records as 1.
		peer uint64
		want removalPhase
	}{
		"never a member":     {clusterstate.MachineState{}, fact.Yes, 1, notRemoved},
		"no longer listed":   {member, fact.Yes, 1, removalNoticed},
		"data unknown":       {removed, fact.Unknown, 1, removalRecorded},
		"wiped":              {removed, fact.No, 1, removalSettled},
		"another etcd":       {member, fact.Yes, 9, etcdReplaced},
		"another etcd later": {removed, fact.Yes, 9, etcdReplaced},
	} {
		in := inputWith(talos.EtcdObservation{Data: c.data})
		in.State.Machines = map[string]*clusterstate.MachineState{"cp-1": {MemberID: core.HexID(1)}, "cp-2": &c.memory}
		etcd := core.EtcdView{Known: true, Members: []talos.EtcdMember{{ID: c.peer}}, Machine: map[uint64]string{c.peer: "cp-1"}}
		require.Equal(t, c.want, removalPhaseOf(&steps.Decision{In: in, Next: in.State, Etcd: etcd}, "cp-2"), name)
	}
}

func TestProxyPhase(t *testing.T) {
	exhausted := clusterstate.KubeProxyRemoval{UID: "a", Attempts: mostKubeProxyDeletions}
	for name, c := range map[string]struct {
		removal clusterstate.KubeProxyRemoval
		uid     string
		want    proxyPhase
	}{
		"first attempt": {clusterstate.KubeProxyRemoval{}, "a", proxyDue},
		"retry":         {clusterstate.KubeProxyRemoval{UID: "a", Attempts: 1}, "a", proxyDue},
		"deleted":       {exhausted, "", proxyGone},
		"created again": {exhausted, "b", proxyRecreated},
		"not deleted":   {exhausted, "a", proxyRemains},
	} {
		require.Equal(t, c.want, proxyPhaseOf(&c.removal, kube.KubeProxy{UID: c.uid}), name)
	}
}

func TestManifestsPhase(t *testing.T) {
	files := []schema.ManifestRef{{}}
	for name, c := range map[string]struct {
		bootstrap *clusterstate.BootstrapRecord
		files     []schema.ManifestRef
		want      manifestsPhase
	}{
		"no bootstrap":  {nil, files, manifestsNotDue},
		"bootstrapping": {&clusterstate.BootstrapRecord{}, files, manifestsNotDue},
		"bootstrapped":  {&clusterstate.BootstrapRecord{Done: phaseTime}, files, manifestsDue},
		"no files":      {&clusterstate.BootstrapRecord{Done: phaseTime}, nil, manifestsMissing},
		"adopted":       {&clusterstate.BootstrapRecord{Done: phaseTime, Adopted: true}, files, manifestsObsolete},
	} {
		in := inputWith(talos.EtcdObservation{})
		in.Cluster.Object.Spec.InitialManifests = c.files
		state := &clusterstate.State{Bootstrap: c.bootstrap, InitialManifests: &clusterstate.InitialManifests{}}
		require.Equal(t, c.want, manifestsPhaseOf(in, state), name)
	}
}
