package converge

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
	"ichor.maesh.dev/talos/machineconfig/transition"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate/reuse"
)

// approvalKey identifies a machine's approval in the state.
func approvalKey(in *core.Input, m *schema.TalosMachine) string {
	return steps.ApprovedAt(in, m).UTC().Format(time.RFC3339)
}

// sendFirstConfigs plans the first configs of the machines that EnrollMachines found ready.
func sendFirstConfigs(d *steps.Decision) steps.Result {
	// A removal of a machine in maintenance mode completes without a call.
	due := slices.DeleteFunc(d.FirstConfigs, func(a core.Action) bool { return !d.Excluded(d.In.Cluster.Machine(a.Machine)).None() })
	if c := activity.Check(d.Next, activity.Holds, activity.FirstConfig, nil); c.Why != diag.None {
		for _, held := range due {
			d.Verdicts[held.Machine] = core.Verdictf("Waiting", "%s is configured after %s", held.Machine, c.Activity)
		}
	}
	if d.Queued(activity.FirstConfig) != diag.None {
		return steps.Result{}
	}
	return steps.Calls(due)
}

// sendLostConfigs plans the configs without which etcd has no quorum while a CA rotation has stopped.
// They have the CAs of its phase, which every other machine trusts. A rotation of the etcd CA admits
// every control plane, because it cannot continue with two members.
func sendLostConfigs(d *steps.Decision) steps.Result {
	if d.Next.Rotation == nil {
		return steps.Result{}
	}
	if op := core.OperationOf(d.Next, d.Next.Rotation.Operation); op != nil && op.Phase == clusterstate.OperationRunning {
		return steps.Result{} // Its phase could change while the machine boots.
	}
	if _, healthy, need := d.Etcd.Quorum(); d.Etcd.Known && healthy >= need {
		if secretbundle.Authority(d.Next.Rotation.Authority) != secretbundle.AuthorityEtcd {
			return steps.Result{}
		}
		return steps.Calls(xslices.Filter(d.FirstConfigs, func(a core.Action) bool { return slices.Contains(d.Wanted, a.Machine) }))
	}
	return steps.Calls(xslices.Filter(d.FirstConfigs, func(a core.Action) bool {
		m := d.In.Cluster.Machine(a.Machine)
		seen, _ := d.In.Observed(a.Machine)
		return core.IsControlPlane(m) && d.Excluded(m).None() && core.LostOnlyConfig(d.Next, a.Machine, seen)
	}))
}

// checkFirstConfig returns why a machine must not get its config. Maintenance mode is unauthenticated
// and a control plane's config contains every key, so it is sent only to a trusted fingerprint or
// network, and only if installing loses no data and nothing that the machine booted with.
func checkFirstConfig(in *core.Input, next *clusterstate.State, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	name := m.Metadata.Name
	// The state forgets a removal with the machine's record, which a revert can bring back.
	if removal := reuse.RemovalSince(in.Cluster.Operations, m, steps.ApprovedAt(in, m)); removal != nil {
		return core.Verdictf("NeedsApproval", "the approval of %s is older than its removal in %s", name, removal.Source.File).
			With(steps.Approve(name).When("to install it"))
	}
	if why := Untrusted(m, seen.Observation, in.TrustedNetworks); why != diag.None {
		return core.Verdict{Reason: "NotTrusted", Message: why}
	}
	if seen.Config.Problem != "" {
		return core.Verdictf("RenderFailed", "cannot render the config of %s: %s", name, seen.Config.Problem)
	}
	if seen.Preinstalled == fact.Unknown && seen.Problem != "" {
		return core.Verdictf("Waiting", "cannot read the disks of %s: %s", name, seen.Problem)
	}
	if seen.Config.DiskProblem != "" && !core.LostOnlyConfig(next, name, seen) {
		return refuseDisk(next, name, seen.Config)
	}
	if seen.Config.JoinRefusal != "" && core.Restoring(next) == nil {
		return core.Verdictf("ChangeRefused", "the first config of %s differs from what the cluster runs: %s", name, seen.Config.JoinRefusal).
			With(remedy.Revert, remedy.Correct)
	}
	if seen.Config.LinkHarm {
		return core.Verdictf("LinkRefused", "the first config is withheld: %s", seen.Config.LinkProblem).
			With(
				remedy.Edit("correct the patch"),
				remedy.Edit("annotate the cluster with '%s: %s'", schema.AnnotationAllowChange, transition.MissingLink.Name).
					When("to send it anyway"),
			)
	}
	if seen.LinksUnread {
		return core.Verdictf("Waiting", "cannot read the links of %s: %s", name, seen.Problem)
	}
	if seen.Preinstalled == fact.Yes {
		return core.Verdict{} // No installer runs.
	}
	if !seen.Installation.Known && seen.Problem != "" {
		return core.Verdictf("Waiting", "cannot read the boot image of %s: %s", name, seen.Problem)
	}
	return upgrade.LossObjection(in, m, seen)
}

