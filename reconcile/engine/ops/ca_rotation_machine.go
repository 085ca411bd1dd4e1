package ops

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// rotatable returns a machine's observation and stage, or why its CAs cannot be changed now.
func (s Situation) rotatable(rotation secretbundle.Rotation, name string) (seen core.Seen, at secretbundle.CAStage, why diag.Message) {
	m := s.In.Cluster.Machine(name)
	if v := s.Excluded(m); !v.None() {
		return seen, at, v.Message
	}
	if seen, why = s.CheckManaged(m); why != diag.None {
		return seen, at, why
	}
	at, known := rotation.StageOf(seen.Active)
	switch {
	case !known:
		why = diag.Newf("the config of %s has a %s CA that is in neither secrets bundle", name, rotation.Authority.Title())
	case seen.BootID == "" || seen.Stage != "running" && seen.Stage != "booting":
		why = diag.Newf("%s is %s", name, cmp.Or(seen.Stage, "not running"))
	}
	return seen, at, why
}

// unsettledConfig reports whether a machine is known to boot with another config than it runs.
func unsettledConfig(seen core.Seen) bool {
	return seen.Config.Persistent != "" && seen.Config.Persistent != seen.Config.Active
}

func stagedConfig(s *clusterstate.State, name string) diag.Message {
	if core.HasStaleData(s.Machines[name]) { // It would not be Ready after a reboot.
		return diag.Newf("a config is staged on %s, whose etcd member was removed", name).
			With(remedy.Do("let it rejoin first, as its status describes"))
	}
	return steps.StagedConfigWait(s, name)
}

// betweenMachines reports whether the system pods work, and no machine has a change that is still
// to be verified and stored.
func betweenMachines(s Situation) bool {
	if switching(s.Decision) {
		return false
	}
	r := s.Next.Rotation
	if r == nil || s.In.Cluster.Machine(r.Machine) == nil {
		return true
	}
	_, at, why := s.rotatable(bundles.RotationOf(r), r.Machine)
	return why != diag.None || at < bundles.StageOf(r.Phase)
}

// stillProved reports whether a machine has completed the phase and shows it in this observation.
func (s Situation) stillProved(r *clusterstate.CARotation, name string) bool {
	if _, proved := slices.BinarySearch(r.Proved, name); !proved {
		return false
	}
	seen, at, why := s.rotatable(bundles.RotationOf(r), name)
	return why == diag.None && at >= bundles.StageOf(r.Phase) && !unsettledConfig(seen)
}

// rotateMachine changes a machine's CAs, verifies them and makes sure that they are stored. Each
// step follows from the observation, so it survives a reboot or a new agent.
func (s Situation) rotateMachine(r *clusterstate.CARotation, name string) steps.Progress {
	rotation, stage := bundles.RotationOf(r), bundles.StageOf(r.Phase)
	seen, at, why := s.rotatable(rotation, name)
	if why != diag.None {
		return steps.Progress{Wait: why}
	}
	kubernetes, controlPlane := rotation.Authority == secretbundle.AuthorityKubernetes, core.IsControlPlane(s.In.Cluster.Machine(name))
	call := func(kind core.ActionKind, stage secretbundle.CAStage, why string) *core.Action {
		return &core.Action{Kind: kind, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Stage: stage, Why: diag.New(why),
			Facts: map[string]string{"active": seen.Config.Active, "persistent": seen.Config.Persistent, "stage": stage.String()}}
	}
	switch {
	case at >= stage:
	case unsettledConfig(seen):
		return steps.Progress{Wait: stagedConfig(s.Next, name)}
	case rotation.Authority == secretbundle.AuthorityEtcd: // A try that expired would restart etcd without a guard.
		if why := s.etcdMemberNeeded(name); why != diag.None {
			return steps.Progress{Wait: why}
		}
		r.Kubelet = apiServerRunToEnd(seen, at, stage)
		return steps.Progress{Act: call(core.ActSetCAs, stage, "applying the change to "+name)}
	case !kubernetes: // Talos rolls back a change that locks the agent out.
		return steps.Progress{Act: call(core.ActTryCAs, stage, "trying the change on "+name)}
	default:
		if why := s.apiServerNeeded(name); why != diag.None && controlPlane {
			return steps.Progress{Wait: why}
		}
		r.Kubelet = core.StartedFact(seen.Services, "kubelet")
		return steps.Progress{Act: call(core.ActSetCAs, stage, "applying the change to "+name)}
	}
	if kubernetes {
		if why := s.kubeletUnproved(r, name, seen, controlPlane); why != "" {
			return steps.Progress{Wait: diag.New(why)}
		}
	}
	if kubernetes && stage == secretbundle.CADrop && seen.ServingCertificate == fact.No {
		s.restartPods(r.To) // A stored rotation may have got here without restarting the approver.
		return steps.Progress{Wait: unapproved(name)}
	}
	if rotation.Authority == secretbundle.AuthorityEtcd {
		if why := s.etcdCAsUnproved(r, name, seen); why != diag.None {
			return steps.Progress{Wait: why}
		}
	} else if !kubernetes || controlPlane {
		proof := call(core.ActProbeCAs, stage, "")
		if proof.Digest = seen.Config.Active + stage.String(); kubernetes {
			proof.Port = seen.Active.K8sAPIServerConfig().APIPort()
		}
		if result := s.In.Job(*proof); !result.Done {
			return steps.Progress{Wait: diag.New(cmp.Or(result.Failure, "verifying "+name+" on new connections"))}
		}
	}
	if seen.Config.Persistent != seen.Config.Active { // After a boot, Talos does not show what is stored.
		return steps.Progress{Act: call(core.ActSetCAs, at, "confirming the change on "+name)}
	}
	return steps.Progress{}
}

