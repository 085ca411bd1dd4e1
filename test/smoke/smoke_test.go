package smoke

import (
	"crypto/ed25519"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/test/support/cienv"
)

// ichor returns the program that Make has built, or builds it.
func ichor(t *testing.T) string {
	if dir := os.Getenv("ICHOR_TEST_PROGRAMS"); dir != "" {
		return filepath.Join(dir, "ichor")
	}
	program := filepath.Join(t.TempDir(), "ichor.exe")
	out, err := exec.Command("go", "build", "-ldflags=-s", "-o", program, "ichor.maesh.dev/cmd/ichor").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return program
}

// newHome returns a home directory with a space in its path, and an environment that selects it.
func newHome(t *testing.T) (string, []string) {
	home := filepath.Join(t.TempDir(), "a user")
	require.NoError(t, os.MkdirAll(filepath.Join(home, ".ssh"), 0o700))
	_, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	key, err := ssh.MarshalPrivateKey(private, "")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(home, ".ssh", "id_ed25519"), pem.EncodeToMemory(key), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(home, ".gitconfig"), []byte("[user]\nname = Test\nemail = test@example.com\n"), 0o600))
	cienv.Clear()
	env := slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "ICHOR_") || strings.HasPrefix(v, "XDG_") || strings.HasPrefix(v, "SSH_")
	})
	return home, append(env, "HOME="+home, "USERPROFILE="+home, "AppData="+filepath.Join(home, "Roaming"), "LocalAppData="+filepath.Join(home, "Local"))
}

func TestQuickStart_Paths(t *testing.T) {
	if testing.Short() {
		t.Skip("it runs the program")
	}
	program := ichor(t)
	home, env := newHome(t)
	run := func(code int, dir string, args ...string) string {
		t.Helper()
		cmd := exec.Command(program, args...)
		cmd.Dir, cmd.Env = dir, env
		out, _ := cmd.CombinedOutput()
		require.Equal(t, code, cmd.ProcessState.ExitCode(), "ichor %s\n%s", args, out)
		return string(out)
	}
	backups := filepath.Join(home, "ichor-backups")
	given := backups
	if runtime.GOOS == "windows" {
		given = "~/ichor-backups" // Its shells do not expand this.
	}
	// The machine stays unapproved, and nothing listens at its address.
	run(0, home, "init", "fleet", "--cluster", "prod", "--control-plane", "cp-1=127.0.0.1:9,4c4c4544-0039-3310-8052-b4c04f4a3258",
		"--endpoint", "https://127.0.0.1:6443", "--backup-to", given, "--save-config", "--commit")
	require.DirExists(t, filepath.Join(backups, "prod"))

	fleet := filepath.Join(home, "fleet")
	run(0, fleet, "validate")
	require.Contains(t, run(3, fleet, "apply", "--yes", "--time-scale", "20"), "no control plane is approved")
	require.Contains(t, run(3, fleet, "status", "--verbose"), "state integrity checked")
	require.Contains(t, run(0, fleet, "plan"), "compared with the applied commit")
	require.Contains(t, run(0, fleet, "backup", "now", "--yes"), "Committed")
	require.Contains(t, run(1, fleet, "agent", "--once"), "prod: OriginUnknown")
}
