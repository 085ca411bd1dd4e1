package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"
	testclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/command/backupcmd"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/etcdfile"
	"ichor.maesh.dev/test/support/s3gateway"
)

// The keys of the tests' S3 server. A command that prints one of them fails its test.
const (
	canaryAccess = "CANARYACCESSKEY00"
	canarySecret = "canary/secret+key=0123456789"
)

// bucket is a command for scripts: `bucket NAME...` starts a real S3 server with these buckets, whose objects are files below $BUCKETS,
// and sets $S3 and the keys in the environment. It goes with the script.
func bucket(ts *testscript.TestScript, neg bool, names []string) {
	if neg || len(names) == 0 {
		ts.Fatalf("usage: bucket NAME...")
	}
	server, err := s3gateway.StartChild(context.Background(), s3gateway.Options{Dir: ts.MkAbs(".buckets"), Access: canaryAccess, Secret: canarySecret, Buckets: names, Domain: "s3.test"})
	ts.Check(err)
	ts.Defer(server.Stop)
	for name, value := range map[string]string{"S3": server.Endpoint, "BUCKETS": ts.MkAbs(".buckets"), "AWS_ACCESS_KEY_ID": canaryAccess, "AWS_SECRET_ACCESS_KEY": canarySecret} {
		ts.Setenv(name, value)
	}
}

// snapshot is a command for scripts: `snapshot BUCKET/PREFIX BUNDLE TIME KEYS` takes a snapshot of a made-up etcd with so many keys,
// stores and lists it, as the agent would.
func snapshot(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 4 {
		ts.Fatalf("usage: snapshot BUCKET/PREFIX BUNDLE TIME KEYS")
	}
	at, err := time.Parse(time.RFC3339, args[2])
	ts.Check(err)
	keys, err := strconv.Atoi(args[3])
	ts.Check(err)
	name, prefix, _ := strings.Cut(args[0], "/")
	ts.Check(storeSnapshot(objectstore.S3Config{Endpoint: ts.Getenv("S3"), Bucket: name, Prefix: prefix,
		Credentials: &objectstore.S3Credentials{AccessKeyID: canaryAccess, SecretAccessKey: canarySecret}},
		[]byte(ts.ReadFile(args[1])), at, ts.MkAbs(".work"), keys, 100))
}

// storeSnapshot takes a snapshot of a made-up etcd and stores it.
func storeSnapshot(config objectstore.S3Config, bundleText []byte, at time.Time, work string, keys, valueSize int) error {
	bundle, err := secretbundle.Load(bundleText)
	if err != nil {
		return err
	}
	material := bundle.SealingMaterial()
	owner, err := backup.NewOwner(material.ClusterID, material.ClusterSecret, material.EncryptionSecret)
	if err != nil {
		return err
	}
	spool, err := backup.OpenSpool(work)
	if err != nil {
		return err
	}
	ctx := context.Background()
	taken, err := backup.Take(ctx, []backup.Node{&madeUpMember{dir: work, keys: keys, valueSize: valueSize}}, spool, owner.Passphrase, testclock.NewFakeClock(at))
	if err != nil {
		return err
	}
	defer taken.Close()
	destination, err := backup.OpenDestination(ctx, config, owner)
	if err != nil {
		return err
	}
	defer destination.Close()
	return destination.Store(ctx, destination.Describe(taken, "v1.13.6", "v1.36.2"), taken)
}

// madeUpMember is a control plane whose etcd never ran.
type madeUpMember struct {
	dir             string
	keys, valueSize int
}

func (*madeUpMember) Name() string { return "cp-1" }

func (*madeUpMember) EtcdStatus(context.Context) (backup.EtcdStatus, error) {
	return backup.EtcdStatus{MemberID: 2, Leader: 1}, nil
}

func (m *madeUpMember) EtcdSnapshot(context.Context) (io.ReadCloser, error) {
	path := filepath.Join(m.dir, "made-up.snapshot")
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if _, err := etcdfile.Write(path, etcdfile.Options{Keys: m.keys, ValueSize: m.valueSize}); err != nil {
		return nil, err
	}
	return os.Open(path)
}

// openBundle is a command for scripts: `openbundle FILE` writes a new cluster's secrets bundle in the clear.
func openBundle(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: openbundle FILE")
	}
	text, err := ownBundle()
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), text, 0o600))
}

func newBundleText() ([]byte, error) {
	bundle, err := secretbundle.Generate("v1.6") // no RSA key to generate
	if err != nil {
		return nil, err
	}
	return bundle.Marshal()
}

// Making a bundle takes seconds, so tests share two.
var ownBundle, foreignBundle = sync.OnceValues(newBundleText), sync.OnceValues(newBundleText)

// flip is a command for scripts: `flip FILE OFFSET` changes one bit of a file, in place.
func flip(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: flip FILE OFFSET")
	}
	offset, err := strconv.ParseInt(args[1], 10, 64)
	ts.Check(err)
	ts.Check(flipBit(ts.MkAbs(args[0]), offset))
}

func flipBit(path string, offset int64) error {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	var one [1]byte
	if _, err := file.ReadAt(one[:], offset); err != nil {
		return err
	}
	one[0] ^= 1
	_, err = file.WriteAt(one[:], offset)
	return err
}

func TestSnapshotAge(t *testing.T) {
	require.Equal(t, "5m", backupcmd.SnapshotAge(330*time.Second))
	require.Equal(t, "in the future", backupcmd.SnapshotAge(-time.Second))
}
