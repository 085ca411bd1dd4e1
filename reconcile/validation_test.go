package reconcile

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
)

const (
	prodFile     = "clusters/prod/cluster.yaml"
	typoPatch    = "  patches: {all: [{inline: {machine: {sysctl: {a: b}}}}]}\n"
	badFilePatch = "  patches: {all: [{inline: {machine: {files: [{op: create, path: /etc/motd, content: hi}]}}}]}\n"
)

func (b *bench) read(name string) string { return string(b.files[name].Data) }

// verdictOn pushes the files and returns the findings that refuse the commit for prod.
func (b *bench) verdictOn() string {
	b.t.Helper()
	commit := b.source.Push(b.files)
	revision := b.until("prod", func(c ClusterReport) bool { return c.State != nil && c.State.Revision.Observed == commit }).State.Revision
	require.Equal(b.t, revision.Refused == nil, revision.Applied == commit)
	if revision.Refused == nil {
		return ""
	}
	return display.Text(diag.Join(revision.Refused.Findings...))
}

func TestAgent_RefusesWhatValidateRefuses(t *testing.T) {
	b := newBench(t, "prod", "staging")
	b.write("clusters/prod/notes.txt", "")
	b.run(nil)
	require.Empty(t, b.verdictOn())
	for _, test := range []struct{ file, text, want string }{
		{prodFile, b.read(prodFile) + typoPatch, "error: config: "},
		{prodFile, b.read(prodFile) + badFilePatch, "error: machine-files: "},
		{"clusters/prod/secrets.age", b.read("clusters/staging/secrets.age"), "the secrets of another cluster"},
		{"clusters/prod/notes.txt", "accessKeyID: AKIAQ7R2M4X9T1B5C8D3\nsecretAccessKey: canarycanarycanary0123456789\n", "error: secret-in-clear: "},
	} {
		before := b.read(test.file)
		b.write(test.file, test.text)
		require.Contains(t, b.verdictOn(), test.want)
		b.until("staging", applied(b.cluster("prod").State.Revision.Observed))
		b.write(test.file, before)
		require.Empty(t, b.verdictOn())
	}
}

func TestAgent_RestartsWhileBundleIsRefused(t *testing.T) {
	b := newBench(t, "prod")
	_, err := New(b.config()).Once(t.Context())
	require.NoError(t, err)
	b.write("clusters/prod/secrets.age", b.key.EncryptBundle(fleettest.Bundle()))
	b.source.Push(b.files)
	report, err := New(b.config()).Once(t.Context())
	require.NoError(t, err)
	require.False(t, report.Clusters[0].Blocked, report.Clusters[0].Ready.Message)
	require.NotNil(t, report.Clusters[0].State.Revision.Refused)
}

func TestAgent_RefusesInvalidFirstRevision(t *testing.T) {
	b := newBench(t, "prod")
	valid := b.read(prodFile)
	b.write(prodFile, valid+typoPatch)
	b.source.Push(b.files)
	b.run(nil)
	require.Contains(t, b.verdictOn(), "error: config: ")
	b.write(prodFile, valid)
	require.Empty(t, b.verdictOn())
}

func TestAgent_ToleratesExistingConfigFindings(t *testing.T) {
	b := newBench(t, "prod")
	b.write(prodFile, b.read(prodFile)+badFilePatch)
	b.source.Push(b.files)
	b.run(nil)
	require.Empty(t, b.verdictOn(), "without a state")
	b.machine("prod", 0, "replacement", "controlplane", true)
	require.Empty(t, b.verdictOn(), "a commit that adds no new cause")
	b.write(prodFile, strings.Replace(b.read(prodFile), "content: hi}", "content: hi}, {op: create, path: /etc/issue, content: hi}", 1))
	require.Contains(t, b.verdictOn(), "/etc/issue")
}

// versionedNodes report a Talos version and nothing else.
type versionedNodes struct {
	silentNodes
	uuid    string
	version *atomic.Value
}

func (n versionedNodes) Observe(context.Context, talos.Target) talos.Observation {
	return talos.Observation{Mode: talos.ModeConfigured, UUID: n.uuid, TalosVersion: n.version.Load().(string)}
}

