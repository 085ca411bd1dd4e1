package healthgate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/schema"
)

type cephCluster struct {
	Spec struct {
		HealthCheck struct {
			Daemons struct {
				Status struct {
					Disabled bool `json:"disabled"`
				} `json:"status"`
			} `json:"daemonHealth"`
			Mutes map[string]struct {
				Policy string `json:"policy"`
			} `json:"muteHealthWarning"`
		} `json:"healthCheck"`
	} `json:"spec"`
	Status struct {
		Ceph struct {
			Health      string         `json:"health"`
			LastChecked string         `json:"lastChecked"`
			Details     map[string]any `json:"details"`
		} `json:"ceph"`
	} `json:"status"`
}

// allCeph is open if every CephCluster is healthy, and as old as the oldest report.
func (o observer) allCeph(ctx context.Context, r Request) Result {
	spec := *r.Spec.Storage.RookCeph
	result := o.ceph(ctx, spec, r.OSDs)
	for _, namespace := range r.OtherCeph {
		spec.Namespace = namespace
		other := o.ceph(ctx, spec, r.OSDs)
		if !result.Open {
			continue
		}
		if !other.Open {
			result = other
			result.Message = "in the namespace " + namespace + ", " + other.Message
		} else if other.Checked.Before(result.Checked) {
			result.Checked = other.Checked
		}
	}
	return result
}

func (o observer) ceph(ctx context.Context, spec schema.RookCephSpec, osds bool) Result {
	namespace := spec.NamespaceOrDefault()
	clusters, err := list[cephCluster](ctx, o, kube.Query{APIVersion: storage.RookAPI, Kind: "CephCluster", Namespace: namespace})
	if err == nil && osds {
		err = o.readOSDs(ctx, namespace)
	}
	switch {
	case err != nil:
		return failed(err)
	case len(clusters) != 1:
		return failed(fmt.Errorf("the namespace %s has %d CephClusters instead of one", namespace, len(clusters)))
	}
	if clusters[0].Spec.HealthCheck.Daemons.Status.Disabled {
		return closed("Rook does not check Ceph's health, because the CephCluster sets healthCheck.daemonHealth.status.disabled")
	}
	status := clusters[0].Status.Ceph
	checked, err := time.Parse(time.RFC3339, status.LastChecked)
	if err != nil || checked.IsZero() {
		return closed("Rook has not reported Ceph's health")
	}
	checks := slices.Collect(maps.Keys(status.Details))
	// Rook lists muted warnings too.
	blocks := func(check string) bool {
		return !slices.Contains(spec.Ignore, check) && clusters[0].Spec.HealthCheck.Mutes[check].Policy != "mute"
	}
	r := closed("Ceph reports %s (%s)", cmp.Or(status.Health, "no health"), cmp.Or(summarize(checks), "no details"))
	if status.Health == "HEALTH_OK" || status.Health == "HEALTH_WARN" && len(checks) > 0 && !slices.ContainsFunc(checks, blocks) {
		r = Result{Open: true}
	}
	r.Checked = checked.UTC()
	return r
}

// readOSDs reads Deployments too, because an OSD that is scaled down still has its data.
func (o observer) readOSDs(ctx context.Context, namespace string) error {
	osd := map[string]string{"app": "rook-ceph-osd"}
	deployments, err := list[appsv1.Deployment](ctx, o, kube.Query{APIVersion: "apps/v1", Kind: "Deployment", Namespace: namespace, Labels: osd})
	if err != nil {
		return err
	}
	add := func(host string, object metav1.ObjectMeta) {
		if host != "" {
			name := "osd." + printable.Text(object.Labels["ceph-osd-id"])
			o.OSDs[host], o.portableOSDs[name] = append(o.OSDs[host], name), object.Labels["portable"] == "true"
		}
	}
	for _, d := range deployments {
		add(d.Spec.Template.Spec.NodeSelector[corev1.LabelHostname], d.ObjectMeta)
	}
	pods, err := list[corev1.Pod](ctx, o, kube.Query{APIVersion: "v1", Kind: "Pod", Namespace: namespace, Labels: osd})
	for _, pod := range pods {
		add(pod.Spec.NodeName, pod.ObjectMeta)
	}
	return err
}

// FixedOSDsOn is OSDsOn without the portable OSDs, whose volumes follow their pods to another node.
func (v *View) FixedOSDsOn(node kube.Node) []string {
	return slices.DeleteFunc(v.OSDsOn(node), func(name string) bool { return v.portableOSDs[name] })
}

// OSDsOn returns the sorted names of the OSDs on a node.
func (v *View) OSDsOn(node kube.Node) (names []string) {
	for host, osds := range v.OSDs {
		if host == node.Name || slices.Contains(node.Metadata, corev1.LabelHostname+"="+host) {
			names = append(names, osds...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
