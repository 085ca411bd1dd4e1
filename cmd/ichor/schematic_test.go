package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
	"ichor.maesh.dev/cmd/ichor/internal/command/setupcmd"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/tier"
)

func TestSchematicPush(t *testing.T) {
	tier.Integration(t)
	const valid = "customization: {}\n"
	other := strings.Repeat("a", 64)
	for name, c := range map[string]struct {
		file          string
		status        int
		reply, stderr string
	}{
		"registered":    {valid, http.StatusCreated, `{"id":"` + schema.EmptySchematic + `"}`, ""},
		"other ID":      {valid, http.StatusCreated, `{"id":"` + other + `"}`, "followed by /" + other},
		"refused":       {valid, http.StatusForbidden, "no access", `status 403: "no access"`},
		"not a factory": {valid, http.StatusOK, "<html>", "did not return a schematic ID"},
		"invalid file":  {"token: x", 0, "", "line 1: field token not found"},
	} {
		t.Run(name, func(t *testing.T) {
			factory := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				if _, password, _ := r.BasicAuth(); r.Method != http.MethodPost || r.URL.Path != "/schematics" || string(body) != valid || password != "hunter2" {
					t.Errorf("unexpected request: %s %s %q", r.Method, r.URL, body)
				}
				w.WriteHeader(c.status)
				fmt.Fprint(w, c.reply)
			}))
			defer factory.Close()
			file := filepath.Join(t.TempDir(), "schematic.yaml")
			require.NoError(t, os.WriteFile(file, []byte(c.file), 0o600))

			var stdout, stderr bytes.Buffer
			a := &cli.App{Terminal: &cli.Terminal{Out: &stdout, Err: &stderr}, Getenv: func(string) string { return "" }}
			code := root.Execute(t.Context(), a, []string{"schematic", "push", file, "--factory", strings.Replace(factory.URL, "//", "//user:hunter2@", 1)})
			require.Equal(t, c.stderr == "", code == cli.ExitOK, stderr.String())
			require.Equal(t, c.stderr == "", stdout.String() == schema.EmptySchematic+"\n")
			require.Contains(t, stderr.String(), c.stderr)
			require.NotContains(t, stderr.String(), "hunter2")
		})
	}
}

func TestSchematicPush_ChecksExtensions(t *testing.T) {
	tier.Integration(t)
	dir, pushed := t.TempDir(), atomic.Int32{}
	file := filepath.Join(dir, "schematic.yaml")
	factory := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/version/v1.13.6/extensions/official":
			fmt.Fprint(w, `[{"name":"siderolabs/iscsi-tools","ref":"r","digest":"d"},{"name":"siderolabs/gone"}]`)
		case "/version/" + setupcmd.DefaultTalosVersion + "/extensions/official":
			fmt.Fprint(w, `[{"name":"siderolabs/iscsi-tools"}]`)
		case "/schematics":
			body, _ := io.ReadAll(r.Body)
			id, _ := schematic.ID(body)
			pushed.Add(1)
			fmt.Fprintf(w, `{"id":%q}`, id)
		default:
			http.NotFound(w, r)
		}
	}))
	defer factory.Close()
	push := func(extension string, registered bool, says string, flags ...string) {
		t.Helper()
		require.NoError(t, os.WriteFile(file, []byte("customization: {systemExtensions: {officialExtensions: ["+extension+"]}}\n"), 0o600))
		var stderr bytes.Buffer
		a := &cli.App{Terminal: &cli.Terminal{Out: io.Discard, Err: &stderr}, Getenv: func(string) string { return "" }}
		code := root.Execute(t.Context(), a, append([]string{"schematic", "push", file, "--factory", factory.URL}, flags...))
		require.Equal(t, registered, code == cli.ExitOK, stderr.String())
		require.Equal(t, registered, pushed.Swap(0) == 1)
		require.Contains(t, stderr.String(), says)
	}
	push("siderolabs/iscsi-tools", true, "")
	push("siderolabs/iscsi-tool", false, `"siderolabs/iscsi-tool"; did you mean "siderolabs/iscsi-tools"?`)
	push("iscsi-tools", false, `did you mean "siderolabs/iscsi-tools"?`)
	push("siderolabs/gone", false, "for Talos "+setupcmd.DefaultTalosVersion)
	push("siderolabs/gone", true, "", "--skip-extension-check")
	push("siderolabs/gone", true, "not checked", "--talos-version", "1.12.0")

	cluster := strings.Replace(fleettest.Cluster("prod", "0123456789abcdef", "10.0.0.1", 1), "install: {", "install: {schematic: {file: schematic.yaml}, ", 1)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte(cluster), 0o600))
	push("siderolabs/gone", true, "")
	push("siderolabs/other", false, "for Talos v1.13.6")
}
