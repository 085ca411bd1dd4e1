package ops

import (
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
)

// checkRotation requires the signed bundles, and that every machine that trusts the old CA can be
// changed. One that is left out would be cut off.
func checkRotation(s Situation) (refuse, wait diag.Message) {
	if s.In.NextBundle.Stale {
		return diag.None, diag.New("reading the secrets bundles of the new commit")
	}
	s.In.RequestKubernetes()
	for _, check := range []func() diag.Message{s.checkBundles, s.checkRotatingMachines, s.CheckIdle, s.checkEtcdRotation} {
		if why := check(); why != diag.None {
			return diag.Newf("%s%s", NothingChanged, why), diag.None
		}
	}
	return diag.None, diag.None
}

func (s Situation) checkBundles() diag.Message {
	signed, next, cluster := SignedRotation(s.Spec), s.In.NextBundle, s.In.Cluster
	switch {
	case s.Spec.CARotation.Confirm != cluster.Name():
		return diag.Newf("a CA rotation must have confirm: %s, the cluster's name", cluster.Name())
	case s.Next.Rotation == nil && s.Next.Cluster.CAs[signed.Authority.Key()] == signed.To:
		return diag.New("the machines already use the new CA").With(remedy.Cancel)
	case next.Problem != "":
		return diag.New(next.Problem)
	case next.Rotation == secretbundle.Rotation{}:
		return diag.Newf("commit %.12s has no next secrets bundle (%s)", cluster.Commit, cluster.Object.Spec.NextSecrets().File).
			With(remedy.Edit("merge it").Then(remedy.Resume))
	case next.Rotation != signed:
		return diag.Newf("the bundles in Git rotate the %s CA from %.12s to %.12s, which is not what was signed",
			next.Rotation.Authority.Title(), next.Rotation.From, next.Rotation.To).
			With(remedy.Cancel.Then(remedy.Do("sign a new one")))
	}
	return diag.None
}

func (s Situation) checkRotatingMachines() diag.Message {
	signed := SignedRotation(s.Spec)
	// The effects of an unfinished rotation must not prevent its completion.
	mustBeHealthy := signed.Authority != secretbundle.AuthorityTalos && s.Next.Rotation == nil
	kubernetes := signed.Authority == secretbundle.AuthorityKubernetes
	for _, m := range s.InOrder() {
		name := m.Metadata.Name
		memory := s.Next.Machines[name]
		seen, observed := s.In.Observed(name)
		switch {
		case !signed.Authority.Concerns(core.IsControlPlane(m)):
			continue
		case observed && seen.Mode == talos.ModeMaintenance && memory.ConfigSentTo != "" && memory.ConfigSentTo == seen.Fingerprint:
			return diag.Newf("%s is being installed", name).With(remedy.Resume.When("once it is Ready"))
		case switching(s.Decision): // The pods must not wait for a machine that is down.
			continue
		case !rotates(s.Decision, name) && (observed || memory.Removed || !m.Spec.Approved):
			continue
		}
		seen, _, why := s.rotatable(signed, name)
		switch {
		case why != diag.None:
			repair := remedy.Do("repair or remove it")
			if _, paused := core.Paused(m.Metadata); paused {
				repair = core.Unpause
			}
			return diag.Newf("%s; every machine must take part", why).With(repair.Then(remedy.Resume))
		case s.Next.Rotation == nil && (unsettledConfig(seen) || memory.StagedDigest != ""):
			return stagedConfig(s.Next, name)
		case kubernetes && seen.APIServer.Blocked:
			return diag.Newf("Ichor cannot connect to the API server on %s, so it could not verify the new CA", name).
				With(remedy.Do("allow Ichor through the firewall"))
		case mustBeHealthy && kubernetes && seen.ServingCertificate == fact.No:
			return unapproved(name)
		case mustBeHealthy && !core.RunsReady(seen):
			return diag.Newf("%s is not Ready: %s", name, core.Unhealthy(s.In, s.Next, name))
		}
	}
	if view := s.In.Kubernetes; view != nil && view.Problem != "" && mustBeHealthy {
		return diag.New(view.Problem)
	}
	return leftBehind(s.Decision, signed.Authority)
}

func (s Situation) CheckIdle() diag.Message {
	if s.Next.Rotation == nil && (len(s.Wanted) == 0 || !core.Bootstrapped(s.Next)) {
		return diag.New("etcd is not bootstrapped yet")
	}
	if s.Next.Rotation == nil && s.Etcd.ReadOnly() { // A rotation would hold a larger quota.
		return diag.New(s.Etcd.DescribeAlarms()).With(core.SeeStatus.Then(remedy.Resume))
	}
	if c := activity.Check(s.Next, activity.Stops, activity.Of(s.Spec.Kind, ""), s.Op); c.Why != diag.None {
		return c.Why
	}
	return diag.None
}

// rotates reports whether a machine in Git has, or may have, a config.
func rotates(d *steps.Decision, name string) bool {
	memory := d.Next.Machines[name]
	if seen, observed := d.In.Observed(name); observed {
		return seen.Mode == talos.ModeConfigured && !memory.Removed
	}
	return !memory.Removed && (memory.Managed || memory.ConfigSentFor != "")
}

// rotationOrder returns the machines of a phase, in order.
func rotationOrder(d *steps.Decision, r *clusterstate.CARotation) []string {
	var controlPlanes, workers []string
	for _, m := range d.InOrder() {
		switch name := m.Metadata.Name; {
		case !rotates(d, name), !secretbundle.Authority(r.Authority).Concerns(core.IsControlPlane(m)):
		case core.IsControlPlane(m):
			controlPlanes = append(controlPlanes, name)
		default:
			workers = append(workers, name)
		}
	}
	// A kubelet keeps its certificate until its own machine drops the old CA, so API servers must
	// drop it last. They also switch last, because pods fail from then until they are restarted.
	if secretbundle.Authority(r.Authority) == secretbundle.AuthorityKubernetes && r.Phase != clusterstate.RotationAccept {
		return append(workers, controlPlanes...)
	}
	// Workers get their Talos certificates and CAs from the control planes.
	return append(controlPlanes, workers...)
}

// leftBehind describes members of the cluster that Git does not declare, or returns diag.None.
func leftBehind(d *steps.Decision, authority secretbundle.Authority) diag.Message {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(d.Next.Machines)) {
		memory := d.Next.Machines[name]
		hasCA := authority.Concerns(memory.Role == string(schema.RoleControlPlane))
		if d.In.Cluster.Machine(name) == nil && memory.Managed && !memory.Removed && hasCA {
			names = append(names, name)
		}
	}
	if len(names) == 0 && d.Next.Rotation == nil {
		names = slices.Clone(d.UnknownMembers)
		if view := d.In.Kubernetes; view != nil && authority != secretbundle.AuthorityEtcd {
			for _, node := range view.Strangers {
				if node.Ready == fact.Yes {
					names = append(names, "Node "+node.Name)
				}
			}
		}
	}
	if len(names) == 0 {
		return diag.None
	}
	return diag.Newf("the rotation would cut off machines that are not in Git (%s)", strings.Join(names, ", ")).
		With(remedy.Edit("declare or remove them first"))
}
