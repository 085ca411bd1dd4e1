package upgrade

import (
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// The rules of a Kubernetes upgrade protect what an API server has written, and need a cluster that works.
// A new cluster has neither, so its version is ordinary config until an API server has answered. Machines
// that are still on another version then take the one that has answered in the same way.

// VersionIsConfig reports whether the Kubernetes version in Git reaches the machines as ordinary config. s may be nil.
func VersionIsConfig(cluster *schema.TalosCluster, s *clusterstate.State, observed map[string]talos.Observation) bool {
	if s == nil || s.Bootstrap == nil {
		return false
	}
	all := slices.Collect(maps.Values(observed))
	record := followFirstVersion(*s.Bootstrap, cluster, all)
	return record.FirstKubernetes != "" || record.AwaitsKubernetes && etcdIsEmpty(all)
}

// JoinsLate reports whether a worker may have missed the correction of the first version. It takes the version
// of the control planes as config, like a worker that is added. s may be nil.
func JoinsLate(s *clusterstate.State, m *schema.TalosMachine) bool {
	if s == nil || s.Bootstrap == nil || !s.Bootstrap.LateWorkers || core.IsControlPlane(m) {
		return false
	}
	memory := s.Machines[m.Metadata.Name]
	return memory != nil && memory.ConfigSentTo != "" && memory.LastReconciled.IsZero()
}

// etcdIsEmpty is false if no member is observed. An API server writes before it is ready, so the record
// outlasts that, until the server shows which version has written.
func etcdIsEmpty(observed []talos.Observation) bool {
	var largest int64
	for _, o := range observed {
		largest = max(largest, o.Etcd.DBSizeInUse)
	}
	return largest > 0 && largest <= steps.EmptyEtcdLimit
}

// followFirstVersion updates the record of a bootstrap with what the machines show.
func followFirstVersion(record clusterstate.BootstrapRecord, cluster *schema.TalosCluster, observed []talos.Observation) clusterstate.BootstrapRecord {
	declared := cluster.Spec.KubernetesVersion
	if record.FirstKubernetes != "" && record.FirstKubernetes != declared {
		record.FirstKubernetes = ""
		record.LateWorkers = true
	}
	if !record.AwaitsKubernetes {
		return record
	}
	var running []string
	for _, o := range observed {
		if runsAPIServer(o) {
			running = append(running, imagename.ReleaseOf(render.ImagesOf(o.Active).APIServer))
		}
	}
	record.AwaitsKubernetes = len(running) == 0
	if slices.Equal(slices.Compact(running), []string{declared}) {
		record.FirstKubernetes = declared
	}
	return record
}

// runsAPIServer relies on the pod if the agent has no route to the server.
func runsAPIServer(o talos.Observation) bool {
	if !o.APIServer.Blocked {
		return o.APIServer.Ready == fact.Yes
	}
	return slices.ContainsFunc(o.StaticPods, func(pod talos.StaticPod) bool { return pod.Name == string(render.APIServer) && pod.Ready })
}

// trackFirstVersion stores the progress of a new cluster's first version.
func trackFirstVersion(d *steps.Decision) {
	record := d.Next.Bootstrap
	if record == nil {
		return
	}
	record.LateWorkers = slices.ContainsFunc(d.In.Cluster.Machines, func(m *schema.TalosMachine) bool { return JoinsLate(d.Next, m) })
	if !record.AwaitsKubernetes && record.FirstKubernetes == "" {
		return
	}
	var observed []talos.Observation
	for _, seen := range d.In.Seen {
		observed = append(observed, seen.Observation)
	}
	*record = followFirstVersion(*record, d.In.Cluster.Object, observed)
	lacks := func(m *schema.TalosMachine) bool { return lacksVersion(d, m.Metadata.Name, record.FirstKubernetes) }
	if !slices.ContainsFunc(d.In.Cluster.Machines, lacks) {
		record.FirstKubernetes = ""
	}
}

// lacksVersion reports whether a machine has yet to keep the Kubernetes images in Git.
func lacksVersion(d *steps.Decision, name, version string) bool {
	memory, view := d.Next.Machines[name], d.In.Seen[name].Config
	switch {
	case !enrolled(memory):
		return false
	case view.Active == "" || view.Wanted == "":
		return memory.Kubernetes != "" && memory.Kubernetes != version
	case core.Trying(d.Next, name):
		return true // Talos may roll the images back.
	}
	return slices.ContainsFunc(core.KubernetesComponents, func(c render.Component) bool { return view.Images.Of(c) != view.Targets.Of(c) })
}
