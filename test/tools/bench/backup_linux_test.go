package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/cputime"
	"ichor.maesh.dev/test/support/etcdfile"
	"ichor.maesh.dev/test/support/s3gateway"
)

// takeEnv makes this program take a snapshot from a file, sealing it into a folder, and end: "FILE\nBUNDLE\nFOLDER\nSEALED".
const takeEnv = "ICHOR_BENCH_TAKE"

func TestMain(m *testing.M) {
	_ = os.Setenv("ICHOR_CONFIG", "none")
	s3gateway.RunIfChild()
	drill.RunIfChild()
	revision.RunIfChild()
	if order := os.Getenv(copyEnv); order != "" {
		if err := copyAlone(strings.Split(order, "\n")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if order := os.Getenv(uploadEnv); order != "" {
		if err := uploadAlone(strings.Split(order, "\n")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if order := os.Getenv(takeEnv); order != "" {
		if err := takeAlone(strings.Split(order, "\n")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func takeAlone(order []string) error {
	taken, err := takeFile(order[0], order[1], order[2])
	if err != nil {
		return err
	}
	defer taken.Close()
	if order[3] == "" {
		return nil
	}
	sealed, err := os.Create(order[3])
	if err != nil {
		return err
	}
	if _, err := io.Copy(sealed, taken.Sealed()); err != nil {
		return err
	}
	return sealed.Close()
}

// takeFile does what the agent does with a member's stream, up to the upload.
func takeFile(snapshot, bundle, folder string) (*backup.Taken, error) {
	_, owner, err := openBundle(bundle)
	if err != nil {
		return nil, err
	}
	spool, err := backup.OpenSpool(folder)
	if err != nil {
		return nil, err
	}
	return backup.Take(context.Background(), []backup.Node{fileMember(snapshot)}, spool, owner.Passphrase, clock.RealClock{})
}

// openBundle reads a bundle, and what seals its cluster's backups.
func openBundle(path string) (*secretbundle.Bundle, backup.Owner, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, backup.Owner{}, err
	}
	bundle, err := secretbundle.Load(text)
	if err != nil {
		return nil, backup.Owner{}, err
	}
	material := bundle.SealingMaterial()
	owner, err := backup.NewOwner(material.ClusterID, material.ClusterSecret, material.EncryptionSecret)
	return bundle, owner, err
}

// fileMember is a control plane whose etcd streams a file.
type fileMember string

func (fileMember) Name() string { return "cp-1" }

func (fileMember) EtcdStatus(context.Context) (backup.EtcdStatus, error) {
	return backup.EtcdStatus{MemberID: 2, Leader: 1}, nil
}

func (m fileMember) EtcdSnapshot(context.Context) (io.ReadCloser, error) { return os.Open(string(m)) }

// entrySize is of one key with its value and what bbolt adds, about.
const entrySize = 4 << 10

func makeSnapshot(b *testing.B, size int64) string {
	b.Helper()
	path := filepath.Join(b.TempDir(), "etcd.snapshot")
	if _, err := etcdfile.Write(path, etcdfile.Options{Keys: int(size / entrySize), ValueSize: entrySize - 150}); err != nil {
		b.Fatal(err)
	}
	return path
}

func makeBundle(b *testing.B) string {
	b.Helper()
	bundle, err := secretbundle.Generate("v1.13")
	if err != nil {
		b.Fatal(err)
	}
	text, err := bundle.Marshal()
	if err != nil {
		b.Fatal(err)
	}
	path := filepath.Join(b.TempDir(), "bundle.yaml")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		b.Fatal(err)
	}
	return path
}

// BenchmarkSealing runs over the same 512 MiB: what is done with a stream until it could be uploaded, and its parts.
func BenchmarkSealing(b *testing.B) {
	snapshot, bundle, folder := makeSnapshot(b, 512<<20), makeBundle(b), b.TempDir()
	info, err := os.Stat(snapshot)
	if err != nil {
		b.Fatal(err)
	}
	each := func(name string, do func(in *os.File) error) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(info.Size())
			defer cputime.Of(b)()
			for b.Loop() {
				in, err := os.Open(snapshot)
				if err != nil {
					b.Fatal(err)
				}
				if err := do(in); err != nil {
					b.Fatal(err)
				}
				_ = in.Close()
			}
			b.ReportMetric(float64(info.Size())/(1<<20)*float64(b.N)/b.Elapsed().Seconds(), "MiB/s")
		})
	}
	each("sha256", func(in *os.File) error {
		_, err := io.Copy(sha256.New(), in)
		return err
	})
	each("age", func(in *os.File) error {
		out, err := os.CreateTemp(folder, "age-*")
		if err != nil {
			return err
		}
		defer os.Remove(out.Name())
		defer out.Close()
		recipient, err := age.NewScryptRecipient("a passphrase that is long enough")
		if err != nil {
			return err
		}
		recipient.SetWorkFactor(10)
		sealing, err := age.Encrypt(out, recipient)
		if err != nil {
			return err
		}
		if _, err := io.Copy(sealing, in); err != nil {
			return err
		}
		return sealing.Close()
	})
	each("take", func(*os.File) error {
		taken, err := takeFile(snapshot, bundle, folder)
		if err != nil {
			return err
		}
		return taken.Close()
	})
}

// BenchmarkSnapshotMemory runs each step of a backup in a process of its own.
func BenchmarkSnapshotMemory(b *testing.B) {
	folder := b.TempDir()
	succeed(b, "GOBIN="+folder, "go", "install", "-ldflags=-s", "ichor.maesh.dev/cmd/ichor")
	bundle, ichor := makeBundle(b), filepath.Join(folder, "ichor")
	small, large := measureAll(b, ichor, bundle, smallSnapshot), measureAll(b, ichor, bundle, largeSnapshot)
	for _, step := range []string{"encrypt", "verify", "decrypt", "drill"} {
		b.Run(step, func(b *testing.B) { reportGrowth(b, small[step], large[step]) })
	}
}

func measureAll(b *testing.B, ichor, bundle string, size int64) map[string]measured {
	b.Helper()
	snapshot, dir := makeSnapshot(b, size), b.TempDir()
	sealed := filepath.Join(dir, "etcd.snapshot.age")
	self, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	seal := exec.Command(self)
	seal.Env = append(os.Environ(), takeEnv+"="+strings.Join([]string{snapshot, bundle, dir, sealed}, "\n"))
	results := map[string]measured{"encrypt": watch(b, seal)}
	given := []string{"--bundle", bundle, "--file", sealed}
	results["verify"] = watch(b, exec.Command(ichor, append([]string{"backup", "verify"}, given...)...))
	results["decrypt"] = watch(b, exec.Command(ichor, append([]string{"backup", "get", "--decrypt", "--out", filepath.Join(dir, "plain")}, given...)...))
	results["drill"] = watch(b, exec.Command(ichor, append([]string{"backup", "drill", "--spool", filepath.Join(dir, "spool")}, given...)...))
	if err := os.RemoveAll(dir); err != nil {
		b.Fatal(err)
	}
	return results
}
