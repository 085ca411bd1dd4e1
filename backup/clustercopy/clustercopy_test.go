package clustercopy

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"maps"
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

func clusterFile(name, extra string) *fstest.MapFile {
	return &fstest.MapFile{Mode: 0o644, Data: []byte(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata: {name: ` + name + `}
spec:
  id: 1f3a9c0d2b4e6f70
  endpoint: https://10.0.0.10:6443
  talosVersion: v1.13.6
  kubernetesVersion: v1.36.2
  controlPlane: {count: 1}
  secrets: {file: secrets.age}
` + extra)}
}

func newKey(t *testing.T) (string, *sealed.Identities) {
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	identities, err := sealed.ParseIdentities("key", []byte(key.String()))
	require.NoError(t, err)
	return key.Recipient().String(), identities
}

func TestCopy(t *testing.T) {
	recipient, identities := newKey(t)
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Mode: 0o644, Data: []byte(text)} }
	fleet, problems := schema.Load(fstest.MapFS{
		"recipients.txt":    file(recipient),
		"prod/cluster.yaml": clusterFile("prod", "  rollout: {after: {cluster: staging, soak: 1h}}\n  patches: {all: [{file: ../shared.yaml}]}\n"),
		"prod/secrets.age":  file("a"), "prod/secrets.next.age": file("b"), "shared.yaml": file("machine: {}"),
		"staging/cluster.yaml": clusterFile("staging", ""), "staging/secrets.age": file("c"),
		"other/cluster.yaml": clusterFile("other", ""), "other/secrets.age": file("d"),
	}, []string{"."})
	require.Empty(t, problems)
	c, err := Collect(fleet, "prod")
	require.NoError(t, err)
	require.Equal(t, []string{"prod/cluster.yaml", "prod/secrets.age", "prod/secrets.next.age", "recipients.txt", "shared.yaml", "staging/cluster.yaml", "staging/secrets.age"},
		slices.Sorted(maps.Keys(c.Files)))

	sealerOf := func(secret string) func(*Copy) (*statefile.Sealer, error) {
		return func(*Copy) (*statefile.Sealer, error) { return statefile.NewSealer("id", secret, "") }
	}
	const own, other = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=", "ZmVkY2JhOTg3NjU0MzIxMGZlZGNiYTk4NzY1NDMyMTA="
	sealer, err := sealerOf(own)(nil)
	require.NoError(t, err)
	data, err := c.Encrypt(sealer)
	require.NoError(t, err)
	opened, err := Open(data, identities, sealerOf(own))
	require.NoError(t, err)
	require.Equal(t, c.Files, opened.Files)

	_, stranger := newKey(t)
	_, err = Open(data, stranger, sealerOf(own))
	require.True(t, sealed.LacksIdentity(err))
	_, err = Open(data, identities, sealerOf(other))
	require.ErrorAs(t, err, new(*statefile.StateForgedError))

	plain, err := identities.Decrypt(Key, data)
	require.NoError(t, err)
	members, err := unpack(plain)
	require.NoError(t, err)
	members["shared.yaml"] = []byte("machine: {changed: true}")
	recipients, err := sealed.ParseRecipients("recipients.txt", []byte(recipient))
	require.NoError(t, err)
	altered, err := sealed.Seal(recipients, pack(t, members))
	require.NoError(t, err)
	_, err = Open(altered, identities, sealerOf(own))
	require.ErrorContains(t, err, "do not match its manifest")
}

func pack(t testing.TB, files map[string][]byte) []byte {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(compressed)
	for name, data := range files {
		require.NoError(t, archive.WriteHeader(&tar.Header{Name: name, Size: int64(len(data))}))
		_, err := archive.Write(data)
		require.NoError(t, err)
	}
	require.NoError(t, archive.Close())
	require.NoError(t, compressed.Close())
	return out.Bytes()
}

func TestUnpack_Refuses(t *testing.T) {
	for _, name := range []string{"../a", "/a", ".git/hooks/post-commit", "a/.GIT./config", `a\b`} {
		_, err := unpack(pack(t, map[string][]byte{name: nil}))
		require.ErrorContains(t, err, "not a regular file of a repository", name)
	}
	_, err := unpack(pack(t, map[string][]byte{"large": make([]byte, maxSize+1)}))
	require.ErrorContains(t, err, "larger than 64 MiB")
}

func FuzzUnpack(f *testing.F) {
	f.Add(pack(f, map[string][]byte{"a/b.yaml": []byte("c")}))
	f.Fuzz(func(t *testing.T, data []byte) {
		files, _ := unpack(data)
		for name := range files {
			require.NotContains(t, "/"+name+"/", "/../")
		}
	})
}

func TestEncrypt_StatesItsLimits(t *testing.T) {
	recipient, _ := newKey(t)
	sealer, err := statefile.NewSealer("id", "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=", "")
	require.NoError(t, err)
	incompressible := make([]byte, 13<<20)
	_, _ = rand.Read(incompressible)
	for _, data := range [][]byte{incompressible, make([]byte, maxSize)} {
		c := &Copy{recipients: "recipients.txt", recipientsText: []byte(recipient), Files: map[string][]byte{"large": data}}
		_, err := c.Encrypt(sealer)
		require.ErrorIs(t, err, ErrTooLarge)
	}
}

func TestCompare_CopyThatDiffersFromTheRecord(t *testing.T) {
	record := &Record{Applied: Version{Origin{Commit: "a"}, "recorded"}, Snapshot: "1"}
	for _, newest := range []string{"1", "2"} {
		got, text := Evidence{record, newest}.Compare(Version{Digest: "other"})
		require.Equal(t, Outdated, got, text)
	}
}

// The archive is the decrypted form of a stored copy that records no commit.
func TestOpen_CopyOfEarlierRelease(t *testing.T) {
	archive, err := os.ReadFile("testdata/b8146345.tar.gz")
	require.NoError(t, err)
	recipient, identities := newKey(t)
	recipients, err := sealed.ParseRecipients("recipients.txt", []byte(recipient))
	require.NoError(t, err)
	data, err := sealed.Seal(recipients, archive)
	require.NoError(t, err)
	c, err := Open(data, identities, func(*Copy) (*statefile.Sealer, error) {
		return statefile.NewSealer("id", "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=", "")
	})
	require.NoError(t, err)
	require.Len(t, c.Files, 3)
	require.Equal(t, "an unrecorded commit", c.Describe())
}
