package relocation

import (
	"maps"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
)

const prodID, labID = "1f3a9c0d2b4e6f78", "2f3a9c0d2b4e6f78"

func cluster(name, id string) string {
	return "{apiVersion: ichor.maesh.dev/v1alpha1, kind: TalosCluster, metadata: {name: " + name + "}, spec: {id: " + id +
		", endpoint: 'https://10.0.0.10:6443', talosVersion: v1.13.6, kubernetesVersion: v1.36.2, controlPlane: {count: 1}, secrets: {file: secrets.age}}}"
}

func machine(cluster, digit string) string {
	return "{apiVersion: ichor.maesh.dev/v1alpha1, kind: TalosMachine, metadata: {name: m-" + digit + "}, spec: {clusterRef: {name: " + cluster +
		"}, role: worker, endpoint: 10.0.0.1, uuid: 4c4c4544-0039-3510-8052-b4c04f4e373" + digit + "}}"
}

const policy = "{apiVersion: ichor.maesh.dev/v1alpha1, kind: Policy, metadata: {name: p}, spec: {rules: [{name: r, scope: cluster, expr: 'true', message: \"'no'\"}]}}"

type files map[string]string

func (f files) tree() fstest.MapFS {
	tree := fstest.MapFS{"apps/deployment.yaml": {Data: []byte("{apiVersion: apps/v1, kind: Deployment}")}}
	for name, text := range f {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return tree
}

func track(t *testing.T, now files) *Tracker {
	fleet, problems := schema.Load(now.tree(), []string{"new"})
	require.Empty(t, problems)
	return Track(fleet, []string{"new/"})
}

func TestTracker_Load(t *testing.T) {
	prod, lab, one, two := cluster("prod", prodID), cluster("lab", labID), machine("prod", "1"), machine("prod", "2")
	for name, c := range map[string]struct {
		before, beside files
		want           string
	}{
		"not moved":          {before: files{"new/prod/c.yaml": prod, "old/m.yaml": one}, want: "new/prod/c.yaml"},
		"new":                {before: files{"old/lab/c.yaml": lab}},
		"only the name":      {before: files{"old/prod/c.yaml": cluster("prod", labID)}},
		"ignored":            {before: files{"old/prod/c.yaml": prod, schema.IgnoreFile: "/old/"}},
		"from the top":       {before: files{"prod/c.yaml": prod, "prod/m.yaml": one}, want: "prod/c.yaml prod/m.yaml"},
		"renamed":            {before: files{"old/a/c.yaml": cluster("a", prodID)}, want: "old/a/c.yaml"},
		"deleted machine":    {before: files{"old/prod/c.yaml": prod, "old/m.yaml": two}, want: "old/prod/c.yaml old/m.yaml"},
		"distant machines":   {before: files{"old/prod/c.yaml": prod, "a/1.yaml": one, "a/2.yaml": two}, want: "old/prod/c.yaml a/1.yaml"},
		"deleted cluster":    {before: files{"old/prod/c.yaml": prod, "old/lab/c.yaml": lab}, want: "old/lab/c.yaml old/prod/c.yaml"},
		"cluster left over":  {before: files{"old/prod/c.yaml": prod, "old/lab/c.yaml": lab}, beside: files{"old/lab/c.yaml": lab}, want: "old/prod/c.yaml"},
		"root existed":       {before: files{"old/prod/c.yaml": prod, "old/lab/c.yaml": lab, "new/README.md": ""}, want: "old/lab/c.yaml old/prod/c.yaml"},
		"root had a cluster": {before: files{"old/prod/c.yaml": prod, "old/p.yaml": policy, "new/lab/c.yaml": lab}, want: "new/lab/c.yaml old/prod/c.yaml"},
		"policy":             {before: files{"old/prod/c.yaml": prod, "old/p.yaml": policy, "other/p.yaml": policy}, want: "old/prod/c.yaml old/p.yaml"},
		"unreadable":         {before: files{"old/prod/c.yaml": strings.TrimSuffix(prod, "}")}, want: "problem:old/prod/c.yaml"},
	} {
		now := files{"new/prod/c.yaml": prod, "new/prod/m.yaml": one}
		maps.Copy(now, c.beside)
		earlier := track(t, now).Load(&gitsource.Revision{Tree: c.before.tree()})
		var got []string
		for _, o := range earlier.Fleet.Clusters {
			got = append(got, o.Source.File)
		}
		for _, o := range earlier.Fleet.Machines {
			got = append(got, o.Source.File)
		}
		for _, o := range earlier.Fleet.Policies {
			got = append(got, o.Source.File)
		}
		for _, p := range earlier.Problems {
			got = append(got, "problem:"+p.File)
		}
		require.Equal(t, c.want, strings.Join(got, " "), name)
		require.Empty(t, earlier.Unknown, name)
	}
}

func TestTracker_UnreadableRepositoryIsUnknown(t *testing.T) {
	before := files{"old/c.yaml": cluster("prod", prodID), strings.Repeat("a/", 70) + "deep.yaml": ""}
	earlier := track(t, files{"new/c.yaml": cluster("prod", prodID)}).Load(&gitsource.Revision{Tree: before.tree()})
	require.Equal(t, []string{"prod"}, earlier.Unknown)
}

func TestTracker_StopsSearchingBeforeAClusterWasAdded(t *testing.T) {
	tracker := track(t, files{"new/c.yaml": cluster("prod", prodID)})
	elsewhere := files{"old/c.yaml": cluster("prod", prodID)}.tree()
	tracker.Load(&gitsource.Revision{Commit: "b", Parents: []string{"a"}, Tree: files{}.tree()})
	require.Empty(t, tracker.Load(&gitsource.Revision{Commit: "a", Tree: elsewhere}).Moved)
	require.Equal(t, map[string]string{"prod": "old/c.yaml"}, tracker.Load(&gitsource.Revision{Commit: "other", Tree: elsewhere}).Moved)
}
