package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/tier"
)

// example gives a program out of docs/backups.md.
func example(t *testing.T, name string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/backups.md")
	require.NoError(t, err)
	found := regexp.MustCompile("(?s)<!-- example: " + regexp.QuoteMeta(name) + " -->\n```[a-z]+\n(.*?)```").FindSubmatch(page)
	require.NotNil(t, found, "docs/backups.md has no example %s", name)
	return string(found[1])
}

// The very lines of docs/backups.md open a stored object with Debian's age, and etcd's own program reads what comes out.
func TestAStoredObjectOpensByHandAsTheDocumentationSays(t *testing.T) {
	tier.Program(t, "age")
	tier.Need(t, "python3")
	tier.Need(t, "script")
	s := newSite(t, startServer(t, s3gateway.Options{}), "prod").fill(objectstore.S3Config{})
	s.write("passphrase.py", example(t, "passphrase.py"))
	run := func(stdin, name string, arguments ...string) string {
		command := exec.Command(name, arguments...)
		command.Dir, command.Stdin = s.dir, strings.NewReader(stdin)
		var out, problem bytes.Buffer
		command.Stdout, command.Stderr = &out, &problem
		require.NoError(t, command.Run(), "%s: %s%s", command, out.String(), problem.String())
		return out.String()
	}
	passphrase := run("", "python3", "passphrase.py", "bundle.yaml")
	require.Equal(t, s.passphrase(s.bundle), strings.TrimSpace(passphrase))

	// age reads a passphrase from a terminal only.
	run(passphrase, "script", "-qec", "age -d -o etcd.snapshot '"+filepath.Join(s.objects, s.newer)+"'", os.DevNull)
	digests := strings.Fields(run("", "sh", "-c", example(t, "check.sh")))
	require.Len(t, digests, 2)
	require.Equal(t, digests[0], digests[1])
	var status struct{ Revision, TotalKey, TotalSize int64 }
	etcdutl := exec.Command("go", "tool", "etcdutl", "snapshot", "status", filepath.Join(s.dir, "etcd.snapshot"), "-w", "json")
	out, err := etcdutl.Output()
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(out, &status))
	require.EqualValues(t, 201, status.Revision)
	require.EqualValues(t, 200, status.TotalKey)

	code, _, stderr := s.run("get", s.newer, "--decrypt", "--out", filepath.Join(s.dir, "by-ichor"))
	require.Equal(t, cli.ExitOK, code, stderr)
	one, err := os.ReadFile(filepath.Join(s.dir, "etcd.snapshot"))
	require.NoError(t, err)
	two, err := os.ReadFile(filepath.Join(s.dir, "by-ichor"))
	require.NoError(t, err)
	require.True(t, bytes.Equal(one, two))
}