// refuseDisk offers a way to keep the data first, if it may belong to a machine that a lost state knew.
func refuseDisk(next *clusterstate.State, name string, view core.ConfigView) core.Verdict {
	problem := diag.Load(view.DiskProblem, view.Diagnosis)
	// Without a backup, a cluster whose control planes have all lost their configs looks new.
	stateMayBeLost := next.Origin == clusterstate.OriginLost || !core.Bootstrapped(next)
	if view.DiskOutcome == installdisk.ReusesData && stateMayBeLost && !next.Machines[name].Managed {
		problem = problem.Bare().With(remedy.KeepData).With(problem.Remedies()...)
	}
	return core.Verdictf("DiskRefused", "cannot install %s: %s", name, problem)
}

// firstConfig plans the config for a machine in the phase awaitingConfig.
func firstConfig(in *core.Input, next *clusterstate.State, m *schema.TalosMachine, seen core.Seen) (*core.Action, core.Verdict) {
	name := m.Metadata.Name
	memory := next.Machines[name]
	key := approvalKey(in, m)
	if v := checkFirstConfig(in, next, m, seen); !v.None() {
		return nil, v
	}
	attempt := 1
	if refusal, refused := refusalOf(memory, seen.Config.Wanted); refused {
		if wait := 12 * in.Timing.Retry; in.Now.Sub(refusal.at) < wait {
			return nil, refusal.verdict
		}
		attempt = 2
	}
	facts := map[string]string{"mode": "maintenance"}
	if seen.Config.InstallReboots && seen.Preinstalled == fact.No {
		facts[factInstalls] = "yes"
	}
	return &core.Action{
		Kind: core.ActFirstConfig, Owner: clusterstate.OwnerFirstConfig, Machine: name, UUID: seen.UUID, Boot: seen.Fingerprint, Digest: seen.Config.Wanted, Approval: key,
		Facts: facts, Attempt: attempt, EmptyDisk: seen.Preinstalled == fact.No,
		Why: diag.Newf("applying the first config to %s, which is in maintenance mode and approved (%s)", name, key),
	}, refusalOr(memory, seen.Config.Wanted, core.Verdictf("Configuring", "applying the first config to %s", name))
}

// refusalOr returns the machine's last refusal of a config, if any, so that a retry does not hide it.
func refusalOr(memory *clusterstate.MachineState, digest string, progress core.Verdict) core.Verdict {
	if refusal, refused := refusalOf(memory, digest); refused {
		return refusal.verdict
	}
	return progress
}

// Untrusted returns why a machine in maintenance mode must not get a config where it responded, or diag.None.
func Untrusted(m *schema.TalosMachine, seen talos.Observation, networks []netip.Prefix) diag.Message {
	found := *m
	found.Spec.Endpoint = cmp.Or(seen.FoundAt, m.Spec.Endpoint)
	if Trusted(&found, seen.Fingerprint, networks) {
		return diag.None
	}
	return diag.Newf("%s has fingerprint %s, which is not its spec.fingerprint, and %s is not in a trusted network",
		m.Metadata.Name, seen.Fingerprint, found.Spec.Endpoint).With(
		remedy.Do("check the current fingerprint on its console (it changes at each boot, every 12 hours, "+
			"and with the machine's addresses, hostname or time sync)").
			Then(steps.Approve(m.Metadata.Name)),
		remedy.Do("use --trust-maintenance-network"),
	)
}

