package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/test/support/tier"
)

// mockFactory marks v1.13.1 as broken. One that is old ignores the parameter broken.
func mockFactory(t *testing.T, old bool) *httptest.Server {
	routes := http.NewServeMux()
	routes.HandleFunc("GET /versions", func(w http.ResponseWriter, r *http.Request) {
		versions := []string{"v1.13.6", "v1.13.7"}
		if r.URL.Query().Get("broken") == "true" && !old {
			versions = []string{"v1.13.1"}
		}
		_ = json.NewEncoder(w).Encode(versions)
	})
	routes.HandleFunc("GET /version/{version}/extensions/official", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `[{"name": "siderolabs/iscsi-tools"}, {"name": "siderolabs/i915"}]`)
	})
	routes.HandleFunc("POST /schematics", func(w http.ResponseWriter, r *http.Request) {
		data, _ := io.ReadAll(r.Body)
		id, _ := schematic.ID(data)
		fmt.Fprintf(w, `{"id": %q}`, id)
	})
	server := httptest.NewServer(routes)
	t.Cleanup(server.Close)
	return server
}

func TestSchematicPush_ChecksVersions(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, c := range map[string]struct {
		old      bool
		from, to string
		want     string
	}{
		"known":                 {false, "v1.13.6", "v1.13.7", `^\S+ has Talos v1.13.7\n$`},
		"known to an older one": {true, "v1.13.6", "v1.13.7", `^\S+ has Talos v1.13.7\n$`},
		"broken":                {false, "v1.13.0", "v1.13.1", `^error: \S+ marks Talos v1.13.1 as broken`},
		"missing":               {true, "v1.13.6", "v1.13.99", `^error: \S+ does not list Talos v1.13.99`},
		"broken and unchanged":  {false, "v1.13.1", "v1.13.1", `^$`},
	} {
		t.Run(name, func(t *testing.T) {
			require.Regexp(t, c.want, runOnChange(t, oneNode{talos: c.from}, oneNode{talos: c.to}, "schematic", "push", "--factory", mockFactory(t, c.old).URL))
		})
	}
}

func TestSchematicPush_SendsEachSchematicToItsOwnFactory(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	server := mockFactory(t, false)
	push := func(after oneNode) string {
		return runOnChange(t, oneNode{}, after, "schematic", "push", "--factory", server.URL)
	}
	own, iscsi := server.Listener.Addr().String()+"/metal-installer", extensions("siderolabs/iscsi-tools")

	require.Regexp(t, `^schematic.yaml is registered with \S+ as [0-9a-f]{64}\n$`, push(oneNode{image: own, schematic: iscsi}))
	require.Regexp(t, `^error: schematic.yaml: .* did you mean "siderolabs/iscsi-tools"`, push(oneNode{image: own, schematic: extensions("siderolabs/iscsi-tool")}))
	require.Regexp(t, `^warning: the images of factory.talos.dev are skipped[^\n]*\n$`, push(oneNode{schematic: iscsi}))
	require.Empty(t, push(oneNode{image: "registry.example.com/custom", talos: "v1.13.99"}))
	require.NotContains(t, push(oneNode{image: own, schematic: extensions("siderolabs/i915-ucode")}), "error", "a former name")
	unchanged := oneNode{image: own, schematic: extensions("siderolabs/unlisted")}
	require.NotContains(t, runOnChange(t, unchanged, unchanged, "schematic", "push", "--factory", server.URL), "error")
	server.Close()
	require.Regexp(t, `^warning: nothing was registered or checked`, push(oneNode{image: own, schematic: iscsi}))
}
