package main

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/nacl/secretbox"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/command/backupcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/s3gateway"
)

func encryptionKey(t *testing.T, bundle *secretbundle.Bundle) []byte {
	key, err := base64.StdEncoding.DecodeString(bundle.SealingMaterial().EncryptionSecret)
	require.NoError(t, err)
	return key
}

// snapshotWithSecret returns a snapshot with one Secret, encrypted as the API server does.
func snapshotWithSecret(provider string, key []byte) []byte {
	plain := []byte("k8s\x00a Secret....")
	var data []byte
	if provider == "secretbox" {
		nonce := [24]byte{':', 2, 3}
		data = secretbox.Seal(nonce[:], plain, &nonce, (*[32]byte)(key))
	} else {
		block, _ := aes.NewCipher(key)
		data = slices.Concat(bytes.Repeat([]byte{7}, 16), plain, bytes.Repeat([]byte{16}, 16))
		cipher.NewCBCEncrypter(block, data[:16]).CryptBlocks(data[16:], data[16:])
	}
	return model.NewSnapshot(map[string]string{"/registry/secrets/kube-system/token": "k8s:enc:" + provider + ":v1:key2:" + string(data)}, 700)
}

func TestBackupPut(t *testing.T) {
	server := startServer(t, s3gateway.Options{})
	s := newSite(t, server, "prod").fill(objectstore.S3Config{})
	bundle, err := secretbundle.Load(s.bundle)
	require.NoError(t, err)
	own, foreign := snapshotWithSecret("secretbox", encryptionKey(t, bundle)), snapshotWithSecret("secretbox", make([]byte, 32))
	const name = "etcd-20261128T090000Z.snapshot.age"
	put := func(data []byte, more ...string) []string {
		return append([]string{"put", s.write("etcd.snapshot", string(data)), "--spool", t.TempDir(), "--taken-at", "2026-11-28T10:00:00+01:00"}, more...)
	}
	succeeds := func(args ...string) (stdout, stderr string) {
		t.Helper()
		code, stdout, stderr := s.run(args...)
		require.Zero(t, code, stderr)
		return stdout, stderr
	}

	flipped := slices.Clone(own)
	flipped[len(own)/2] ^= 1
	var otherPassphrase bytes.Buffer
	passphrase, err := backup.NewPassphrase("another id", "another secret")
	require.NoError(t, err)
	encrypting, err := backup.Seal(&otherPassphrase, passphrase)
	require.NoError(t, err)
	require.NoError(t, encrypting.Close())
	before, err := os.ReadDir(s.objects)
	require.NoError(t, err)
	s.refused(cli.ExitNo, "no checksum trailer", put(own[:len(own)-31])...)
	s.refused(cli.ExitNo, "its drill failed", put(own[:3*4096])...)
	s.refused(cli.ExitNo, "trailer does not match", put(flipped)...)
	s.refused(cli.ExitNo, "nothing was uploaded", put(nil)...)
	s.refused(cli.ExitNo, "is from another cluster", put(foreign)...)
	s.refused(cli.ExitNo, backup.ErrOtherBundle.Error(), put(otherPassphrase.Bytes())...)
	s.refused(cli.ExitNo, "already has a different snapshot named "+s.older, put(own, "--taken-at", "2026-11-29T10:00:00Z")...)
	s.refused(cli.ExitCannot, "in the future", put(own, "--taken-at", "2026-11-29T12:00:01Z")...)
	s.refused(cli.ExitCannot, "cannot tell when", put(own, "--taken-at", "")...)
	after, err := os.ReadDir(s.objects)
	require.NoError(t, err)
	require.Len(t, after, len(before), "a refused file is not uploaded")

	var first, second backupcmd.BackupAnswer
	stdout, stderr := succeeds(put(own, "-o", "json")...)
	require.Empty(t, stderr)
	require.NoError(t, json.Unmarshal([]byte(stdout), &first))
	stdout, _ = succeeds(put(own, "-o", "json")...)
	require.NoError(t, json.Unmarshal([]byte(stdout), &second))
	require.Equal(t, first, second, "a repeated upload keeps the object")
	stdout, _ = succeeds("verify", "--verbose", name)
	require.Contains(t, stdout, "revision 700, SHA-256 of the stored object "+first.SHA256)
	stdout, _ = succeeds("list")
	require.Regexp(t, name+`.*unlisted`, stdout)

	stdout, _ = succeeds(put(foreign, "--taken-at", "2026-11-27T10:00:00Z", "--custom-encryption")...)
	require.Contains(t, stdout, "retention never deletes it")
	_, stderr = succeeds(put(model.NewSnapshot(map[string]string{"/registry/a": "b"}, 5), "--taken-at", "2026-11-26T10:00:00Z")...)
	require.Contains(t, stderr, "cannot verify that")

	// A member's database file becomes the snapshot that etcd would have streamed.
	stdout, _ = succeeds(put(own[:len(own)-32], "-o", "json")...)
	require.NoError(t, json.Unmarshal([]byte(stdout), &second))
	require.Equal(t, first, second)

	// A copy of a lost snapshot matches its index entry again.
	saved := filepath.Join(s.dir, s.newer)
	require.NoError(t, os.Rename(filepath.Join(s.objects, s.newer), saved))
	succeeds("put", saved, "--spool", t.TempDir())
	stdout, _ = succeeds("verify")
	require.Regexp(t, s.newer+".*matches the index", stdout)
}

func TestBundle_DecryptsAESCBCSecret(t *testing.T) {
	text, err := ownBundle()
	require.NoError(t, err)
	text = bytes.Replace(text, []byte("secretboxencryptionsecret"), []byte("aescbcencryptionsecret"), 1)
	s := newSite(t, startServer(t, s3gateway.Options{}), "prod")
	s.write("bundle.yaml", string(text))
	bundle, err := secretbundle.Load(text)
	require.NoError(t, err)
	put := func(key []byte) []string {
		return []string{"put", s.write("etcd-20261128T090000Z.snapshot", string(snapshotWithSecret("aescbc", key))), "--spool", t.TempDir()}
	}
	s.refused(cli.ExitNo, "is from another cluster", put(make([]byte, 32))...)
	code, _, stderr := s.run(put(encryptionKey(t, bundle))...)
	require.Zero(t, code, stderr)
	require.Empty(t, stderr)
}