// Trusted reports whether a machine in maintenance mode has the declared fingerprint or is in a
// trusted network. An endpoint given as a DNS name is never in a trusted network.
func Trusted(m *schema.TalosMachine, fingerprint string, networks []netip.Prefix) bool {
	if m.Spec.Fingerprint != "" && m.Spec.Fingerprint == fingerprint {
		return true
	}
	address, err := netip.ParseAddr(core.Host(m.Spec.Endpoint))
	if err != nil {
		return false
	}
	return slices.ContainsFunc(networks, func(network netip.Prefix) bool { return network.Contains(address.Unmap()) })
}

func recordFirstConfig(s *clusterstate.State, a core.Action, intent clusterstate.Intent) {
	m := s.Machines[a.Machine]
	if m.ConfigDigest != a.Digest { // A refusal stays in the status while the same config is retried.
		endRefusal(m)
	}
	m.ConfigSentFor = a.Approval
	m.ConfigSentTo = a.Boot
	if m.Role == string(schema.RoleControlPlane) {
		m.ConfigSentAt = intent.At
	}
	m.ConfigDigest = a.Digest
	m.PersistentDigest = a.Digest
	m.TalosVersion, m.PreviousSchematic, m.DefaultEntry = "", "", nil // They describe the system that is replaced.
	m.Installs = a.Facts[factInstalls] != ""
	m.InstallSequence = a.EmptyDisk && !m.Installs
	m.Keys = nil
	m.BeforeUpgrade = clusterstate.BootIdentity{}
	endInstallFailure(m)
}

func resolveFirstConfig(d *steps.Decision, intent clusterstate.Intent) (outcome steps.Outcome) {
	memory := d.Next.Machines[intent.Machine]
	defer func() {
		// An earlier refusal ends once a retry may have been accepted.
		if memory != nil && (outcome.Result == steps.ResolveDone || outcome.Result == steps.ResolveTimedOut) {
			endRefusal(memory)
		}
	}()
	seen, ok := d.In.Observed(intent.Machine)
	switch {
	case memory == nil:
		return steps.TimedOut("the machine is no longer in the state")
	case intent.Outcome == clusterstate.OutcomeOK:
		return steps.Done(diag.New("the machine accepted its config"))
	case ok && seen.Mode == talos.ModeConfigured:
		return steps.Done(diag.New("the machine is configured"))
	case ok && seen.Mode == talos.ModeMaintenance && seen.Fingerprint != intent.BootID && intent.Outcome != clusterstate.OutcomeRefused:
		// An unchanged fingerprint proves the same boot. A new one proves nothing.
		return steps.TimedOut("the machine is in maintenance mode with a new certificate, so it may have accepted the config and lost it")
	case ok && seen.Mode == talos.ModeMaintenance && steps.NoEffect(d.In, d.Next, intent, d.In.Timing.WriterQuiet):
		memory.ConfigSentFor = ""
		memory.ConfigSentTo = ""
		memory.ConfigSentAt = time.Time{}
		if intent.Outcome == clusterstate.OutcomeRefused && !intent.Withdrawn {
			recordRefusal(d.In, memory,
				diag.Newf("%s refused its config: %s", intent.Machine, intent.Message).With(upgrade.FirstConfigRemedies(seen)...))
			return steps.Ineffective("the machine refused it: %s", intent.Message)
		}
		// A slow machine may still boot with a config that was sent, and must then be adopted. A lost config is found by its digest.
		if intent.Withdrawn && !core.LostOnlyConfig(d.Next, intent.Machine, seen) {
			memory.ConfigDigest = ""
		}
		return steps.Ineffective("the machine is still in maintenance mode and has not rebooted, so the config did not arrive")
	case d.In.AwaitCall(intent, d.In.Timing.ComeBack).Expired():
		return steps.TimedOut("the machine has been unreachable for %s; its config is treated as sent", d.In.Timing.ComeBack)
	}
	return steps.Waiting(diag.New("waiting for the machine to confirm its config"))
}
