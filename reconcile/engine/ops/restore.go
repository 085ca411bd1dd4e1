package ops

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mattn/go-shellwords"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// The restore steps that change nothing. StepLooking waits out inconclusive observations.
const (
	StepPreparing = "preparing"
	StepLooking   = "looking"
)

// NothingChanged prefixes every restore failure that occurs before the marker is written.
const NothingChanged = "nothing was changed: "

func unchanged(why diag.Message) diag.Message { return diag.Newf("%s%s", NothingChanged, why) }

// way assigns the control planes their roles in a restore. See core.RestoreOrder.
type way struct {
	Machines       []recovery.Machine
	Target, Holder string
	own            string
	releases       restorecheck.Nodes
}

// runRestore advances a restore. No other reconciliation runs meanwhile.
func runRestore(d *steps.Decision, op *clusterstate.OperationState) {
	recordDowngradedConfigs(d, op)
	Run(d)
	if op.Phase == clusterstate.OperationPaused && op.Marked {
		endIfFinishedByHand(d, op)
	}
	recordExclusions(d, op)
	d.Plan.Busy = true
	if core.Restoring(d.Next) == nil {
		d.Results[activity.Manifests] = upgrade.SyncManifests(d)
		return
	}
	d.Cluster = core.Verdictf("Restoring", "%s is restoring etcd (%s): %s; all other changes are suspended", op.Name, cmp.Or(op.Step, "starting"), op.Message)
	if op.Phase == clusterstate.OperationPaused {
		d.Cluster = core.Verdictf("OperationPaused", "restore %s is paused and holds the cluster lock: %s", op.Name, op.Failure)
	}
}

// RefuseRestore checks a restore's guards before anything is changed. An inconclusive observation
// is not a refusal: [NextRestore] waits for it to settle.
func RefuseRestore(s Situation) (refuse, wait diag.Message) {
	if refuse = cmp.Or(s.missigned(), s.brokenByConfig()); refuse == diag.None && s.unsettled() == diag.None {
		refuse = s.RefuseRestore()
	}
	if refuse == diag.None {
		return diag.None, diag.None
	}
	return unchanged(refuse), diag.None
}

// missigned returns a refusal caused by the confirmation or the backup, or diag.None.
func (s Situation) missigned() diag.Message {
	if cluster := s.In.Cluster.Name(); s.Spec.EtcdRestore.Confirm != cluster {
		return diag.Newf("a restore must set confirm: %s (the cluster's name)", cluster)
	}
	if signed, declared := s.Spec.EtcdRestore.KubernetesVersion, s.In.Cluster.Object.Spec.KubernetesVersion; signed != "" && signed != declared {
		return diag.Newf("the restore downgrades Kubernetes to %s, but Git declares %s", signed, declared).With(
			remedy.Edit("set kubernetesVersion to %s", signed).Then(remedy.Resume),
			remedy.Cancel.Then(remedy.Do("sign a new operation")),
		)
	}
	if why := s.restoresFrom(s.Spec.EtcdRestore); why != diag.None {
		return why
	}
	return diag.None
}

func (s Situation) RefuseRestore() diag.Message {
	if why := s.missigned(); why != diag.None {
		return why
	}
	spec := s.Spec.EtcdRestore
	cluster := s.In.Cluster.Name()
	way, why := s.Way()
	if why != diag.None {
		return why
	}
	switch {
	case s.In.Cluster.Object.Spec.ControlPlanesSchedulable() && spec.LocalDataLoss != LocalDataLossAccepted && s.erasesPodData(way.Machines):
		return diag.Newf("the control planes of %s are schedulable, and wiping EPHEMERAL (%s) erases their local and hostPath volumes",
			cluster, way.wiped()).With(remedy.Cancel.Then(remedy.Do("sign it with localDataLoss: %s", LocalDataLossAccepted)))
	case way.own == "" || way.Holder != "":
		return diag.None
	case len(way.Machines) == 1:
		return diag.Newf("this agent runs on %s, the only control plane to restore on, and would be wiped with it", way.own).
			With(remedy.Do("stop the agent").Then(Recover(s.In, s.Spec.EtcdRestore, true).As("recover from another machine")))
	case way.Target == way.own:
		return diag.Newf("only %s has the oldest etcd version, so it must be wiped and recovered first, but this agent runs on it", way.own).
			With(remedy.Do("stop the agent").Then(Recover(s.In, s.Spec.EtcdRestore, true).As("recover from another machine")))
	case s.livesAlone(way.own):
		return diag.Newf("this agent runs on %s, which would keep its old etcd until the others have recovered, "+
			"and that etcd could keep running as a second cluster", way.own).
			With(remedy.Do("stop the agent").Then(Recover(s.In, s.Spec.EtcdRestore, true).As("recover from another machine")))
	}
	return diag.None
}