func TestAgent_ValidatesVersionsAgainstNodes(t *testing.T) {
	b := newBench(t, "prod")
	fleet, _ := schema.Load(b.files, []string{"."})
	nodes := versionedNodes{uuid: fleet.Machines[0].Spec.UUID, version: &atomic.Value{}}
	nodes.version.Store("v1.13.6")
	b.run(func(c *Config) { c.OpenNodes = func(*secretbundle.Bundle) gate.Nodes { return nodes } })
	require.Empty(t, b.verdictOn())
	original := b.read(prodFile)
	set := func(version string) string {
		b.write(prodFile, strings.NewReplacer("v1.13.6", version, "v1.36.2", "v1.34.1", "contract: v1.13", "contract: v1.11").Replace(original))
		return b.verdictOn()
	}
	require.Empty(t, set("v1.13.7"))
	require.Empty(t, set("v1.13.6"), "no node runs the bump")
	require.Empty(t, set("v1.11.5"), "a version below that of the nodes is accepted")
	require.Empty(t, set("v1.13.6"), "the node skips no minor")

	require.Empty(t, set("v1.11.5"))
	nodes.version.Store("v1.11.5")
	require.Contains(t, set("v1.13.6"), "in one step")
	nodes.version.Store("v1.12.4") // talosctl upgrade
	b.until("prod", func(c ClusterReport) bool { return c.State.Revision.Refused == nil })
}

func TestAgent_ReportsForcePush(t *testing.T) {
	b := newBench(t, "prod")
	b.run(nil)
	require.Empty(t, b.verdictOn())
	poll := func(err error) {
		b.source.fail(err)
	}
	poll(&gitsource.RewoundError{Branch: "main", Seen: "0ld", Tip: "f0rced"})
	state := b.until("prod", func(c ClusterReport) bool { return c.State.Revision.Problem != diag.None }).State
	require.Equal(t, "RevisionRewound", readout.Of(state.Ready).Reason)
	require.Equal(t, "f0rced", state.Revision.Refused.Commit)
	require.NotEqual(t, "f0rced", state.Revision.Observed, "this tells plans that the agent has a revision to work from")
	b.morePasses("prod") // The history is written after the report.
	writes := b.store.writes()
	b.morePasses("prod")
	require.Equal(t, writes, b.store.writes())

	poll(nil)
	require.Nil(t, b.until("prod", reason("OriginUnknown")).State.Revision.Refused)
}

func TestAgent_LogsFailuresAsWarnings(t *testing.T) {
	b := newBench(t, "prod")
	b.run(nil)
	require.Empty(t, b.verdictOn())
	require.Regexp(t, `level=WARN msg=machine .*reason=Unreachable`, b.log.String())
}

// nestedAliases is a small patch that expands to billions of values.
func nestedAliases() string {
	text := "machine:\n  kubelet:\n    extraConfig:\n      x0: &a0 [a,a,a,a,a,a,a,a,a]\n"
	for n := range 9 {
		text += fmt.Sprintf("      x%d: &a%[1]d [%s]\n", n+1, strings.Repeat(fmt.Sprintf("*a%d,", n), 9))
	}
	return text
}

func TestAgent_OversizedPatchStopsOnlyItsCluster(t *testing.T) {
	b := newBench(t, "prod", "staging")
	b.write(prodFile, b.read(prodFile)+"  patches: {all: [{file: big.patch}]}\n")
	b.write("clusters/prod/big.patch", "")
	b.run(nil)
	require.Empty(t, b.verdictOn())
	for text, want := range map[string]string{nestedAliases(): "big.patch:8:", b.key.Encrypt(nestedAliases()): "line 8 of the decrypted file"} {
		b.write("clusters/prod/big.patch", text)
		verdict := b.verdictOn()
		require.Contains(t, verdict, "the YAML expands to more than")
		require.Contains(t, verdict, want)
		b.until("staging", applied(b.cluster("prod").State.Revision.Observed))
	}
}

// withToken gives a bundle of the same cluster with another token for machines that join.
func withToken(t *testing.T, bundle *secretbundle.Bundle, token string) *secretbundle.Bundle {
	t.Helper()
	plain, err := bundle.Marshal()
	require.NoError(t, err)
	other, err := secretbundle.Load(regexp.MustCompile(`bootstraptoken: \S+`).ReplaceAll(plain, []byte("bootstraptoken: "+token)))
	require.NoError(t, err)
	return other
}

func TestASecretThatWasRenewedInTheBundleIsUsedWithoutARestart(t *testing.T) {
	b := newBench(t, "prod")
	const token = "abcdef.0123456789abcdef"
	var mu sync.Mutex
	var opened []*secretbundle.Bundle
	b.run(func(config *Config) {
		inner := config.OpenNodes
		config.OpenNodes = func(bundle *secretbundle.Bundle) gate.Nodes {
			mu.Lock()
			defer mu.Unlock()
			opened = append(opened, bundle)
			return inner(bundle)
		}
	})
	b.until("prod", applied(b.source.revisions()[0].Commit))
	mu.Lock()
	renewed := withToken(t, opened[0], token)
	mu.Unlock()
	require.True(t, renewed.Same(withToken(t, renewed, token)))
	b.write("clusters/prod/secrets.age", b.key.EncryptBundle(renewed))
	b.until("prod", applied(b.source.Push(b.files)))
	require.Eventually(t, func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(opened) == 2 && opened[1].Same(renewed)
	}, ample, 5*time.Millisecond)
}

