package plan_test

import (
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
)

const (
	clusterFile = "clusters/prod/cluster.yaml"
	backupFile  = "clusters/prod/backup.yaml"
	backupText  = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec:
  clusterRef: {name: prod}
  destination: {directory: prod}
`
	policyText = `apiVersion: ichor.maesh.dev/v1alpha1
kind: Policy
metadata: {name: house}
spec:
  rules:
  - {name: named, scope: cluster, expr: "true", message: "'no'"}
`
)

// leaves calls visit for every scalar that YAML can set below a value. With fill, it first creates
// what is missing on the way, with one element in each list and map.
func leaves(v reflect.Value, path string, fill bool, visit func(path string, leaf reflect.Value)) {
	switch {
	case v.Kind() == reflect.Pointer:
		if fill && v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		leaves(v.Elem(), path, fill, visit)
	case v.Kind() == reflect.Slice:
		if fill && v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		leaves(v.Index(0), path, fill, visit)
	case v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[time.Time]():
		for n := range v.NumField() {
			if name, _, _ := strings.Cut(v.Type().Field(n).Tag.Get("json"), ","); name != "-" {
				leaves(v.Field(n), strings.TrimPrefix(path+"."+name, "."), fill, visit)
			}
		}
	default:
		visit(path, v)
	}
}

func alter(t *testing.T, leaf reflect.Value) {
	switch {
	case leaf.Kind() == reflect.String:
		leaf.SetString(leaf.String() + "x")
	case leaf.Kind() == reflect.Bool:
		leaf.SetBool(!leaf.Bool())
	case leaf.CanInt():
		leaf.SetInt(leaf.Int() + 1)
	case leaf.CanUint():
		leaf.SetUint(leaf.Uint() + 1)
	case leaf.Kind() == reflect.Map:
		leaf.Set(reflect.MakeMap(leaf.Type()))
		leaf.SetMapIndex(reflect.ValueOf("x"), reflect.ValueOf("x"))
	case leaf.Kind() == reflect.Struct:
		leaf.Set(reflect.ValueOf(time.Unix(1, 0)))
	default:
		t.Fatalf("cannot change a %s", leaf.Type())
	}
}

// filledFleet returns a fleet with one document of each kind, in which every field exists, and those documents.
func filledFleet() (*schema.Fleet, []reflect.Value) {
	fleet := &schema.Fleet{}
	var documents []reflect.Value
	for lists, n := reflect.ValueOf(fleet).Elem(), 0; n < lists.NumField(); n++ {
		if list := lists.Field(n); list.CanSet() && list.Kind() == reflect.Slice && list.Type().Elem().Kind() == reflect.Pointer {
			leaves(list, "", true, func(path string, leaf reflect.Value) {
				if path == "metadata.name" || path == "spec.clusterRef.name" {
					leaf.SetString("prod")
				}
			})
			documents = append(documents, list.Index(0).Elem())
		}
	}
	return fleet, documents
}

func TestPlan_NamesEveryFieldOfEveryKind(t *testing.T) {
	base, documents := filledFleet()
	require.GreaterOrEqual(t, len(documents), 6)
	for n, document := range documents {
		leaves(document, "", false, func(path string, _ reflect.Value) {
			t.Run(document.Type().Name()+"/"+path, func(t *testing.T) {
				proposed, changed := filledFleet()
				leaves(changed[n], "", false, func(other string, leaf reflect.Value) {
					if other == path {
						alter(t, leaf)
					}
				})
				report, err := plan.Of(t.Context(), plan.Change{Base: base, Proposed: proposed}, plan.Options{})
				require.NoError(t, err)
				want := path[strings.LastIndex(path, ".")+1:]
				if path == "metadata.name" || path == "spec.clusterRef.name" {
					want = "prod" // It is another document.
				}
				for _, write := range []func(io.Writer) error{report.WriteBrief, report.WriteText, report.WriteMarkdown} {
					require.Contains(t, text(t, write), want)
				}
				edits := report.Edits
				for _, c := range report.Clusters {
					edits = append(edits, c.Edits...)
				}
				require.Contains(t, fmt.Sprint(edits), want)
			})
		})
	}
}

func TestPlan_SaysWhatFollowsFromLiftedSafeguards(t *testing.T) {
	rollout := func(text string) func(*repository) {
		return func(r *repository) { r.spec("  rollout: " + text + "\n") }
	}
	annotate := func(text string) func(*repository) {
		return func(r *repository) {
			r.edit(clusterFile, "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/"+text+"}}")
		}
	}
	file := func(name, text string) func(*repository) { return func(r *repository) { r.write(name, text) } }
	recipients := func(count int) func(*repository) {
		return func(r *repository) {
			text := r.recipients[0].Text + "\n"
			for range count - 1 {
				identity, err := age.GenerateX25519Identity()
				require.NoError(t, err)
				text += identity.Recipient().String() + "\n"
			}
			r.write("recipients.txt", text)
		}
	}
	nothing := func(*repository) {}
	start := newRepository(t)
	for _, test := range []struct {
		before, after func(*repository)
		want          string
	}{
		{nothing, rollout("{workloads: {accept: abcdef012345}}"), "if commit abcdef012345 is held, it continues to the remaining machines"},
		{nothing, rollout("{workloads: {enabled: false}}"), "the workload check is off"},
		{nothing, rollout("{workloads: {ignore: [shop/db]}}"), "a change that breaks shop/db is not held"},
		{nothing, rollout("{workloads: {settle: 10s}}"), "workloads are watched for only 10s"},
		{rollout("{workloads: {settle: 1h}}"), nothing, "workloads are watched for only 1m30s"},
		{nothing, rollout("{drain: {force: true}}"), "a drain deletes pods"},
		{nothing, rollout("{maxUnavailableWorkers: 2}"), "up to 2 of the workers"},
		{rollout("{reboots: manual}"), nothing, "reboots and upgrades start at any time"},
		{rollout("{freezes: [{from: 2026-11-01T00:00:00Z, to: 2026-12-01T00:00:00Z}]}"), nothing, "during the former freeze"},
		{rollout("{storage: {longhorn: {}}}"), nothing, "for Longhorn only if Ichor detects it"},
		{nothing, annotate("ungated-storage: one node"), "without waiting for storage"},
		{nothing, rollout("{storage: {rookCeph: {ignore: [OSD_DOWN]}}}"), "although Ceph reports OSD"},
		{rollout("{gates: [{name: db, resource: {apiVersion: v1, kind: Pod}, expr: 'true'}]}"), nothing, "without waiting for gate db"},
		{annotate("paused: repairs"), nothing, "the pause ends"},
		{nothing, annotate("allow-delete: prod"), "a later commit may delete it"},
		{file(backupFile, backupText), file(backupFile, backupText+"  suspend: true\n"), "backup hourly: it is suspended"},
		{file(backupFile, backupText), file(backupFile, backupText+"  retention: {keepLast: 2}\n"), "deletes all snapshots but the last 2"},
		{file(backupFile, backupText), nothing, "backup hourly: it is removed"},
		{file("policy.yaml", policyText), nothing, "policy house: it is removed"},
		{recipients(2), recipients(1), "1 recipient can no longer decrypt"},
		{recipients(1), recipients(2), "1 new recipient can decrypt"},
	} {
		t.Run(test.want, func(t *testing.T) {
			base, r := start.copy(), start.copy()
			test.before(base)
			test.after(r)
			report := r.planned(base, r.identities)
			require.True(t, report.Changes)
			require.Contains(t, report.Summary, "1 safeguard is lifted")
			for _, write := range []func(io.Writer) error{report.WriteBrief, report.WriteMarkdown} {
				require.Contains(t, text(t, write), test.want)
				require.NotContains(t, text(t, write), "nothing would change")
			}
			require.NotContains(t, text(t, base.planned(r, r.identities).WriteBrief), test.want, "the opposite change")
		})
	}
}

func TestPlan_WarnsOfAChangedRule(t *testing.T) {
	base := newRepository(t)
	base.write("policy.yaml", policyText)
	for _, test := range []struct {
		old, text string
		warnings  int
	}{
		{`expr: "true"`, `expr: "1 == 1"`, 1},
		{"scope: cluster", "scope: backup", 1},
		{"scope: cluster", `scope: cluster, when: "false"`, 1},
		{"'no'", "'never'", 0},
	} {
		r := base.copy()
		r.edit("policy.yaml", test.old, test.text)
		require.Len(t, r.planned(base, nil).Warnings, test.warnings, test.text)
	}
}

func TestPlan_WarnsOfWhoCanDecrypt(t *testing.T) {
	one := newRepository(t)
	one.seal("clusters/prod/private.age", "machine: {}")
	one.spec("  patches: {all: [{file: private.age}]}\n")
	one.write("recipients.txt", one.recipients[0].Text)
	bundle, err := one.bundle.Marshal()
	require.NoError(t, err)
	warned := func(base, r *repository) string { return fmt.Sprint(r.planned(base, nil).Clusters[0].Warnings) }

	two := one.copy()
	two.recipients = append(newRepository(t).recipients, one.recipients...)
	two.seal("clusters/prod/secrets.age", string(bundle))
	require.Contains(t, warned(one, two), "secrets.age can be decrypted by 1 new recipient that this change does not add")

	two.write("recipients.txt", two.recipients[0].Text+"\n"+two.recipients[1].Text)
	require.Contains(t, warned(one, two), "once 'ichor secrets rekey' has run", "one file is not rekeyed")

	two.seal("clusters/prod/private.age", "machine: {}")
	require.Equal(t, "[{TalosCluster prod 1 new recipient can decrypt the secrets}]", warned(one, two))
	require.Contains(t, warned(two, one), "1 recipient can no longer decrypt the secrets, but")
}

func TestPlan_EditsShowNoSecrets(t *testing.T) {
	base := newRepository(t)
	r := base.copy()
	r.spec(`  values: {site: hunter2-fifth, peers: [{name: hunter2-sixth}], password: hunter2-first, tokens: {ci: hunter2-second}, url: "https://ci:hunter2-third@example.com"}
  patches: {all: [{when: "false", inline: {machine: {env: {A: hunter2-fourth}}}}]}
`)
	report := r.planned(base, r.identities)
	for _, write := range []func(io.Writer) error{report.WriteText, report.WriteMarkdown, report.WriteJSON} {
		shown := text(t, write)
		require.Contains(t, shown, "spec.values.site is added")
		require.Contains(t, shown, "spec.values.tokens.ci is added")
		require.Contains(t, shown, "spec.values.password is added")
		require.NotContains(t, shown, "hunter2")
	}
}

func TestPlan_MovingAPatchToAFileChangesNothing(t *testing.T) {
	const patch = "{machine: {sysctls: {vm.swappiness: '1'}}}"
	base := newRepository(t)
	r := base.copy()
	base.spec("  patches: {all: [{inline: " + patch + "}]}\n")
	r.spec("  patches: {all: [{file: swap.yaml}]}\n")
	r.write("clusters/prod/swap.yaml", patch)
	report := r.planned(base, r.identities)
	require.False(t, report.Changes)
	require.Contains(t, text(t, report.WriteBrief), "spec.patches.all[0].file: swap.yaml")
}

func TestPlan_UnreadableDocumentIsNotRemoved(t *testing.T) {
	base := newRepository(t)
	base.write(backupFile, backupText)
	r := base.copy()
	r.write(backupFile, backupText+"  suspended: true\n")
	require.Empty(t, r.planned(base, nil).Clusters[0].Edits)
}
