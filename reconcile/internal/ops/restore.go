package ops

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/restorecheck"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// The restore steps that change nothing. StepLooking waits out inconclusive observations.
const (
	StepPreparing = "preparing"
	StepLooking   = "looking"
)

// NothingChanged prefixes every restore failure that occurs before the marker is written.
const NothingChanged = "nothing was changed: "

// way assigns the control planes their roles in a restore. See core.RestoreOrder.
type way struct {
	Machines       []recovery.Machine
	Target, Holder string
	own            string
	releases       restorecheck.Nodes
}

// runRestore advances a restore. No other reconciliation runs meanwhile.
func runRestore(d *steps.Decision, op *statefile.OperationState) {
	Run(d)
	if op.Phase == statefile.OperationPaused && op.Marked {
		endIfFinishedByHand(d, op)
	}
	d.Plan.Busy = true
	if core.Restoring(d.Next) == nil {
		d.Results[activity.Manifests] = upgrade.SyncManifests(d)
		return
	}
	d.Cluster = core.Verdictf("Restoring", "%s is restoring etcd (%s): %s; all other changes are suspended", op.Name, cmp.Or(op.Step, "starting"), op.Message)
	if op.Phase == statefile.OperationPaused {
		d.Cluster = core.Verdictf("OperationPaused", "restore %s is paused and holds the cluster lock: %s; resume it with '%s'", op.Name, op.FailureReason,
			core.ResumeCommand(d.In.Cluster.Name(), op))
	}
}

// RefuseRestore checks a restore's guards before anything is changed. An inconclusive observation
// is not a refusal: [NextRestore] waits for it to settle.
func RefuseRestore(s Situation) (refuse, wait string) {
	if refuse = cmp.Or(s.missigned(), s.brokenByConfig()); refuse == "" && s.unsettled() == "" {
		refuse = s.RefuseRestore()
	}
	return refuse, ""
}

// missigned returns a refusal caused by the confirmation or the backup, or "".
func (s Situation) missigned() string {
	if cluster := s.In.Cluster.Name(); s.Spec.EtcdRestore.Confirm != cluster {
		return NothingChanged + fmt.Sprintf("a restore must set confirm: %s (the cluster's name)", cluster)
	}
	if why := s.restoresFrom(s.Spec.EtcdRestore); why != "" {
		return NothingChanged + why
	}
	return ""
}

func (s Situation) RefuseRestore() string {
	if why := s.missigned(); why != "" {
		return why
	}
	spec := s.Spec.EtcdRestore
	cluster := s.In.Cluster.Name()
	way, why := s.Way()
	if why != "" {
		return NothingChanged + why
	}
	switch {
	case s.In.Cluster.Object.Spec.ControlPlanesSchedulable() && spec.LocalDataLoss != localDataLossAccepted:
		return NothingChanged + fmt.Sprintf("the control planes of %s are schedulable, and wiping EPHEMERAL (%s) erases their local and hostPath "+
			"volumes; sign it with localDataLoss: %s", cluster, way.wiped(), localDataLossAccepted)
	case way.own == "" || way.Holder != "":
		return ""
	case len(way.Machines) == 1:
		return NothingChanged + fmt.Sprintf("this agent runs on %s, the only control plane to restore on, and would be wiped with it; "+
			"stop the agent and run this on another machine: %s", way.own, s.wayOut(true))
	case way.Target == way.own:
		return NothingChanged + fmt.Sprintf("only %s has the oldest etcd version, so it must be wiped and recovered first, but this agent runs on it; "+
			"stop the agent and run this on another machine: %s",
			way.own, s.wayOut(true))
	case s.livesAlone(way.own):
		return NothingChanged + fmt.Sprintf("this agent runs on %s, which would keep its old etcd until the others have recovered, "+
			"and that etcd could keep running as a second cluster; stop the agent and run this on another machine: %s", way.own, s.wayOut(true))
	}
	return ""
}

