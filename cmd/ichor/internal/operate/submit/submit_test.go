package submit

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	testclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/validate"
)

const fleet = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata: {name: prod}
spec:
  id: 1f3a9c0d2b4e6f78
  endpoint: https://prod.example.com:6443
  talosVersion: v1.13.6
  kubernetesVersion: v1.36.2
  controlPlane: {count: 1, schedulable: true}
  secrets: {file: secrets.age}
  install: {image: factory.talos.dev/installer/abc, disk: /dev/sda}
---
apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata: {name: cp-1}
spec: {clusterRef: {name: prod}, role: controlplane, endpoint: cp-1.example.com, uuid: 4c4c4544-0039-3510-8052-b4c04f4e0001, approved: true}
---
apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata: {name: w-1}
spec: {clusterRef: {name: prod}, role: worker, endpoint: w-1.example.com, uuid: 4c4c4544-0039-3510-8052-b4c04f4e0002, approved: true}
---
apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec: {clusterRef: {name: prod}, destination: {s3: {endpoint: "https://s3.example.com", bucket: etcd, prefix: prod}}}
`

var (
	rules  = sync.OnceValues(validate.New)
	signed = Signature{Document: []byte("signature")}
)

// fixture is a fleet repository with a checkout and an empty state backend.
type fixture struct {
	server   *gittest.Repository
	store    objectstore.Store
	options  WorkspaceOptions
	stateDir string
	warnings []string
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	f := &fixture{server: gittest.New(t), stateDir: t.TempDir()}
	f.options = WorkspaceOptions{Repo: t.TempDir(), Push: true, Clock: clock.RealClock{}}
	f.server.Commit(gittest.Files{"fleet.yaml": fleet, "secrets.age": "unreadable"})
	out, err := exec.Command("git", "clone", "-c", "user.name=test", "-c", "user.email=test@example.com", f.server.Dir, f.options.Repo).CombinedOutput()
	require.NoError(t, err, "%s", out)
	f.store, err = objectstore.OpenFolder(f.stateDir, objectstore.FolderOptions{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = f.store.Close() })
	return f
}

func (f *fixture) sources(t *testing.T) Sources {
	t.Helper()
	workspace, err := OpenWorkspace(t.Context(), f.options)
	require.NoError(t, err)
	t.Cleanup(workspace.Close)
	return Sources{
		Workspace: workspace, Rules: rules, Scrubber: scrub.New(),
		Clock: testclock.NewFakeClock(time.Date(2026, 11, 30, 10, 0, 0, 0, time.UTC)),
		State: func(context.Context) (objectstore.Store, error) { return f.store, nil },
		Warn:  func(message string) { f.warnings = append(f.warnings, message) },
	}
}

func (f *fixture) prepare(t *testing.T, request Request) *Proposal {
	t.Helper()
	proposal, err := Prepare(t.Context(), f.sources(t), request)
	require.NoError(t, err)
	return proposal
}

func nodeRequest(action, machine string) Request {
	return Request{Request: runop.Request{Kind: schema.OperationNode, Action: action, Target: machine, Life: time.Hour}}
}

func requireFailure(t *testing.T, err error, refused bool) {
	t.Helper()
	var failed *failure.Error
	require.ErrorAs(t, err, &failed)
	require.Equal(t, refused, failed.Refused, err)
}

func TestSubmit_Destinations(t *testing.T) {
	for name, destination := range map[string]Destination{"git": Git, "inbox": Inbox, "checkout": Checkout} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			before := f.server.Tip("main")
			request := nodeRequest(schema.ActionReboot, "w-1")
			request.Destination = destination
			first := f.prepare(t, request)
			request.Reason = "concurrent"
			second := f.prepare(t, request)
			require.Equal(t, first.Draft.Path, second.Draft.Path, "Prepare must not write")

			receipt, err := Submit(t.Context(), first, signed)
			require.NoError(t, err)
			_, err = Submit(t.Context(), second, Signature{Document: []byte("other")})
			requireFailure(t, err, destination != Checkout)

			for name, want := range map[string][]byte{receipt.Path: first.Draft.Data, receipt.Path + operation.SignatureSuffix: signed.Document} {
				var got []byte
				switch destination {
				case Git:
					got, err = fs.ReadFile(f.sources(t).Workspace.revision.Tree, name)
				case Inbox:
					got, err = os.ReadFile(filepath.Join(f.stateDir, name))
				case Checkout:
					got, err = os.ReadFile(name)
				}
				require.NoError(t, err)
				require.Equal(t, want, got)
			}
			require.Equal(t, destination == Git, f.server.Tip("main") != before)
			require.NotEqual(t, first.Draft.Path, f.prepare(t, request).Draft.Path)
		})
	}
}

func TestSubmit_OtherBranch(t *testing.T) {
	f := newFixture(t)
	before := f.server.Tip("main")
	request := nodeRequest(schema.ActionReboot, "w-1")
	request.Branch = "review"
	receipt, err := Submit(t.Context(), f.prepare(t, request), signed)
	require.NoError(t, err)
	require.Equal(t, f.server.Tip("review"), receipt.Commit)
	require.Equal(t, before, f.server.Tip("main"))
}

func TestSubmit_RefusesBlockedOrUnsigned(t *testing.T) {
	f := newFixture(t)
	before := f.server.Tip("main")
	_, err := Submit(t.Context(), f.prepare(t, nodeRequest(schema.ActionRemove, "cp-1")), signed)
	requireFailure(t, err, true)
	_, err = Submit(t.Context(), f.prepare(t, nodeRequest(schema.ActionReboot, "w-1")), Signature{})
	require.ErrorContains(t, err, "not signed")
	require.Equal(t, before, f.server.Tip("main"))
}

func TestOpenWorkspace_UnreachableServer(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, os.RemoveAll(f.server.Dir))
	_, err := OpenWorkspace(t.Context(), f.options)
	requireFailure(t, err, false)

	f.options.Push = false
	proposal := f.prepare(t, nodeRequest(schema.ActionReboot, "w-1"))
	require.Len(t, proposal.workspace.Warnings, 1)
	require.Contains(t, proposal.workspace.Warnings[0], "may be out of date")
	_, err = Submit(t.Context(), proposal, signed)
	require.ErrorContains(t, err, "cannot push")
}

func TestPrepare_Remove(t *testing.T) {
	f := newFixture(t)
	require.Equal(t, "w-1", f.prepare(t, nodeRequest(schema.ActionRemove, "w-1")).Plan.Confirm)
	require.Contains(t, f.warnings, "cluster prod has no state yet")
}

func TestPrepare_DefaultLife(t *testing.T) {
	f := newFixture(t)
	restore := runop.Request{Kind: schema.OperationEtcdRestore}
	restore.Restore.Snapshot = schema.SnapshotRef{Name: "etcd-20261129T100000Z.snapshot.age", SHA256: strings.Repeat("ab", 32)}
	signedAhead := restore
	signedAhead.Life = 5 * time.Hour
	for name, test := range map[string]struct {
		request Request
		want    time.Duration
	}{
		"a restore":             {Request{Request: restore}, time.Hour},
		"to the watched branch": {Request{Request: restore, Branch: "main"}, time.Hour},
		"to a review branch":    {Request{Request: restore, Branch: "review"}, 24 * time.Hour},
		"merged by hand":        {Request{Request: restore, MergedByHand: true}, 24 * time.Hour},
		"with --expires":        {Request{Request: signedAhead}, 5 * time.Hour},
		"a reboot":              {Request{Request: runop.Request{Kind: schema.OperationNode, Action: schema.ActionReboot, Target: "w-1"}}, 24 * time.Hour},
	} {
		spec := f.prepare(t, test.request).Draft.Operation.Spec
		require.Equal(t, test.want, spec.ExpiresAt.Sub(spec.CreatedAt), name)
	}
}

func TestPrepare_RestoreWithoutSecrets(t *testing.T) {
	f := newFixture(t)
	request := Request{Request: runop.Request{Kind: schema.OperationEtcdRestore, Life: time.Hour}}
	_, err := Prepare(t.Context(), f.sources(t), request)
	require.ErrorContains(t, err, "without the cluster's secrets")

	request.Restore.Snapshot = schema.SnapshotRef{Name: "etcd-20261129T100000Z.snapshot.age", SHA256: strings.Repeat("ab", 32)}
	for _, test := range []struct {
		given, want      string
		propose, confirm bool
	}{
		{},
		{propose: true, want: "accepted", confirm: true},
		{propose: true, given: "accepted", want: "accepted"},
	} {
		request.ProposeLocalDataLoss, request.Restore.LocalDataLoss = test.propose, test.given
		proposal := f.prepare(t, request)
		require.Equal(t, "prod", proposal.Plan.Confirm)
		require.Equal(t, test.confirm, proposal.ConfirmLocalDataLoss)
		require.Equal(t, test.want, proposal.Draft.Operation.Spec.EtcdRestore.LocalDataLoss)
	}
}
