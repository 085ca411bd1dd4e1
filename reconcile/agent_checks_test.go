package reconcile

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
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
	return strings.Join(revision.Refused.Findings, "\n")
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
	b.run(func(c *Config) { c.OpenNodes = func(*talos.Bundle) Nodes { return nodes } })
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
	state := b.until("prod", func(c ClusterReport) bool { return c.State.Revision.Problem != "" }).State
	require.Equal(t, "RevisionRewound", state.Ready.Reason)
	require.Equal(t, "f0rced", state.Revision.Refused.Commit)
	require.NotEqual(t, "f0rced", state.Revision.Observed, "this tells plans that the agent has a revision to work from")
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
