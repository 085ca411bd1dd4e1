package plan

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/machineconfig/meaning"
	"ichor.maesh.dev/internal/machineconfig/talosrelease"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/report/settingtext"
	"ichor.maesh.dev/talos"
)

// newPodSettings are the settings that running pods do not notice, by the starts of their names in [meaning.Settings].
var newPodSettings = []struct {
	topic    string
	prefixes []string
}{
	{"clusterDNS", []string{"KubeletConfig.clusterDNS", "KubeletConfig.config.clusterDNS", "KubeletConfig.extraArgs.cluster-dns"}},
	{"the cluster domain", []string{"KubeNetworkConfig.dnsDomain", "KubeletConfig.config.clusterDomain", "KubeletConfig.extraArgs.cluster-domain"}},
	{"DNS resolvers", []string{"ResolverConfig.", "KubeletConfig.config.resolvConf", "KubeletConfig.extraArgs.resolv-conf"}},
	{"seccomp profiles", []string{"KubeletConfig.defaultRuntimeSeccompProfileEnabled", "KubeletConfig.config.seccompDefault",
		"KubeletConfig.extraArgs.seccomp-default", "machine.seccompProfiles"}},
	{"the base runtime spec", []string{"CRIBaseRuntimeSpecConfig."}},
	{"the container runtime's config", []string{"CRICustomizationConfig"}},
	{"image credential providers", []string{"KubeCredentialProviderConfig."}},
	{"the pod PID limit", []string{"KubeletConfig.config.podPidsLimit", "KubeletConfig.extraArgs.pod-max-pids"}},
	{"admission control", []string{"KubeAdmissionControlConfig", "KubeAPIServerConfig.extraArgs.enable-admission-plugins",
		"KubeAPIServerConfig.extraArgs.disable-admission-plugins"}},
	{"the scheduler's config", []string{"KubeSchedulerConfig.config", "KubeSchedulerConfig.enabled"}},
}

const (
	newTaints = "new NoSchedule taints"
	// maxLabels bounds the labels that the note names.
	maxLabels = 5
)

// unchecked collects a cluster's changes that affect only new pods. Its lists can have duplicates.
type unchecked struct {
	topics []string
	// labels are the keys of the node labels that are removed or get another value.
	labels []string
}

// addConfig adds the changes of one machine's config. It names only the labels that the redacted diff shows.
func (u *unchecked) addConfig(from, to meaning.Settings, diff string) {
	for _, change := range from.Changes(to) {
		if topic := newPodTopic(change); topic != "" {
			u.topics = append(u.topics, topic)
		}
		key, isLabel := strings.CutPrefix(change.Setting, "KubeNodeConfig.labels.")
		if _, existed := from[change.Setting]; !isLabel || !existed {
			continue
		}
		if !strings.Contains(diff, key) {
			key = "(hidden)"
		}
		u.labels = append(u.labels, key)
	}
}

// newPodTopic describes a change that affects only new pods, or returns "".
func newPodTopic(change meaning.Change) string {
	under := func(prefix string) bool { return strings.HasPrefix(change.Setting, prefix) }
	if under("KubeNodeConfig.taints.") && isNoSchedule(change.After) {
		return newTaints
	}
	for _, row := range newPodSettings {
		if slices.ContainsFunc(row.prefixes, under) {
			return row.topic
		}
	}
	return ""
}

func isNoSchedule(taint string) bool {
	return taint == "NoSchedule" || strings.HasSuffix(taint, ":NoSchedule")
}

// addNodeUpdate adds the labels and taints that change through the Kubernetes API.
func (u *unchecked) addNodeUpdate(in *core.Input, update *core.Action) {
	for _, entry := range update.Remove {
		if isTaint := strings.Contains(entry, ":"); !isTaint {
			key, _, _ := strings.Cut(entry, "=")
			u.labels = append(u.labels, key)
		}
	}
	added := update.Set
	if node := in.Record(update.Machine).Node; node != nil {
		added = settingtext.Without(added, node.Owned)
	}
	if slices.ContainsFunc(added, isNoSchedule) {
		u.topics = append(u.topics, newTaints)
	}
}

// noteUnchecked says which changes can pass the workload check and still break the next pod.
func (c *clusterPlan) noteUnchecked(in reconcile.Input, f reconcile.Forecast) {
	if !in.Cluster.Object.Spec.Rollout.Workloads.On() {
		return
	}
	for _, step := range f.Steps {
		updatesNode := step.Action != nil && step.Action.Kind == core.ActUpdateNode
		if updatesNode && in.Seen[step.Machine].Mode == talos.ModeConfigured {
			c.unchecked.addNodeUpdate((*core.Input)(&in), step.Action)
		}
	}
	topics := sortedUnique(c.unchecked.topics)
	if labels := sortedUnique(c.unchecked.labels); len(labels) > 0 {
		topics = append(topics, "removed or changed node labels ("+c.clean(plural.List(labels, maxLabels))+")")
	}
	if len(topics) > 0 {
		c.note("the workload check does not test what affects only new pods: %s", strings.Join(topics, ", "))
	}
	if slices.ContainsFunc(c.out.Machines, func(m Machine) bool { return m.Diff != "" && in.Seen[m.Name].Config.Registries != "" }) {
		c.note("the first machine that uses a changed registry pulls an image to test it")
	}
}

func sortedUnique(items []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(items)))
}

// noteUntestedTime says that a change of the time or network settings is not tested against NTS.
func (c *clusterPlan) noteUntestedTime(in reconcile.Input) {
	for _, m := range in.Cluster.Machines {
		seen := in.Seen[m.Metadata.Name]
		if !seen.Config.ChangesTime && !seen.Config.ChangesAddresses {
			continue
		}
		wanted, err := c.after.compare.Desired(m, seen.Observation)
		if err == nil && mayUseNTS(wanted) {
			c.note("the time is tested only without NTS, which Talos uses from v1.14 without a time server; NTS also needs TCP port 4460")
			return
		}
	}
}

func mayUseNTS(r *talos.Rendered) bool {
	byDefault := talosrelease.AtLeast(r.Installer.Version, "v1.14")
	clock := r.Config.NetworkTimeSyncConfig()
	if clock == nil {
		return byDefault
	}
	if clock.Disabled() || clock.BootTimeout() > 0 {
		return false
	}
	return clock.UseNTS() || byDefault && len(clock.Servers()) == 0
}