// livesAlone reports whether a machine's etcd may have quorum on its own.
func (s Situation) livesAlone(name string) bool {
	others := 0
	if s.Etcd.Known {
		for _, member := range s.Etcd.Members {
			if !member.Learner && s.Etcd.Machine[member.ID] != name {
				others++
			}
		}
		return others == 0
	}
	for other, memory := range s.Next.Machines {
		if other != name && memory.MemberID != "" {
			others++
		}
	}
	return others == 0
}

// restoresFrom returns why the backup cannot be used, or "".
func (s Situation) restoresFrom(spec *schema.RestoreOperation) string {
	at := slices.IndexFunc(s.In.Cluster.Backups, func(b *schema.TalosEtcdBackup) bool { return b.Metadata.Name == spec.BackupRef.Name })
	switch {
	case at < 0:
		return fmt.Sprintf("TalosEtcdBackup %s is not in the applied revision (%.12s), or backups are disabled on this agent", spec.BackupRef.Name, s.In.Cluster.Commit)
	case s.Etcd.Known && s.In.Cluster.Backups[at].Spec.Suspend:
		return fmt.Sprintf("backup %s is suspended, so the pre-restore snapshot cannot be taken; set spec.suspend: false", spec.BackupRef.Name)
	}
	return ""
}

// Way assigns the control planes their roles, or returns why it cannot.
func (s Situation) Way() (w way, why string) {
	if w, why = s.defaultWay(); why == "" {
		why = s.useSignedTarget(&w)
	}
	return w, why
}

// defaultWay ignores the signed target, whose refusal can depend on etcd's health.
func (s Situation) defaultWay() (w way, why string) {
	spec := s.Spec.EtcdRestore
	if s.Etcd.Known && len(s.UnknownMembers) > 0 {
		return w, fmt.Sprintf("etcd has members that match no desired control plane (%s) and would keep the old etcd running; remove them first",
			strings.Join(s.UnknownMembers, ", "))
	}
	for _, member := range s.Etcd.Members {
		if on := s.Etcd.Machine[member.ID]; !slices.Contains(s.Wanted, on) {
			return w, fmt.Sprintf("etcd member %s runs on %s, which is not a desired control plane, and would keep the old etcd running; remove it first",
				core.HexID(member.ID), cmp.Or(on, "an unknown machine"))
		}
	}
	if why = s.leftBehind(); why != "" {
		return w, why
	}
	if why = s.signedAside(); why != "" {
		return w, why
	}
	for _, name := range s.Wanted {
		m := s.In.Cluster.Machine(name)
		if uuid, gone := spec.Without[name]; gone {
			if why := s.isGone(m, uuid); why != "" {
				return w, why
			}
			continue
		}
		if why := s.canBeRestored(m, spec.ControlPlanes[name]); why != "" {
			return w, why
		}
		w.Machines = append(w.Machines, recovery.Machine{Name: name, Endpoint: m.Spec.Endpoint, UUID: strings.ToLower(m.Spec.UUID)})
	}
	if len(w.Machines) == 0 {
		return w, "no control plane is left to restore on"
	}
	if own := core.OwnMachine(s.In); slices.ContainsFunc(w.Machines, func(m recovery.Machine) bool { return m.Name == own }) {
		w.own = own
	}
	w.releases = s.releases(w.Machines)
	s.choose(&w)
	return w, ""
}

// unsettled returns what is inconclusive, such as an unreachable machine or an unhealthy etcd. One
// slow response must neither refuse a restore nor wipe all control planes when one would do.
func (s Situation) unsettled() string {
	spec := s.Spec.EtcdRestore
	for _, name := range s.Wanted {
		if _, gone := spec.Without[name]; gone {
			continue
		}
		switch seen := s.In.Seen[name]; {
		case seen.Mode == talos.ModeUnknown:
			return s.Unobserved(s.In.Cluster.Machine(name)).Message
		case seen.Mode == talos.ModeConfigured && seen.Etcd.Data == talos.Unknown:
			return fmt.Sprintf("cannot tell whether %s has etcd data (%s)", name, cmp.Or(seen.Problem, "it is "+cmp.Or(seen.Stage, "booting")))
		}
	}
	if why := s.aboutToJoin(); why != "" {
		return why
	}
	if why := s.leftBehind(); why != "" {
		return why // A member list in the next pass may settle this.
	}
	if _, why := s.defaultWay(); why != "" {
		return "" // Refused regardless of etcd's health.
	}
	if healthy, why := s.Etcd.Healthy(s.Wanted); !healthy && len(s.Wanted) > 1 && len(spec.Without) == 0 {
		return fmt.Sprintf("etcd is not healthy (%s)", why)
	}
	return ""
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
// is wiped and the agent's machine recovers, so that the agent survives. If all are wiped, another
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
	if w.own != "" && w.releases.CanRecover(w.own) {
		w.Target = w.own
	}
	s.chooseHolder(w)
}

