package e2e

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/apid"
)

// timeScale is how many times faster than Talos the machines wait.
const timeScale = 40

const (
	bucketName = "fleet"
	clusterDir = "clusters/prod"
	accessKey  = "e2e"
)

// world is all that surrounds an agent: machines, a bucket, a Git server, and a fleet repository with its secrets.
type world struct {
	// t is the running test, whole the one that the world was made for: what runs is ended with that.
	t, whole *testing.T
	dir      string
	farm     *talossim.Farm
	// program is the ichor binary under test.
	program string
	// first is the address of the first machine.
	first string

	repo  *gittest.Repository
	git   *gittest.Server
	token string

	bucket   *s3gateway.Child
	s3Secret string
	// folder, when it isn't empty, is a state in a folder instead of the bucket.
	folder string

	identity fleettest.Key
	bundle   *secretbundle.Bundle
	plain    []byte
	files    gittest.Files
	// patch is the value in the sealed patch.
	patch string
	// printed is everything that ichor printed, as a child that ended or an agent.
	printed *transcript
}

// newWorld starts machines from an address on, in maintenance mode, and pushes a fleet repository that names them.
func newWorld(t *testing.T, first string, controlPlanes, workers int) *world {
	t.Helper()
	return newWorldOn(t, "", first, controlPlanes, workers)
}

// newWorldOn is newWorld with machines that boot the given Talos version.
func newWorldOn(t *testing.T, talosVersion, first string, controlPlanes, workers int) *world {
	t.Helper()
	return newWorldOf(t, talossim.Options{First: first, ControlPlanes: controlPlanes, Workers: workers, TalosVersion: talosVersion})
}

// newWorldOf is newWorld with any simulated machines.
func newWorldOf(t *testing.T, machines talossim.Options) *world {
	t.Helper()
	w := newMachines(t, machines)
	w.startBucket()
	w.repo = gittest.New(t)
	w.git = gittest.HTTP(t, w.repo, gittest.HTTPOptions{Authorization: gittest.Basic("x-access-token", w.token)})
	w.writeFile("token", w.token+"\n")
	w.writeFile("s3.yaml", fmt.Sprintf("accessKeyID: %s\nsecretAccessKey: %s\n", accessKey, w.s3Secret))
	w.makeFleet(machines.ControlPlanes)
	return w
}

// newMachines returns a world that has only machines in maintenance mode.
func newMachines(t *testing.T, options talossim.Options) *world {
	t.Helper()
	tier.Integration(t)
	w := &world{t: t, whole: t, program: program, dir: t.TempDir(), first: options.First, token: "git-" + objectstore.NewNonce(), s3Secret: "s3-" + objectstore.NewNonce(),
		patch: "patch-" + objectstore.NewNonce(), files: gittest.Files{}, printed: &transcript{}}
	require.NoError(t, os.MkdirAll(w.path("tmp"), 0o700))
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	options.Dir = w.path("nodes")
	options.TimeScale = cmp.Or(options.TimeScale, timeScale)
	options.LooseMembership = true
	var err error
	w.farm, err = talossim.Start(ctx, options)
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.farm.Close() })
	for _, node := range w.farm.Nodes() {
		awaitMaintenance(t, node)
	}
	return w
}

// awaitMaintenance waits until a new machine serves its API, because 'ichor init' does not wait for a boot.
func awaitMaintenance(t *testing.T, node *talossim.Node) {
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}}} //nolint:gosec // Maintenance mode has no CA.
	await(t, "the boot of "+node.Name(), func(ctx context.Context) error {
		conn, err := dialer.DialContext(ctx, "tcp", node.Endpoint())
		if err != nil {
			return err
		}
		_ = conn.Close()
		return nil
	})
}

// startBucket starts the S3 server, or brings it back at the same address over the same folder.
func (w *world) startBucket() {
	w.t.Helper()
	var child *s3gateway.Child
	var err error
	if w.bucket != nil {
		child, err = w.bucket.Restart(context.Background())
	} else {
		child, err = s3gateway.StartChild(context.Background(), s3gateway.Options{Dir: filepath.Join(w.dir, "s3"), Access: accessKey, Secret: w.s3Secret,
			Buckets: []string{bucketName}})
	}
	require.NoError(w.t, err)
	w.bucket = child
	w.whole.Cleanup(child.Stop)
}

func (w *world) path(parts ...string) string {
	return filepath.Join(append([]string{w.dir}, parts...)...)
}

// writeFile puts a file beside the agent: a token, a key.
func (w *world) writeFile(name, text string) {
	w.t.Helper()
	next := w.path(name + ".next")
	require.NoError(w.t, os.WriteFile(next, []byte(text), 0o600))
	require.NoError(w.t, os.Rename(next, w.path(name)))
}

// makeFleet writes the cluster prod with all machines of the farm, its secrets sealed, and pushes it.
func (w *world) makeFleet(count int) {
	w.t.Helper()
	var err error
	w.identity = fleettest.NewKey()
	w.writeFile("age.key", w.identity.String()+"\n")
	w.bundle = fleettest.Bundle()
	w.plain, err = w.bundle.Marshal()
	require.NoError(w.t, err)
	w.files[clusterDir+"/secrets.age"] = w.seal(w.plain)
	w.files[clusterDir+"/patches/secret.age"] = w.seal([]byte("machine:\n  env:\n    PROXY_PASSWORD: " + w.patch + "\n"))
	w.files[clusterDir+"/cluster.yaml"] = fleettest.Cluster("prod", fleettest.ID(w.bundle), w.farm.Nodes()[0].Address(), count) +
		"  patches: {all: [{file: patches/sysctls.yaml}, {file: patches/secret.age}]}\n"
	w.setting("65530")
	for n, node := range w.farm.Nodes() {
		w.files[machineFile(node.Name())] = fleettest.Machine("prod", node.Name(), node.Address(), node.UUID(), fleettest.Approved(n))
	}
	w.push()
}