// livesAlone reports whether a machine's etcd may have quorum on its own.
func (s Situation) livesAlone(name string) bool {
	if s.Etcd.Known {
		return !slices.ContainsFunc(s.Etcd.Members, func(member talos.EtcdMember) bool {
			return !member.Learner && s.Etcd.Machine[member.ID] != name
		})
	}
	for other, memory := range s.Next.Machines {
		if other != name && memory.MemberID != "" {
			return false
		}
	}
	return true
}

// restoresFrom returns why the backup cannot be used, or diag.None.
func (s Situation) restoresFrom(spec *schema.RestoreOperation) diag.Message {
	at := slices.IndexFunc(s.In.Cluster.Backups, func(b *schema.TalosEtcdBackup) bool { return b.Metadata.Name == spec.BackupRef.Name })
	switch {
	case at < 0:
		return diag.Newf("TalosEtcdBackup %s is not in the applied revision (%.12s), or backups are disabled on this agent", spec.BackupRef.Name, s.In.Cluster.Commit)
	case s.Etcd.Known && s.In.Cluster.Backups[at].Spec.Suspend:
		return diag.Newf("backup %s is suspended, so the pre-restore snapshot cannot be taken", spec.BackupRef.Name).
			With(remedy.Edit("set spec.suspend: false"))
	}
	return diag.None
}

// Way assigns the control planes their roles, or returns why it cannot.
func (s Situation) Way() (w way, why diag.Message) {
	if w, why = s.defaultWay(); why == diag.None {
		why = s.useSignedTarget(&w)
	}
	return w, why
}

// defaultWay ignores the signed target, whose refusal can depend on etcd's health.
func (s Situation) defaultWay() (w way, why diag.Message) {
	spec := s.Spec.EtcdRestore
	if s.Etcd.Known && len(s.UnknownMembers) > 0 {
		return w, diag.Newf("etcd has members that match no desired control plane (%s) and would keep the old etcd running",
			strings.Join(s.UnknownMembers, ", ")).With(remedy.Do("remove them first"))
	}
	for _, member := range s.Etcd.Members {
		if on := s.Etcd.Machine[member.ID]; !slices.Contains(s.Wanted, on) {
			return w, diag.Newf("etcd member %s runs on %s, which is not a desired control plane, and would keep the old etcd running",
				core.HexID(member.ID), cmp.Or(on, "an unknown machine")).With(remedy.Do("remove it first"))
		}
	}
	if why = s.leftBehind(); why != diag.None {
		return w, why
	}
	if why = s.signedAside(); why != diag.None {
		return w, why
	}
	for _, name := range s.Wanted {
		m := s.In.Cluster.Machine(name)
		if uuid, gone := spec.Without[name]; gone {
			if why := s.isGone(m, uuid); why != diag.None {
				return w, why
			}
			continue
		}
		if why := s.canBeRestored(m, spec.ControlPlanes[name]); why != diag.None {
			return w, why
		}
		w.Machines = append(w.Machines, recovery.Machine{Name: name, Endpoint: m.Spec.Endpoint, UUID: strings.ToLower(m.Spec.UUID)})
	}
	if len(w.Machines) == 0 {
		return w, diag.New("no control plane is left to restore on")
	}
	if own := core.OwnMachine(s.In); slices.ContainsFunc(w.Machines, func(m recovery.Machine) bool { return m.Name == own }) {
		w.own = own
	}
	w.releases = s.releases(w.Machines)
	s.choose(&w)
	return w, diag.None
}

