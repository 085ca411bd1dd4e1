package healthgate

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
)

func observe(t *testing.T, spec schema.RolloutSpec, kind, object string) *View {
	c := model.NewScripted("prod", time.Now)
	c.Storage.Objects = map[string]string{"Node": "metadata: {name: w-1}"}
	c.Storage.Objects[kind] = object
	return Observe(t.Context(), model.Kubernetes{Client: model.Client{Cluster: c}}, Request{Spec: spec, OSDs: true})
}

func describe(r Result) string {
	switch {
	case r.Open:
		return "open"
	case r.Error:
		return "error: " + r.Message
	}
	return "closed: " + r.Message
}

var bothSystems = schema.RolloutSpec{Storage: &schema.StorageSpec{Longhorn: &schema.LonghornSpec{}, RookCeph: &schema.RookCephSpec{Ignore: []string{"RECENT_CRASH"}}}}

func TestDeclared(t *testing.T) {
	object := `{metadata: {name: "a\e[2J"}, up: true, items: [` + strings.Repeat("1,", 200) + "]}"
	for expr, want := range map[string]string{
		"self.up":    "^open",
		"!self.up":   `^closed: the expression is false for Job a[^\x1b]*$`,
		"self.gone":  "^error: .*no such key: gone",
		"self.items": "^error: .*type list, not bool",
		"self.items.all(a, self.items.all(b, self.items.all(c, a == c)))": "^error: .*cost limit",
	} {
		spec := schema.RolloutSpec{Gates: []schema.HealthGate{{Name: "g", Expr: expr, Resource: schema.GateResource{Kind: "Job"}}}}
		require.Regexp(t, want, describe(observe(t, spec, "Job", object).Results["g"]), expr)
	}
}

func TestLonghorn(t *testing.T) {
	for status, want := range map[string]string{
		"state: attached, robustness: healthy":  "^open",
		"state: detached, robustness: unknown":  "^open",
		"state: attached, robustness: degraded": "^closed: .*degraded",
		"state: attached":                       "^closed: .*unknown",
		"state: attaching, robustness: unknown": "^closed: .*attaching",
		"state: detached, robustness: faulted":  "^closed: .*faulted",
		"state: [attached]":                     "^error: cannot decode",
	} {
		require.Regexp(t, want, describe(observe(t, bothSystems, "Volume", "status: {"+status+"}").Results[Longhorn]), status)
	}
	require.Regexp(t, "^error: .*no Longhorn nodes", describe(observe(t, bothSystems, "Node", "").Results[Longhorn]))
}

func TestEvicted(t *testing.T) {
	for node, want := range map[string]string{
		"spec: {disks: {a: {}}}, status: {diskStatus: {a: {scheduledReplica: null}}}": "^open",
		"spec: {disks: {a: {}}}":        "has not reported",
		"spec: {allowScheduling: true}": "may still schedule",
		"status: {diskStatus: {a: null, b: {scheduledBackingImage: {debian: 1}}}}": "still holds debian",
	} {
		view := observe(t, bothSystems, "Node", "{metadata: {name: w-1}, "+node+"}")
		require.Len(t, view.LonghornNodes["longhorn-system"], 1)
		require.Regexp(t, want, describe(view.Evicted(view.LonghornNodes["longhorn-system"]["w-1"])), node)
	}
}

func TestCeph(t *testing.T) {
	const checked = "lastChecked: '2026-01-01T00:00:00Z', "
	for status, want := range map[string]string{
		checked + "health: HEALTH_OK":                                              "^open",
		checked + "health: HEALTH_WARN, details: {RECENT_CRASH: {}}":               "^open",
		checked + "health: HEALTH_WARN, details: {RECENT_CRASH: {}, OSD_DOWN: {}}": "^closed: .*OSD_DOWN",
		checked + "health: HEALTH_WARN":                                            "^closed",
		checked + "health: HEALTH_ERR, details: {RECENT_CRASH: {}}":                "^closed: .*HEALTH_ERR",
		"health: HEALTH_OK":                                                        "^closed: Rook has not reported",
	} {
		require.Regexp(t, want, describe(observe(t, bothSystems, "CephCluster", "status: {ceph: {"+status+"}}").Results[Ceph]), status)
	}
}

func TestOSDsOn_MatchesHostnameLabel(t *testing.T) {
	view := observe(t, bothSystems, "Deployment", "{metadata: {labels: {ceph-osd-id: '7'}}, spec: {template: {spec: {nodeSelector: {kubernetes.io/hostname: w-1}}}}}")
	require.Equal(t, []string{"osd.7"}, view.OSDsOn(kube.Node{Name: "w-1.example.com", Metadata: []string{"kubernetes.io/hostname=w-1"}}))
	require.Empty(t, view.OSDsOn(kube.Node{Name: "w-2"}))
}

// Longhorn lists neither shards nor the replicas of a disk that is not Ready in a node's status.
func TestEvicted_SeesDataThatTheNodeOmits(t *testing.T) {
	for _, kind := range []string{"Replica", "Shard"} {
		for node, want := range map[string]string{"w-1": "^closed: w-1 still holds data-0", "w-2": "^open"} {
			view := observe(t, bothSystems, kind, "{metadata: {name: data-0}, spec: {nodeID: "+node+"}}")
			require.Regexp(t, want, describe(view.Evicted(view.LonghornNodes["longhorn-system"]["w-1"])), kind)
			require.Equal(t, node == "w-1", view.HoldsData(kube.Node{Name: "w-1"}), kind)
		}
	}
}

func TestLastReplicas(t *testing.T) {
	var replicas []longhornReplica
	for _, fields := range [][4]string{
		{"single", "w-1", "t"}, {"mirrored", "w-1", "t"}, {"mirrored", "w-2", "t"}, {"degraded", "w-1", "t", "t"}, {"degraded", "w-2", "t"},
		{"colocated", "w-3", "t"}, {"colocated", "w-3", "t"}, {"unused", "w-1"},
	} {
		var r longhornReplica
		r.Spec.Volume, r.Spec.Node, r.Spec.HealthyAt, r.Spec.FailedAt = fields[0], fields[1], fields[2], fields[3]
		replicas = append(replicas, r)
	}
	require.Equal(t, map[string][]string{"w-1": {"single"}, "w-2": {"degraded"}, "w-3": {"colocated"}}, lastReplicas(replicas))
}

func TestCeph_MutedWarningsDoNotBlock(t *testing.T) {
	for policy, want := range map[string]string{"mute": "^open", "unmute": "^closed: .*MON_DISK_LOW"} {
		cluster := "spec: {healthCheck: {muteHealthWarning: {MON_DISK_LOW: {policy: " + policy + "}}}}\n" +
			"status: {ceph: {lastChecked: '2026-01-01T00:00:00Z', health: HEALTH_WARN, details: {RECENT_CRASH: {}, MON_DISK_LOW: {}}}}"
		require.Regexp(t, want, describe(observe(t, bothSystems, "CephCluster", cluster).Results[Ceph]), policy)
	}
}