func TestAPatchThatCouldNotBeOpenedIsReadOnceTheIdentityIsThere(t *testing.T) {
	key := fleettest.NewKey()
	right, recipients, wrong := key.Identities, key.Recipients, fleettest.NewKey().Identities
	bundle := fleettest.Bundle()
	patch, err := sealed.Seal(recipients, []byte("machine: {sysctls: {net.core.somaxconn: \"4096\"}}\n"))
	require.NoError(t, err)
	files := fstest.MapFS{"patch.age": {Data: patch}}
	write := func(name, text string) { files[name] = &fstest.MapFile{Data: []byte(text)} }
	write("cluster.yaml", benchCluster("prod", schema.ClusterID(bundle.ClusterID()), 1))
	write("cp-1.yaml", benchMachine("prod", "cp-1", "10.0.0.1", 1)+"  patches: [{file: patch.age}]\n")
	fleet, problems := schema.Load(files, []string{"."})
	require.Empty(t, problems)
	desired := forecast.ClusterOf(fleet, "prod", "c1")
	w := &machineObserver{scope: &scope{}, mark: "mark", secrets: &secretsBundle{inUse: bundle},
		revision: &selectedRevision{good: revisions.NewContents(&gitsource.Revision{}, fleet, nil)}}
	look := talos.Observation{Mode: talos.ModeMaintenance}

	w.renewComparer(desired, wrong)
	before := w.compare
	require.Contains(t, w.compare.View(desired.Machine("cp-1"), look).Problem, "patch.age")
	w.renewComparer(desired, wrong)
	require.Same(t, before, w.compare)
	w.renewComparer(desired, right)
	require.Empty(t, w.compare.View(desired.Machine("cp-1"), look).Problem)
}

func TestOpenBundle_DecryptsAgainWhenAnInputChanges(t *testing.T) {
	key, bundle := fleettest.NewKey(), fleettest.Bundle()
	identities := key.Identities
	w := newWorker(New(Config{Log: slog.New(slog.DiscardHandler), Scrubber: scrub.New(),
		Identities: func() (*sealed.Identities, error) { return identities, nil },
		OpenState:  func(string, *secretbundle.Bundle) (gate.StateStore, error) { return nil, nil },
	}), "prod")
	tree := fstest.MapFS{}
	// commit writes a file, where "" deletes it, and opens the bundle of the result.
	commit := func(name, text string) error {
		t.Helper()
		if tree[name] = (&fstest.MapFile{Data: []byte(text)}); text == "" {
			delete(tree, name)
		}
		fleet, problems := schema.Load(tree, []string{"."})
		require.Empty(t, problems)
		f := revisions.NewContents(&gitsource.Revision{}, fleet, nil)
		err := w.secrets.open(f)
		require.Equal(t, err == nil, w.secrets.opened == f)
		return err
	}
	cluster, encrypted := fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.1", 1), key.EncryptBundle(bundle)
	require.Error(t, commit("cluster.yaml", cluster))
	require.NoError(t, commit("secrets.age", encrypted))

	// Without its keys, the same Identities value can succeed only if nothing is decrypted.
	*identities = sealed.Identities{}
	require.NoError(t, commit("README.md", "unrelated"))
	identities = fleettest.NewKey().Identities
	require.ErrorIs(t, commit("README.md", "other identities"), sealed.ErrOtherRecipients)
	identities, err := sealed.ParseIdentities("identity", []byte(key.String()))
	require.NoError(t, err)
	require.NoError(t, commit("README.md", "the first key again"))

	require.ErrorContains(t, commit("cluster.yaml", fleettest.Cluster("prod", "1f3a9c0d2b4e6f78", "10.0.0.1", 1)), "spec.id is")
	require.NoError(t, commit("cluster.yaml", cluster))

	require.Error(t, commit("secrets.age", key.Encrypt("not a bundle")))
	require.Error(t, commit("secrets.age", ""))
	require.NoError(t, commit("secrets.age", encrypted))

	next, err := bundle.GenerateNext(secretbundle.AuthorityTalos, time.Now())
	require.NoError(t, err)
	require.NoError(t, commit("secrets.next.age", key.EncryptBundle(next)))
	require.Equal(t, secretbundle.AuthorityTalos, w.secrets.declared.Rotation().Authority)
	require.NoError(t, commit("secrets.next.age", "damaged"))
	require.Error(t, w.secrets.nextErr)
	require.NoError(t, commit("secrets.next.age", ""))
	require.NoError(t, w.secrets.nextErr)
	require.Zero(t, w.secrets.declared.Rotation())
}
