package main

import (
	"bytes"
	"crypto/ed25519"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
)

const (
	day      = 24 * time.Hour
	fleetAge = 3 * 365 * day
	// fleetPath is the saved path: the directory of the repository that holds the fleet.
	fleetPath = "infra"
)

// shape is the size of a generated fleet, and what it has gathered over the years.
type shape struct {
	name               string
	clusters, machines int
	// These are in the repository.
	otherFiles, commits, operations int
	// missed is the number of further commits to the first cluster's patch, which no agent has seen.
	missed int
	// inbox is the number of old operations in the first cluster's inbox.
	inbox int
	// These have a count for each of the first clusters. The last count is also that of the others.
	events, snapshots []int
}

func newShape(name string, clusters, machines int) shape {
	return shape{name: name, clusters: clusters, machines: machines, events: []int{10}, snapshots: []int{1}}
}

func oldShape(name string, clusters int, events ...int) shape {
	return shape{name: name, clusters: clusters, machines: 10, otherFiles: 10_000, commits: 20_000, operations: 3_000,
		inbox: 500, events: events, snapshots: []int{1_095, 35}}
}

var (
	// Hourly backups write 52,000 audit events in three years. Only `audit verify` reads them, so most logs are short.
	oldFleet = oldShape("old", 30, 52_000, 5_200, 100)
	newFleet = newShape("new", 1, 10)
	// oldThree differs from oldFleet in the number of its clusters.
	oldThree = oldShape("three", 3, 100)
)

// fleet is a generated repository with its remote, its states and backups, and a user's settings.
// Its machines have loopback addresses at which nothing listens.
type fleet struct {
	shape
	dir     string
	store   *farStore
	now     time.Time
	key     fleettest.Key
	signer  ssh.Signer
	bundles []*secretbundle.Bundle
	// states are those that were stored, by cluster.
	states []*clusterstate.State
	// operation is the name of one that the program has signed.
	operation string
}

// generateFleet writes a fleet to a new directory below dir.
func generateFleet(b *testing.B, dir string, store *farStore, s shape) *fleet {
	f := &fleet{shape: s, dir: filepath.Join(dir, s.name), store: store, now: time.Now().UTC().Truncate(time.Second), key: fleettest.NewKey()}
	for range s.clusters {
		f.bundles = append(f.bundles, fleettest.Bundle())
	}
	f.writeSettings(b)
	f.git(b, nil, "init", "-q", "--bare", "-b", "main", f.origin())
	f.git(b, f.history(b), "-C", f.origin(), "fast-import", "--quiet")
	f.git(b, nil, "clone", "-q", f.origin(), f.checkout())
	f.writeStore(b)
	return f
}

func (f *fleet) origin() string   { return filepath.Join(f.dir, "origin.git") }
func (f *fleet) checkout() string { return filepath.Join(f.dir, "checkout") }

// environment is that of the fleet's user.
func (f *fleet) environment() []string {
	return []string{
		"ICHOR_CONFIG=" + f.dir + "/config.yaml", "XDG_CACHE_HOME=" + f.dir + "/cache", "XDG_STATE_HOME=" + f.dir + "/state",
		"GIT_CONFIG_GLOBAL=" + f.dir + "/gitconfig",
	}
}

func (f *fleet) writeSettings(b *testing.B) {
	_, private, err := ed25519.GenerateKey(nil)
	require.NoError(b, err)
	f.signer, err = ssh.NewSignerFromKey(private)
	require.NoError(b, err)
	block, err := ssh.MarshalPrivateKey(private, "")
	require.NoError(b, err)
	for name, text := range map[string]string{
		"age.key":         f.key.String(),
		"ssh.key":         string(pem.EncodeToMemory(block)),
		"allowed_signers": `alice@example.com namespaces="ichor-operation@*" ` + string(ssh.MarshalAuthorizedKey(f.signer.PublicKey())),
		"s3.yaml":         s3Credentials,
		"gitconfig":       "[user]\nname = Alice\nemail = alice@example.com\n[gc]\nauto = 0\n",
		"config.yaml":     fmt.Sprintf(settings, f.dir, f.name, f.store.url, fleetPath),
	} {
		writeFile(b, filepath.Join(f.dir, name), []byte(text))
	}
}

const settings = `age-identity: %[1]s/age.key
key: %[1]s/ssh.key
allowed-signers: %[1]s/allowed_signers
state: s3://state/%[2]s
state-endpoint: %[3]s
state-credentials: %[1]s/s3.yaml
path: %[4]s
`

func writeFile(b *testing.B, name string, data []byte) {
	require.NoError(b, os.MkdirAll(filepath.Dir(name), 0o700))
	require.NoError(b, os.WriteFile(name, data, 0o600))
}

func (f *fleet) git(b *testing.B, input []byte, arguments ...string) string {
	command := exec.Command("git", arguments...)
	command.Env, command.Stdin = append(os.Environ(), f.environment()...), bytes.NewReader(input)
	out, err := command.CombinedOutput()
	require.NoError(b, err, "%s: %s", command, out)
	return strings.TrimSpace(string(out))
}

// importStream is the input of `git fast-import`.
type importStream struct{ bytes.Buffer }

func (s *importStream) commit(at time.Time, subject string) {
	fmt.Fprintf(s, "commit refs/heads/main\ncommitter Alice <alice@example.com> %d +0000\ndata %d\n%s\n", at.Unix(), len(subject), subject)
}

// file adds a file to the last commit.
func (s *importStream) file(name, text string) {
	fmt.Fprintf(s, "M 644 inline %s\ndata %d\n%s\n", name, len(text), text)
}

