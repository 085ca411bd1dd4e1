package operator

import (
	"context"
	"crypto/ed25519"
	"errors"
	"html"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
	testclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/validate"
)

const (
	newUUID        = "4c4c4544-0039-3510-8052-b4c04f4e0009"
	newFingerprint = "q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQq83vEjRWeJA="
)

var rules = sync.OnceValues(validate.New)

// countingKey counts the signatures that it makes.
type countingKey struct {
	ssh.Signer
	uses atomic.Int32
}

func (k *countingKey) Sign(random io.Reader, data []byte) (*ssh.Signature, error) {
	k.uses.Add(1)
	return k.Signer.Sign(random, data)
}

// flakyStore fails reads while down is set.
type flakyStore struct {
	objectstore.Store
	down  atomic.Bool
	reads atomic.Int32
}

func (s *flakyStore) Get(ctx context.Context, key, etag string) (*objectstore.Object, error) {
	if s.reads.Add(1); s.down.Load() {
		return nil, errors.New("connection refused")
	}
	return s.Store.Get(ctx, key, etag)
}

// fixture is a signed-in server for a cluster of cp-1, w-1 and the unapproved w-9.
type fixture struct {
	t      *testing.T
	server *Server
	repo   *gittest.Repository
	files  gittest.Files
	store  *flakyStore
	state  *statefile.Cluster
	clock  *testclock.FakeClock
	key    *countingKey
	// namespaces are what the key may sign, and seen is what a machine in maintenance mode reports.
	namespaces string
	seen       talos.Observation
	links      []string
	cookie     *http.Cookie
	requestKey string
}

func newFixture(t *testing.T, change func(*Config)) *fixture {
	t.Helper()
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	f := &fixture{
		t: t, repo: gittest.New(t), clock: testclock.NewFakeClock(time.Date(2026, 11, 30, 10, 0, 0, 0, time.UTC)), namespaces: "ichor-*@prod",
		seen: talos.Observation{Mode: talos.ModeMaintenance, UUID: newUUID, Fingerprint: newFingerprint, Disks: []talos.Disk{{Path: "/dev/sda", Size: 1 << 40}}},
		files: gittest.Files{
			"secrets.age": "unreadable", "cluster.yaml": fleettest.Cluster("prod", "1f3a9c0d2b4e6f78", "10.0.0.10", 1),
			"cp-1.yaml": fleettest.Machine("prod", "cp-1", "10.0.0.11", "4c4c4544-0039-3510-8052-b4c04f4e0001", fleettest.Approved(1)),
			"w-1.yaml":  fleettest.Machine("prod", "w-1", "10.0.0.21", "4c4c4544-0039-3510-8052-b4c04f4e0002", fleettest.Approved(2)),
			"w-9.yaml":  fleettest.Machine("prod", "w-9", "10.0.0.29", newUUID, time.Time{}) + "  maintenanceEndpoint: 10.0.0.199\n",
		},
	}
	f.repo.Commit(f.files)
	checkout := t.TempDir()
	f.repo.Git("clone", "--quiet", "-c", "user.name=test", "-c", "user.email=test@example.com", f.repo.Dir, checkout)
	f.createState()
	_, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	key, err := ssh.NewSignerFromKey(private)
	require.NoError(t, err)
	f.key = &countingKey{Signer: key}
	config := Config{
		Address: "127.0.0.1:0", Announce: func(url string) { f.links = append(f.links, url) }, Store: f.store,
		Workspace: submit.WorkspaceOptions{Repo: checkout, Clock: f.clock}, Key: f.key, AllowedSigners: f.allowedSigners, Approver: "test@example.com",
		Observe: func(_ context.Context, address string) talos.Observation {
			return map[string]talos.Observation{"10.0.0.199": f.seen}[address]
		},
		Rules: rules, Scrubber: scrub.New(), Clock: f.clock, Log: slog.New(slog.DiscardHandler),
	}
	if change != nil {
		change(&config)
	}
	f.start(config)
	return f
}

// start starts a server, which knows nothing of an earlier one, and signs in.
func (f *fixture) start(config Config) {
	t := f.t
	var err error
	f.links = nil
	f.server, err = Listen(config)
	require.NoError(t, err)
	t.Cleanup(func() { _ = f.server.listener.Close() })
	f.server.sessions.start()
	login := f.do(httptest.NewRequest(http.MethodGet, f.links[0], nil))
	require.Equal(t, http.StatusSeeOther, login.Code)
	f.cookie, f.requestKey = login.Result().Cookies()[0], strings.TrimPrefix(login.Header().Get("Location"), "/#key=")
}