// chooseHolder prefers etcd's leader, and never picks the target or the agent's machine.
func (s Situation) chooseHolder(w *way) {
	w.Holder = ""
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
		if _, why := s.CheckManaged(m); why != "" && s.In.Seen[m.Metadata.Name].Mode != talos.ModeUnknown {
			continue
		}
		list = append(list, recovery.Machine{Name: m.Metadata.Name, Endpoint: m.Spec.Endpoint, UUID: strings.ToLower(m.Spec.UUID)})
	}
	return list
}

func (s Situation) isGone(m *schema.TalosMachine, uuid string) string {
	name := m.Metadata.Name
	if !strings.EqualFold(uuid, m.Spec.UUID) {
		return fmt.Sprintf("the operation excludes %s with UUID %s, but Git declares %s; sign a new operation", name, uuid, m.Spec.UUID)
	}
	if s.In.Seen[name].Mode != talos.ModeUnknown {
		return fmt.Sprintf("the operation declares %s permanently down, but it responds; power it off, or sign a new operation that lists it in controlPlanes",
			name)
	}
	return ""
}

// canBeRestored requires the signed machine to be reachable, managed and report its etcd data.
func (s Situation) canBeRestored(m *schema.TalosMachine, uuid string) string {
	name := m.Metadata.Name
	switch {
	case uuid == "":
		return fmt.Sprintf("control plane %s is not listed in the operation's controlPlanes or without; sign a new operation", name)
	case !strings.EqualFold(uuid, m.Spec.UUID):
		return fmt.Sprintf("the operation names %s with UUID %s, but Git declares %s; sign a new operation for the intended machine", name, uuid, m.Spec.UUID)
	}
	if v := s.Excluded(m); !v.None() {
		return v.Message
	}
	seen, why := s.CheckManaged(m)
	switch {
	case why != "" && s.In.Seen[name].Mode == talos.ModeUnknown:
		return why + "; start it, or sign a restore with --without if it is permanently down"
	case why != "":
		return why
	case seen.Etcd.Data == talos.Unknown:
		return fmt.Sprintf("cannot tell whether %s has etcd data (%s); wait until it is running", name, cmp.Or(seen.Problem, "it is "+cmp.Or(seen.Stage, "booting")))
	}
	return ""
}

