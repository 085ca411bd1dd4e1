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
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/tier"
	"ichor.maesh.dev/schema"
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
			a := &app{terminal: &terminal{out: &stdout, err: &stderr}, getenv: func(string) string { return "" }}
			code := a.execute(t.Context(), []string{"schematic", "push", file, "--factory", strings.Replace(factory.URL, "//", "//user:hunter2@", 1)})
			require.Equal(t, c.stderr == "", code == exitOK, stderr.String())
			require.Equal(t, c.stderr == "", stdout.String() == schema.EmptySchematic+"\n")
			require.Contains(t, stderr.String(), c.stderr)
			require.NotContains(t, stderr.String(), "hunter2")
		})
	}
}