func (f *fixture) createState() {
	folder, err := objectstore.OpenFolder(f.t.TempDir(), objectstore.FolderOptions{})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = folder.Close() })
	f.store = &flakyStore{Store: folder}
	sealer, err := statefile.NewSealer("cluster id", "an encryption secret of the bundle", "")
	require.NoError(f.t, err)
	f.state, err = statefile.OpenCluster(folder, statefile.Options{Name: "prod", Sealer: sealer, WriterID: "agent", Clock: f.clock})
	require.NoError(f.t, err)
	ready := clusterstate.Condition{Status: true, Reason: "Ready"}
	require.NoError(f.t, f.state.Create(f.t.Context(), &clusterstate.State{
		SchemaVersion: clusterstate.SchemaVersion, Cluster: clusterstate.ClusterIdentity{Name: "prod", ID: "1f3a9c0d2b4e6f78"}, Ready: clusterstate.NewReadiness(ready), OperationsFrom: f.repo.Tip("main"),
		Machines: map[string]*clusterstate.MachineState{
			"cp-1": {Role: "controlplane", Managed: true, MemberID: "1f", Ready: clusterstate.NewReadiness(ready)}, "w-1": {Role: "worker", Managed: true, Ready: clusterstate.NewReadiness(ready)},
		},
	}))
	lease, err := statefile.NewLease(folder, statefile.LeaseOptions{Holder: "agent", Clocks: leaseClocks{f.clock}})
	require.NoError(f.t, err)
	lease.PublishProgress(func() statefile.ShardProgress {
		return statefile.ShardProgress{Clusters: map[string]statefile.Progress{"prod": {Current: true}}}
	})
	_, err = lease.Tick(f.t.Context())
	require.NoError(f.t, err)
}

type leaseClocks struct{ clock *testclock.FakeClock }

func (c leaseClocks) Now() statefile.Instant { return statefile.Instant{Wall: c.clock.Now()} }

func (f *fixture) changeState(change func(*clusterstate.State)) {
	require.NoError(f.t, f.state.Swap(f.t.Context(), func(s *clusterstate.State) error { change(s); return nil }))
}

func (f *fixture) allowedSigners() (*operation.AllowedSigners, error) {
	return operation.ParseAllowedSigners("signers", []byte(`test@example.com namespaces="`+f.namespaces+`" `+string(ssh.MarshalAuthorizedKey(f.key.PublicKey()))))
}

func (f *fixture) do(r *http.Request) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	f.server.handler().ServeHTTP(response, r)
	return response
}

// request returns a request as the signed-in browser sends it.
func (f *fixture) request(method, path, form string) *http.Request {
	r := httptest.NewRequest(method, f.server.sessions.base+path, strings.NewReader(form))
	r.AddCookie(f.cookie)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Origin", f.server.sessions.base)
	r.Header.Set(keyHeader, f.requestKey)
	return r
}

func (f *fixture) expect(r *http.Request, code int) string {
	f.t.Helper()
	response := f.do(r)
	require.Equal(f.t, code, response.Code, response.Body.String())
	return html.UnescapeString(response.Body.String())
}

func (f *fixture) get(path string) string {
	f.t.Helper()
	return f.expect(f.request(http.MethodGet, path, ""), http.StatusOK)
}

func (f *fixture) post(path, form string, code int) string {
	f.t.Helper()
	return f.expect(f.request(http.MethodPost, path, form), code)
}

// reviewed is the review part of a dialog.
type reviewed struct{ html, submitURL, file string }

func (f *fixture) review(action, target string) reviewed {
	f.t.Helper()
	body := f.post("/clusters/prod/actions/"+action, url.Values{"target": {target}}.Encode(), http.StatusOK)
	return reviewed{body, match(`data-submit="(.*?)"`, body), match(`(?s)<pre>(.*?)</pre>`, body)}
}

func match(pattern, text string) string {
	if found := regexp.MustCompile(pattern).FindStringSubmatch(text); found != nil {
		return found[1]
	}
	return ""
}

// commits returns the number of commits on main.
func (f *fixture) commits() string {
	return strings.TrimSpace(f.repo.Git("rev-list", "--count", "main"))
}

func (f *fixture) requireNothingSigned() {
	f.t.Helper()
	require.Zero(f.t, f.key.uses.Load())
	require.NotContains(f.t, f.repo.Git("ls-tree", "main"), "operations")
}