// NextRestore takes a pre-restore snapshot, then requests each step and reports the last result.
func NextRestore(s Situation) move {
	view := s.In.Restore
	if view != nil && (view.Digest != s.Op.Digest || view.Pause != s.Op.Pause) {
		view = nil
	}
	order := &core.RestoreOrder{Digest: s.Op.Digest, Pause: s.Op.Pause, Spec: *s.Spec.EtcdRestore, Marked: s.Op.Marked, Cancel: s.Op.Cancelling}
	if view == nil && !s.Op.Marked {
		if why := s.unsettled(); why != "" && s.missigned() == "" && (s.Op.Step != StepLooking || s.Since() < s.In.Timing.Patience) {
			return move{Step: StepLooking, Wait: fmt.Sprintf("%s; waiting up to %s for this to clear before changing anything", why, s.In.Timing.Patience)}
		}
		refuse := s.RefuseRestore()
		switch {
		case refuse != "" && s.Op.Sent[SentRestore] == 0:
			return move{Step: StepPreparing, Pause: refuse}
		case refuse != "":
			// A crashed agent may have written the marker. Check for it before refusing.
			order.Refuse = strings.TrimPrefix(refuse, NothingChanged)
		default:
			if m := s.snapshotOfNow(); m.Done == "" {
				return m
			}
			way, _ := s.Way()
			order.Machines, order.Target, order.Holder, order.Own, order.Workers = way.Machines, way.Target, way.Holder, way.own, s.workers()
			order.Releases = way.releases
		}
	}
	if view == nil {
		s.Plan.Restore = order
		return move{Step: cmp.Or(s.Op.Step, StepPreparing), Wait: fmt.Sprintf("downloading, decrypting and preparing snapshot %s",
			s.Spec.EtcdRestore.Snapshot.Name)}
	}
	s.Op.Marked = s.Op.Marked || view.Marked
	s.Op.Undo = string(view.Undo)
	if s.Op.Marked {
		s.Op.WayOut = s.wayOut(false)
	}
	m := move{Step: cmp.Or(view.Step, StepPreparing)}
	switch {
	case view.Done:
		podsNote, restarting := s.restartAfterRestore(view)
		if restarting {
			order.Marked = true
			s.Plan.Restore, s.Op.Undo = order, string(recovery.UndoEnd)
			return move{Step: stepRestartPods, Wait: "etcd is restored; making sure that it brought back no earlier Kubernetes CA"}
		}
		note, pending := s.snapshotAfter(view)
		if pending {
			order.Marked = true
			s.Plan.Restore, s.Op.Undo = order, string(recovery.UndoEnd)
			return move{Step: stepRequested, Wait: "etcd is restored; taking a snapshot of it"}
		}
		m = s.finishRestore(view)
		m.Done += note + podsNote
	case view.Problem != "" && !s.Op.Marked:
		m.Pause = NothingChanged + view.Problem
	case view.Problem != "":
		m.Pause = view.Problem
	default:
		order.Marked = s.Op.Marked
		s.Plan.Restore, m.Wait = order, cmp.Or(view.Say, restorePhaseWords(view.Step))
	}
	return m
}

// snapshotOfNow stores a snapshot, if etcd responds, so that the restore can be undone.
func (s Situation) snapshotOfNow() move {
	if !s.Etcd.Known {
		return move{Done: "etcd is down, so no snapshot can be taken"}
	}
	sub := s
	sub.Spec.EtcdBackup = &schema.EtcdBackupOperation{BackupRef: s.Spec.EtcdRestore.BackupRef}
	m := nextBackup(sub)
	m.Step = StepPreparing
	if m.Pause != "" {
		m.Pause = NothingChanged + "cannot take the pre-restore snapshot: " + m.Pause
	}
	backup := s.Next.Backups[s.Spec.EtcdRestore.BackupRef.Name]
	if held := backup != nil && backup.Ready.Reason == "RestoreInProgress"; held && m.Done == "" && s.Op.Step == StepPreparing && s.Since() >= s.In.Timing.Patience {
		m.Pause = NothingChanged + fmt.Sprintf("backup %s cannot store a snapshot, because its destination has the marker of another restore; "+
			"if no operation in 'ichor status' created it, check who can write to the bucket; "+
			"if it belongs to this cluster, finish it with 'ichor restore --recover-cluster'", s.Spec.EtcdRestore.BackupRef.Name)
	}
	return m
}

// wayOut returns the manual recovery command. With anew, it starts over and wipes any etcd data.
func (s Situation) wayOut(anew bool) string { return RecoverCommand(s.In, s.Spec.EtcdRestore, anew) }

func RecoverCommand(in *core.Input, spec *schema.RestoreOperation, anew bool) string {
	text := fmt.Sprintf("ichor restore --recover-cluster --cluster %s --backup %s --snapshot %s", in.Cluster.Name(), spec.BackupRef.Name, spec.Snapshot.Name)
	for _, name := range slices.Sorted(maps.Keys(spec.Without)) {
		text += " --without " + name
	}
	if spec.AcceptOlder {
		text += " --accept-older"
	}
	if anew {
		for _, name := range slices.Sorted(maps.Keys(spec.ControlPlanes)) {
			text += " --wipe " + name
		}
	}
	if in.RecoverFlags != "" {
		text += " " + in.RecoverFlags
	}
	return text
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