func (w *world) seal(plain []byte) string { return w.identity.Encrypt(string(plain)) }

// push commits all files as they are now.
func (w *world) push() string { return w.repo.Commit(w.files) }

// setting changes a harmless setting of all machines; push makes it known.
func (w *world) setting(value string) {
	w.files[clusterDir+"/patches/sysctls.yaml"] = "machine:\n  sysctls:\n    vm.max_map_count: \"" + value + "\"\n"
}

// change replaces a text in a file of the fleet.
func (w *world) change(file, old, replacement string) {
	w.t.Helper()
	text, _ := w.files[file].(string)
	require.Equal(w.t, 1, strings.Count(text, old), "%s in %s", old, file)
	w.files[file] = strings.Replace(text, old, replacement, 1)
}

func machineFile(name string) string { return clusterDir + "/machines/" + name + ".yaml" }

// stateArguments are the flags that say where the state is.
func (w *world) stateArguments() []string {
	if w.folder != "" {
		return []string{"--state", "file://" + w.folder}
	}
	return []string{"--state", "s3://" + bucketName + "/state", "--state-endpoint", w.bucket.Endpoint, "--state-region", s3gateway.Region,
		"--state-credentials", w.path("s3.yaml")}
}

// agentArguments are the flags of an agent that has a name of its own, and with it a cache of its own.
func (w *world) agentArguments(name string) []string {
	address, err := netip.ParseAddr(w.first)
	require.NoError(w.t, err)
	network, err := address.Prefix(24)
	require.NoError(w.t, err)
	args := []string{"agent", "--repo", w.git.URL, "--git-token-file", w.path("token"), "--age-identity", w.path("age.key"),
		"--cache", w.path("cache", name), "--interval", "1s", "--trust-maintenance-network", network.String(),
		"--time-scale", fmt.Sprint(timeScale), "--log-format", "json", "--listen", "none"}
	return append(args, w.stateArguments()...)
}

// store opens the state's store past the agent.
func (w *world) store() objectstore.Store {
	w.t.Helper()
	var store objectstore.Store
	var err error
	if w.folder != "" {
		store, err = objectstore.OpenFolder(w.folder, objectstore.FolderOptions{})
	} else {
		store, err = objectstore.OpenS3(context.Background(), objectstore.S3Config{Endpoint: w.bucket.Endpoint, Region: s3gateway.Region,
			Bucket: bucketName, Prefix: "state", Credentials: &objectstore.S3Credentials{AccessKeyID: accessKey, SecretAccessKey: w.s3Secret}})
	}
	require.NoError(w.t, err)
	w.whole.Cleanup(func() { _ = store.Close() })
	return store
}

// state reads a cluster's state past the agent.
func (w *world) state(ctx context.Context, store objectstore.Store, cluster string) (*clusterstate.State, error) {
	handle, err := statefile.OpenCluster(store, statefile.Options{Name: cluster})
	if err != nil {
		return nil, err
	}
	return handle.Load(ctx)
}

// awaitState waits until the state satisfies a condition, and returns it.
func (w *world) awaitState(what string, condition func(*clusterstate.State) error) *clusterstate.State {
	w.t.Helper()
	store := w.store()
	var last *clusterstate.State
	await(w.t, what, func(ctx context.Context) error {
		state, err := w.state(ctx, store, "prod")
		if err != nil {
			return err
		}
		last = state
		return condition(state)
	})
	return last
}

// ready is nil when a cluster is Ready.
func ready(s *clusterstate.State) error {
	if readout.Of(s.Ready).Status {
		return nil
	}
	return fmt.Errorf("%s: %s", readout.Of(s.Ready).Reason, statetest.Message(s.Ready))
}

// readyAt gives a condition that is nil when a cluster is Ready at a commit.
func readyAt(commit string) func(*clusterstate.State) error {
	return func(s *clusterstate.State) error {
		if s.Revision.Applied != commit {
			return fmt.Errorf("commit %.12s is applied and not %.12s", s.Revision.Applied, commit)
		}
		return ready(s)
	}
}

// accepted counts the calls of a method that the machines took, by machine.
func (w *world) accepted(method string) map[string]int {
	counts := map[string]int{}
	for _, node := range w.farm.Nodes() {
		if n := len(node.Accepted(method)); n > 0 {
			counts[node.Name()] = n
		}
	}
	return counts
}

// acceptedCalls are all mutating calls that a machine took.
func acceptedCalls(node *talossim.Node) []apid.Entry {
	var list []apid.Entry
	for _, entry := range node.Journal() {
		if entry.Accepted {
			list = append(list, entry)
		}
	}
	return list
}

// patience only ends a test that hangs: how long things take depends on what else the host does.
const patience = 10 * time.Minute

// await asks until the answer is nil.
func await(t *testing.T, what string, ask func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	ticker := time.NewTicker(250 * time.Millisecond)
	defer ticker.Stop()
	for {
		last := ask(ctx)
		if last == nil {
			return
		}
		select {
		case <-ctx.Done():
			require.NoError(t, last, "%s was not seen within %s", what, patience)
		case <-ticker.C:
		}
	}
}