// apiServerNeeded returns why a control plane's API server must not restart now, or diag.None. While pods are
// cut off, one other server that has proved the new CA is enough.
func (s Situation) apiServerNeeded(name string) diag.Message {
	if switching(s.Decision) && slices.ContainsFunc(s.Wanted, func(other string) bool { return other != name && servesNewCA(s.Decision, other) }) {
		return diag.None
	}
	return core.OtherAPIServerDown(s.In, s.Next, s.Wanted, name)
}

func unapproved(name string) diag.Message {
	return diag.Newf("the kubelet on %s has no serving certificate", name).
		With(remedy.Run("kubectl get csr").As("find its request").Then(remedy.Do("repair the approver, or approve the request")))
}

// kubeletUnproved returns "" once the kubelet has restarted and the API server has accepted it.
func (s Situation) kubeletUnproved(r *clusterstate.CARotation, name string, seen core.Seen, controlPlane bool) string {
	s.In.RequestKubernetes()
	kubelet, _ := talos.ServiceNamed(seen.Services, "kubelet")
	node, registered := core.NodeOf(s.In, name)
	switch unhealthy := core.Unhealthy(s.In, s.Next, name); {
	case r.Kubelet == core.StartedFact(seen.Services, "kubelet") && r.Kubelet != "":
		return fmt.Sprintf("waiting for the kubelet on %s to restart", name)
	case unhealthy != "" && (controlPlane || !core.RunsReady(seen)):
		return fmt.Sprintf("waiting for %s: %s", name, unhealthy)
	case seen.Active.K8sNodeConfig().SkipNodeRegistration():
		return ""
	case s.In.Kubernetes != nil && s.In.Kubernetes.Problem != "":
		return s.In.Kubernetes.Problem
	case !registered || !node.Heartbeat.After(kubelet.Started):
		return fmt.Sprintf("waiting for a heartbeat from the kubelet on %s", name)
	}
	return ""
}

// resolveCAs resolves both calls that change CAs. They are idempotent, so one that shows no effect
// is decided again.
func resolveCAs(s Situation, intent clusterstate.Intent) steps.Outcome {
	r, memory := s.Next.Rotation, s.Next.Machines[intent.Machine]
	if r == nil || memory == nil {
		return steps.TimedOut("its rotation has ended")
	}
	seen, _ := s.In.Observed(intent.Machine)
	at, known := bundles.RotationOf(r).StageOf(seen.Active)
	stored := seen.Config.Persistent == seen.Config.Active
	switch {
	case known && at.String() == intent.Facts.CAStage && (stored || intent.Action == string(core.ActTryCAs)):
		if memory.ConfigDigest = seen.Config.Active; stored {
			memory.PersistentDigest = seen.Config.Active
		}
		if bundles.RotationOf(r).Authority == secretbundle.AuthorityEtcd {
			core.RestartQuietPeriod(s.In, intent.Machine, memory)
		}
		return steps.Done(diag.New("its config has the CAs"))
	case steps.Elapsed(s.In, s.Next, intent, s.In.Timing.Call):
		return steps.TimedOut("its config does not show the CAs")
	}
	return steps.Waiting(s.Op.Message)
}
