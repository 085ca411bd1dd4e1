package scaffold_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/test/support/tier"
)

// archiveThatPrints returns a release archive whose ichor prints a text.
func archiveThatPrints(t *testing.T, text string) []byte {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(compressed)
	require.NoError(t, archive.AddFS(fstest.MapFS{"ichor": {Mode: 0o755, Data: []byte("#!/bin/sh\necho " + text)}}))
	require.NoError(t, archive.Close())
	require.NoError(t, compressed.Close())
	return out.Bytes()
}

// pathWithoutGo returns a directory with only the programs that a download needs.
func pathWithoutGo(t *testing.T) string {
	dir := t.TempDir()
	for _, name := range strings.Fields("curl grep gzip mkdir mktemp sed sha256sum tar uname") {
		require.NoError(t, os.Symlink(tier.Need(t, name), filepath.Join(dir, name)))
	}
	return dir
}

func TestWorkflow_InstallsTheRelease(t *testing.T) {
	tier.Program(t, "bash")
	tier.Program(t, "curl")
	name := "ichor_v1.2.3_linux_" + runtime.GOARCH + ".tar.gz"
	genuine := archiveThatPrints(t, "executed")
	others := fmt.Sprintf("%x  ichor_v1.2.3_other.tar.gz\n", sha256.Sum256(genuine))
	sums := others + fmt.Sprintf("%x  %s\n", sha256.Sum256(genuine), name)

	for title, c := range map[string]struct {
		archive              []byte
		sums, image, failure string
	}{
		"intact":            {archive: genuine, sums: sums},
		"changed archive":   {archive: archiveThatPrints(t, "executed too"), sums: sums, failure: "does not list the checksum"},
		"missing line":      {archive: genuine, sums: others, failure: "does not list the checksum"},
		"missing archive":   {sums: sums, failure: "404"},
		"unpinned variable": {archive: genuine, sums: sums, image: "ichor:latest", failure: "Set the CI variable"},
	} {
		t.Run(title, func(t *testing.T) {
			files := fstest.MapFS{"v1.2.3/SHA256SUMS": {Data: []byte(c.sums)}}
			if c.archive != nil {
				files["v1.2.3/"+name] = &fstest.MapFile{Data: c.archive}
			}
			server := httptest.NewServer(http.FileServerFS(files))
			defer server.Close()
			text, err := scaffold.GitLab.Workflow(scaffold.Origin{Release: scaffold.Release{URL: server.URL, Version: "v1.2.3"}}, ".")
			require.NoError(t, err)
			var file gitlab
			require.NoError(t, yaml.UnmarshalStrict(text, &file))

			job := exec.Command("bash", "-eo", "pipefail", "-c", file.Ichor.BeforeScript[0]+"ichor")
			job.Env = []string{"PATH=" + pathWithoutGo(t), "TMPDIR=" + t.TempDir(), "ICHOR_CI_IMAGE=" + c.image}
			out, err := job.CombinedOutput()
			if c.failure == "" {
				require.NoError(t, err, "%s", out)
				require.Equal(t, "executed\n", string(out))
				return
			}
			require.Error(t, err)
			require.Contains(t, string(out), c.failure)
			require.NotContains(t, string(out), "executed")
		})
	}
}