// unsettled returns what is inconclusive, such as an unreachable machine or an unhealthy etcd. One
// slow response must neither refuse a restore nor wipe all control planes when one would do.
func (s Situation) unsettled() diag.Message {
	spec := s.Spec.EtcdRestore
	for _, name := range s.Wanted {
		if _, gone := spec.Without[name]; gone {
			continue
		}
		switch seen := s.In.Seen[name]; {
		case seen.Mode == talos.ModeUnknown:
			return s.Unobserved(s.In.Cluster.Machine(name)).Message
		case seen.Mode == talos.ModeConfigured && seen.Etcd.Data == fact.Unknown:
			return diag.Newf("cannot tell whether %s has etcd data (%s)", name, cmp.Or(seen.Problem, "it is "+cmp.Or(seen.Stage, "booting")))
		}
	}
	if names := s.unfinishedBoots(); len(names) > 0 {
		return diag.Newf("%s is still booting", names[0])
	}
	if why := s.aboutToJoin(); why != "" {
		return diag.New(why)
	}
	if why := s.leftBehind(); why != diag.None {
		return why // A member list in the next pass may settle this.
	}
	if _, why := s.defaultWay(); why != diag.None {
		return diag.None // Refused regardless of etcd's health.
	}
	if s.Etcd.ReadOnly() {
		return diag.None // An alarm does not clear by itself.
	}
	if healthy, why := s.Etcd.Healthy(s.Wanted); !healthy && len(s.Wanted) > 1 && len(spec.Without) == 0 && !s.copyRequested() {
		return diag.Newf("etcd is not healthy (%s)", why)
	}
	return diag.None
}

func (s Situation) releases(machines []recovery.Machine) restorecheck.Nodes {
	nodes := restorecheck.Nodes{}
	for _, m := range machines {
		node := restorecheck.Configured(s.In.Seen[m.Name].Observation)
		node.MayUpgrade = node.MayUpgrade || s.In.Record(m.Name).InstalledOn != ""
		nodes[m.Name] = node
	}
	return nodes
}

// choose picks the target and holder. If etcd is healthy with two or more members, only the holder
// is wiped, and the agent's machine recovers if it can without a reboot, so that the agent survives. If all are wiped, another
// machine recovers and the agent's goes last. In either case the target has the oldest etcd.
func (s Situation) choose(w *way) {
	w.Target = w.own
	if n := slices.IndexFunc(w.Machines, func(m recovery.Machine) bool { return m.Name != w.own && w.releases.CanRecover(m.Name) }); n >= 0 {
		w.Target = w.Machines[n].Name
	}
	healthy, _ := s.Etcd.Healthy(s.Wanted)
	if !healthy || len(w.Machines) < 2 || len(w.Machines) != len(s.Wanted) || len(s.Etcd.Members) != len(w.Machines) {
		return
	}
	if w.own != "" && w.releases.CanRecover(w.own) && !s.recoversOnlyAfterBoot(w.own) {
		w.Target = w.own
	}
	if s.recoversOnlyAfterBoot(w.Target) { // It will be the holder too.
		for _, m := range w.Machines {
			if seen, _ := s.In.Observed(m.Name); seen.Leads() && m.Name != w.own && w.releases.CanRecover(m.Name) {
				w.Target = m.Name
			}
		}
	}
	s.chooseHolder(w)
}

// recoversOnlyAfterBoot reports whether a machine that has left etcd must reboot before it can recover a snapshot.
func (s Situation) recoversOnlyAfterBoot(name string) bool {
	return talos.ManagesEtcdMembership(s.In.Seen[name].TalosVersion)
}

// chooseHolder never picks the agent's machine. A target that must reboot anyway is the holder, so that
// only one machine reboots without a drain. Otherwise it is another machine, and etcd's leader if possible.
func (s Situation) chooseHolder(w *way) {
	w.Holder = ""
	if s.recoversOnlyAfterBoot(w.Target) {
		if w.Target != w.own {
			w.Holder = w.Target
		}
		return
	}
	for _, m := range w.Machines {
		if m.Name == w.Target || m.Name == w.own {
			continue
		}
		if seen, _ := s.In.Observed(m.Name); w.Holder == "" || seen.Leads() {
			w.Holder = m.Name
		}
	}
}

// wiped names the machines that lose their EPHEMERAL.
func (w way) wiped() string {
	if w.Holder != "" {
		return w.Holder
	}
	names := xslices.Map(w.Machines, func(m recovery.Machine) string { return m.Name })
	return strings.Join(names, ", ")
}

// workers returns those whose kubelet may be restarted: not excluded, and managed or unreachable.
func (s Situation) workers() []recovery.Machine {
	var list []recovery.Machine
	for _, m := range s.In.Cluster.Machines {
		if core.IsControlPlane(m) || !s.Excluded(m).None() {
			continue
		}
		if _, why := s.CheckManaged(m); why != diag.None && s.In.Seen[m.Metadata.Name].Mode != talos.ModeUnknown {
			continue
		}
		list = append(list, recovery.Machine{Name: m.Metadata.Name, Endpoint: m.Spec.Endpoint, UUID: strings.ToLower(m.Spec.UUID)})
	}
	return list
}