// moment returns the nth of count times that are spread evenly over the fleet's life.
func (f *fleet) moment(n, count int) time.Time {
	return f.now.Add(-2*day - fleetAge/time.Duration(count)*time.Duration(count-1-n)).Truncate(time.Second)
}

// history returns the first commit, and later ones that each add an operation or change a patch or another tool's file.
func (f *fleet) history(b *testing.B) []byte {
	var s importStream
	s.commit(f.now.Add(-fleetAge-2*day), "Add the fleet")
	for c := range f.clusters {
		f.addCluster(&s, c)
	}
	for n := range f.otherFiles {
		s.file(deployment(n, 0))
	}
	operations := 0
	for n := 1; n < f.commits; n++ {
		at := f.moment(n, f.commits)
		switch {
		case operations < n*f.operations/(f.commits-1):
			name, data, signature := f.reboot(b, operations%f.clusters, operations/f.clusters%f.machines, at)
			s.commit(at, "Add operation "+name)
			s.file(fleetPath+"/operations/"+name+".yaml", string(data))
			s.file(fleetPath+"/operations/"+name+".yaml"+operation.SignatureSuffix, string(signature))
			operations++
		case n%5 == 1:
			s.commit(at, "Tune a sysctl")
			s.file(sharedPatch(n/5%f.clusters, n))
		default:
			s.commit(at, "Update an application")
			s.file(deployment(n%f.otherFiles, n))
		}
	}
	for n := range f.missed {
		s.commit(f.now.Add(-day+time.Duration(n)*time.Minute), "Tune a sysctl")
		s.file(sharedPatch(0, f.commits+n+1))
	}
	return s.Bytes()
}

func clusterName(c int) string { return fmt.Sprintf("c%02d", c) }
func clusterDir(c int) string  { return fleetPath + "/clusters/" + clusterName(c) }
func address(c, m int) string  { return fmt.Sprintf("127.42.%d.%d", c, m+1) }
func uuid(c, m int) string     { return fmt.Sprintf("00000000-0000-4000-8000-%06d%06d", c, m+1) }

func machineName(c, m int) string {
	if m < 3 {
		return fmt.Sprintf("%s-cp-%d", clusterName(c), m+1)
	}
	return fmt.Sprintf("%s-w-%d", clusterName(c), m-2)
}

const backupDocument = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec:
  clusterRef: {name: %[1]s}
  schedule: "15 * * * *"
  destination:
    s3: {endpoint: %[2]q, bucket: backups, prefix: %[3]s/%[1]s, credentials: {file: s3.age}}
  retention: {keepLast: 24, keepDaily: %[4]d}
`

func (f *fleet) addCluster(s *importStream, c int) {
	name, dir := clusterName(c), clusterDir(c)
	s.file(dir+"/cluster.yaml", fleettest.Cluster(name, fleettest.ID(f.bundles[c]), address(c, 249), 3)+"  patches: {all: [{file: patches/all.yaml}]}\n")
	s.file(dir+"/backup.yaml", fmt.Sprintf(backupDocument, name, f.store.url, f.name, countOf(f.snapshots, c)))
	s.file(dir+"/recipients.txt", f.key.Recipient().String()+"\n")
	s.file(dir+"/secrets.age", f.key.EncryptBundle(f.bundles[c]))
	s.file(dir+"/s3.age", f.key.Encrypt(s3Credentials))
	s.file(sharedPatch(c, 0))
	for m := range f.machines {
		machine := machineName(c, m)
		s.file(dir+"/machines/"+machine+".yaml", fleettest.Machine(name, machine, address(c, m), uuid(c, m), f.now.Add(-fleetAge-3*day))+
			fmt.Sprintf("  patches: [{inline: {machine: {sysctls: {fs.inotify.max_user_watches: \"%d\"}}}}]\n", 100_000+1_000*c+m))
	}
}

func countOf(counts []int, cluster int) int { return counts[min(cluster, len(counts)-1)] }

// sharedPatch returns a version of the patch for all machines of a cluster.
func sharedPatch(c, version int) (name, text string) {
	return clusterDir(c) + "/patches/all.yaml", fmt.Sprintf("machine:\n  sysctls:\n    vm.max_map_count: \"%d\"\n", 262_144+version)
}

// deployment returns a version of another tool's file.
func deployment(n, version int) (name, text string) {
	return fmt.Sprintf("apps/team-%d/app-%d.yaml", n/100, n), fmt.Sprintf(`apiVersion: apps/v1
kind: Deployment
metadata:
  name: app-%[1]d
spec:
  replicas: 2
  selector:
    matchLabels:
      app: app-%[1]d
  template:
    metadata:
      labels:
        app: app-%[1]d
    spec:
      containers:
      - name: app
        image: registry.example.com/app-%[1]d:1.%[2]d
        ports:
        - containerPort: 8080
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
`, n, version)
}

// reboot returns a signed operation with the name and the lifetime that `ichor node reboot` gives it.
func (f *fleet) reboot(b *testing.B, c, m int, at time.Time) (name string, data, signature []byte) {
	name = at.Format("20060102") + "-reboot-" + machineName(c, m)
	data = []byte(fleettest.Operation(name, clusterName(c), fleettest.ID(f.bundles[c]), at, at.Add(day),
		fleettest.NodeAction(machineName(c, m), uuid(c, m), "reboot")))
	signature, err := operation.Sign(data, operation.Namespace(clusterName(c)), f.signer)
	require.NoError(b, err)
	return name, data, signature
}
