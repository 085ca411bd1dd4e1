package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/cmd/ichor/internal/command/secretscmd"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/cienv"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/validate"
)

func TestMain(m *testing.M) {
	s3gateway.RunIfChild()
	drill.RunIfChild()
	revision.RunIfChild()
	// Commands that tests start inherit this environment, and must not find the developer's config.
	if strings.Contains(filepath.Base(os.Args[0]), ".test") {
		_ = os.Setenv("ICHOR_CONFIG", "none")
		cienv.Clear()
	}
	secretscmd.GenerateBundle = generateQuickBundle
	testscript.Main(m, map[string]func(){
		"ichor": func() {
			code := run()
			notePeak()
			os.Exit(code)
		},
	})
}

// generateQuickBundle gives the newest contracts an ECDSA service account key. An RSA key takes
// seconds, and the tests create about a hundred clusters. Package talos tests the RSA key.
func generateQuickBundle(contract string) (*secretbundle.Bundle, error) {
	if contract == "v1.13" || contract == "v1.14" || contract == "v1.15" {
		contract = validate.StandInContract
	}
	return secretbundle.Generate(contract)
}

// peakFile names where the command, run by a test, leaves what the kernel knows of its memory.
const peakFile = "ICHOR_TEST_PEAK"

// notePeak is how a test learns the command's own peak: what a process's parent is told of it counts the parent's memory in, which the
// new process shares until it becomes the command.
func notePeak() {
	if file := os.Getenv(peakFile); file != "" {
		if status, err := os.ReadFile("/proc/self/status"); err == nil {
			_ = os.WriteFile(file, status, 0o600) // a test that finds none fails
		}
	}
}