func (s Situation) isGone(m *schema.TalosMachine, uuid string) diag.Message {
	name := m.Metadata.Name
	if !strings.EqualFold(uuid, m.Spec.UUID) {
		return diag.Newf("the operation excludes %s with UUID %s, but Git declares %s", name, uuid, m.Spec.UUID).
			With(remedy.Cancel.Then(remedy.Do("sign a new operation")))
	}
	if s.In.Seen[name].Mode != talos.ModeUnknown {
		return diag.Newf("the operation declares %s permanently down, but it responds", name).With(
			remedy.Do("power it off").Then(remedy.Resume),
			remedy.Cancel.Then(remedy.Do("sign a new operation that lists it in controlPlanes")),
		)
	}
	return diag.None
}

// canBeRestored requires the signed machine to be reachable, managed and report its etcd data.
func (s Situation) canBeRestored(m *schema.TalosMachine, uuid string) diag.Message {
	name := m.Metadata.Name
	switch {
	case uuid == "":
		return diag.Newf("control plane %s is not listed in the operation's controlPlanes or without", name).
			With(remedy.Cancel.Then(remedy.Do("sign a new operation")))
	case !strings.EqualFold(uuid, m.Spec.UUID):
		return diag.Newf("the operation names %s with UUID %s, but Git declares %s", name, uuid, m.Spec.UUID).
			With(remedy.Cancel.Then(remedy.Do("sign a new operation for the intended machine")))
	}
	if why := s.WhyUnchanged(name); why != diag.None {
		return why
	}
	seen, why := s.CheckManaged(m)
	switch {
	case why != diag.None && s.In.Seen[name].Mode == talos.ModeUnknown:
		return why.With(
			remedy.Do("start it").Then(remedy.Resume),
			remedy.Cancel.Then(remedy.Do("sign a restore with --without")).When("if it is permanently down"),
		)
	case why != diag.None && s.In.Seen[name].Mode == talos.ModeMaintenance:
		return why.With(
			steps.Approve(name).As("install it first"),
			remedy.Cancel.Then(remedy.Run("ichor restore --recover-cluster")).When("if no control plane has etcd data"),
		)
	case why != diag.None:
		return why
	case seen.Etcd.Data == fact.Unknown:
		return diag.Newf("cannot tell whether %s has etcd data (%s)", name, cmp.Or(seen.Problem, "it is "+cmp.Or(seen.Stage, "booting"))).
			With(remedy.Do("wait until it is running"))
	}
	return diag.None
}

