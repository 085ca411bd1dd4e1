package rekey

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/test/support/agetest"
)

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
	folder, identity := agetest.Dir(t)
	before := agetest.Contents(t, folder)
	p := prepared(t, folder, identity)
	p.Files[1].plain = []byte("something else")
	err := p.Apply(t.Context())
	require.ErrorContains(t, err, "writing b.age: the decrypted contents differ from the original")
	require.Equal(t, before, agetest.Contents(t, folder))
}

func TestApply_RefusesChangedFile(t *testing.T) {
	folder, identity := agetest.Dir(t)
	p := prepared(t, folder, identity)
	require.NoError(t, os.WriteFile(filepath.Join(folder, "b.age"), []byte("newer"), 0o644))
	before := agetest.Contents(t, folder)
	require.ErrorContains(t, p.Apply(t.Context()), "b.age was modified during the rekey")
	require.Equal(t, before, agetest.Contents(t, folder))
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
	require.ErrorContains(t, err, "the disk is full; cannot roll back gone/b.age")
	for _, name := range []string{"a.age", "c.age"} {
		content, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Equal(t, "old", string(content), name)
	}
}
