package operator

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSubmit_RetryFindsPushOnBranch(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Branch = "ops" })
	hook := filepath.Join(f.repo.Dir, "hooks", "pre-receive")
	require.NoError(t, os.MkdirAll(filepath.Dir(hook), 0o755))
	require.NoError(t, os.WriteFile(hook, []byte("#!/bin/sh\nexit 1\n"), 0o755))
	review := f.review("reboot", "w-1")
	f.post(review.submitURL, "", http.StatusUnprocessableEntity)
	require.NoError(t, os.Remove(hook))

	// The push arrives after all, with a signature that signing again would not reproduce.
	before := f.repo.Tip("main")
	f.files[rebootFile], f.files[rebootFile+".sig"] = review.file, "a randomized signature"
	pushed := f.repo.Commit(f.files)
	f.repo.ForcePush("ops", pushed)
	f.repo.ForcePush("main", before)
	require.Contains(t, f.post(review.submitURL, "", http.StatusOK), "An earlier attempt had already delivered it")
	require.Equal(t, pushed, f.repo.Tip("ops"))
}
