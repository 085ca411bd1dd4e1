package rekey

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/change"
	"ichor.maesh.dev/internal/sealed"
)

func encryptedDir(t *testing.T) (folder, identity string) {
	t.Helper()
	folder, identity = t.TempDir(), filepath.Join(t.TempDir(), "key.txt")
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(identity, []byte(key.String()), 0o600))
	list := []byte(key.Recipient().String() + "\n")
	require.NoError(t, os.WriteFile(filepath.Join(folder, "recipients.txt"), list, 0o644))
	recipients, err := sealed.ParseRecipients("recipients.txt", list)
	require.NoError(t, err)
	for _, name := range []string{"a.age", "b.age"} {
		text, err := sealed.Seal(recipients, []byte("token: canary-in-"+name+"\n"))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(folder, name), text, 0o640))
	}
	return folder, identity
}

func contents(t *testing.T, folder string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(folder)
	require.NoError(t, err)
	found := map[string]string{}
	for _, entry := range entries {
		text, err := os.ReadFile(filepath.Join(folder, entry.Name()))
		require.NoError(t, err)
		found[entry.Name()] = string(text)
	}
	return found
}

func prepared(t *testing.T, folder, identity string) *Plan {
	t.Helper()
	identities, err := sealed.LoadIdentities(identity)
	require.NoError(t, err)
	repo, err := change.OpenRepository(folder)
	require.NoError(t, err)
	t.Cleanup(func() { _ = repo.Close() })
	p, err := Prepare(t.Context(), repo, folder, identities)
	require.NoError(t, err)
	require.Len(t, p.Files, 2)
	return p
}

func TestApply_RollsBack(t *testing.T) {
	folder, identity := encryptedDir(t)
	before := contents(t, folder)
	p := prepared(t, folder, identity)
	p.Files[1].plain = []byte("something else")
	err := p.Apply(t.Context())
	require.ErrorContains(t, err, "writing b.age: it opens to something else than before")
	require.Equal(t, before, contents(t, folder))
}

func TestApply_RefusesChangedFile(t *testing.T) {
	folder, identity := encryptedDir(t)
	p := prepared(t, folder, identity)
	require.NoError(t, os.WriteFile(filepath.Join(folder, "b.age"), []byte("newer"), 0o644))
	before := contents(t, folder)
	require.ErrorContains(t, p.Apply(t.Context()), "b.age changed meanwhile")
	require.Equal(t, before, contents(t, folder))
}

func TestRollBack_ContinuesAfterError(t *testing.T) {
	dir := t.TempDir()
	p := &Plan{repo: &change.Repository{Dir: dir}}
	var files []*File
	for _, name := range []string{"a.age", "gone/b.age", "c.age"} {
		files = append(files, &File{Name: name, mode: 0o600, old: []byte("old"), encrypted: []byte("new")})
	}
	for _, name := range []string{"a.age", "c.age"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("new"), 0o600))
	}
	err := p.rollBack(files, errors.New("the disk is full"))
	require.ErrorContains(t, err, "the disk is full; and gone/b.age can't be put back")
	for _, name := range []string{"a.age", "c.age"} {
		content, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Equal(t, "old", string(content), name)
	}
}