// NextRestore takes a pre-restore snapshot, then requests each step and reports the last result.
func NextRestore(s Situation) move {
	view := s.In.Restore
	if view != nil && (view.Digest != s.Op.Digest || view.Pause != s.Op.Pause) {
		view = nil
	}
	order := &core.RestoreOrder{Digest: s.Op.Digest, Pause: s.Op.Pause, Spec: *s.Spec.EtcdRestore, Marked: s.Op.Marked, Cancel: s.Op.Cancelling,
		SignedAt: s.Spec.CreatedAt, RepeatAccepted: hasEntered(s.Op, stepRestoredSince)}
	if m := s.pauseIfOvertaken(); m.Pause != diag.None && (view == nil || !view.Done) {
		return m
	}
	stalled := s.stalledPastExpiry()
	if stalled != diag.None && s.Op.Sent[SentRestore] == 0 {
		return move{Step: StepPreparing, Pause: unchanged(stalled)}
	}
	if view == nil && !s.Op.Marked {
		if why := s.unsettled(); why != diag.None && s.missigned() == diag.None && (s.Op.Step != StepLooking || s.Since() < s.In.Timing.Patience) {
			return move{Step: StepLooking, Wait: diag.Newf("%s; waiting up to %s for this to clear before changing anything", why, s.In.Timing.Patience)}
		}
		refuse := cmp.Or(stalled, s.RefuseRestore())
		switch {
		case refuse != diag.None && s.Op.Sent[SentRestore] == 0:
			return move{Step: StepPreparing, Pause: unchanged(refuse)}
		case refuse != diag.None:
			// A crashed agent may have written the marker. Check for it before refusing.
			order.Refuse = refuse
		default:
			if m := s.pauseForBoot(); m.Pause != diag.None {
				return m
			}
			if m := s.snapshotOfNow(); m.Done == diag.None {
				return m
			}
			way, _ := s.Way()
			order.Machines, order.Target, order.Holder, order.Own, order.Workers = way.Machines, way.Target, way.Holder, way.own, s.workers()
			order.Releases = way.releases
			order.Wipes = s.possibleWipes()
		}
	}
	if view == nil {
		s.Plan.Restore = order
		return move{Step: cmp.Or(s.Op.Step, StepPreparing), Wait: diag.Newf("downloading, decrypting and preparing snapshot %s",
			s.Spec.EtcdRestore.Snapshot.Name)}
	}
	s.Op.Marked = s.Op.Marked || view.Marked
	s.Op.Undo = view.Undo
	if s.Op.Marked {
		s.Op.WayOut = RecoverCommand(s.In, s.Spec.EtcdRestore)
	}
	m := move{Step: cmp.Or(view.Step, StepPreparing)}
	switch {
	case view.Done:
		podsNote, restarting := s.restartAfterRestore(view)
		if restarting {
			order.Marked = true
			s.Plan.Restore, s.Op.Undo = order, clusterstate.UndoEnd
			return move{Step: stepRestartPods, Wait: diag.New("etcd is restored; making sure that it brought back no earlier Kubernetes CA")}
		}
		note, pending := s.snapshotAfter(view)
		if pending {
			order.Marked = true
			s.Plan.Restore, s.Op.Undo = order, clusterstate.UndoEnd
			return move{Step: stepRequested, Wait: diag.New("etcd is restored; taking a snapshot of it")}
		}
		m = s.finishRestore(view)
		m.Done = diag.Newf("%s%s%s", m.Done, note, podsNote)
	case view.RestoredSince != nil:
		m = pauseForRestoreSince(view.RestoredSince)
	case view.Problem != "" && !s.Op.Marked:
		m.Pause = unchanged(diag.Load(view.Problem, view.Diagnosis))
	case view.Problem != "":
		byHand := remedy.Do("stop this agent").Then(Recover(s.In, s.Spec.EtcdRestore, false).As("finish it"))
		m.Pause = diag.Load(view.Problem, view.Diagnosis).With(remedy.Do("fix the cause").Then(remedy.Resume), byHand)
	default:
		order.Marked = s.Op.Marked
		s.Plan.Restore, m.Wait = order, diag.New(cmp.Or(view.Say, restorePhaseWords(view.Step)))
	}
	return m
}

// Recover returns the manual recovery. With startOver, it wipes any etcd data.
func Recover(in *core.Input, spec *schema.RestoreOperation, startOver bool) remedy.Remedy {
	command := remedy.Run("ichor restore --recover-cluster --cluster %s --backup %s --snapshot %s", in.Cluster.Name(), spec.BackupRef.Name, spec.Snapshot.Name)
	for _, name := range slices.Sorted(maps.Keys(spec.Without)) {
		command = command.Flag("--without %s", name)
	}
	if spec.AcceptOlder {
		command = command.Flag("--accept-older")
	}
	if startOver {
		for _, name := range slices.Sorted(maps.Keys(spec.ControlPlanes)) {
			command = command.Flag("--wipe %s", name)
		}
	}
	flags, _ := shellwords.Parse(in.RecoverFlags) // The agent has quoted its own flags.
	return command.Args(flags...)
}

// RecoverCommand returns the command line of a Recover that does not start over.
func RecoverCommand(in *core.Input, spec *schema.RestoreOperation) string {
	return Recover(in, spec, false).Steps[0].Line()
}

// SentRestore is the Sent key that counts a restore's effects, each before its marker and call.
const SentRestore = "restore"

// restorePhaseWords returns the default progress message of a restore phase.
func restorePhaseWords(phase string) string {
	switch recovery.Phase(phase) {
	case recovery.PhaseLeaving:
		return "removing all but one control plane from etcd, one at a time"
	case recovery.PhaseConfiguring:
		return "wiping the old etcd data and waiting for the machines to return"
	case recovery.PhaseRecovering:
		return "recovering etcd from the snapshot on one control plane"
	case recovery.PhaseJoining:
		return "joining the other control planes to etcd, one at a time"
	case recovery.PhaseReconciling:
		return "restarting kubelets and network pods"
	case recovery.PhaseCancelling:
		return "cancelling: the control planes that left etcd are rejoining it"
	}
	return fmt.Sprintf("in progress (%s)", cmp.Or(phase, "starting"))
}
