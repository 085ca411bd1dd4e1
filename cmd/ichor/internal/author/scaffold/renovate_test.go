package scaffold_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
)

// TestRenovate applies the configuration's expressions. With ICHOR_RENOVATE set to the program, it
// also checks the updates that the real Renovate proposes from a local list of releases.
func TestRenovate(t *testing.T) {
	files := map[string][]byte{"renovate.json": scaffold.Renovate}
	for name, talos := range map[string]string{"prod": "v1.12.6", "staging": "v1.13.6"} {
		text, err := scaffold.Cluster{Name: name, ID: "0123456789abcdef", Endpoint: "https://192.0.2.1:6443", TalosVersion: talos,
			KubernetesVersion: "v1.35.2", Contract: "v1.12", ControlPlanes: 1}.YAML()
		require.NoError(t, err)
		files["fleet/clusters/"+name+"/cluster.yaml"] = text
	}
	var config struct {
		CustomManagers []struct{ ManagerFilePatterns, MatchStrings []string }
		PackageRules   []struct{ SeparateMinorPatch bool }
	}
	require.NoError(t, json.Unmarshal(scaffold.Renovate, &config))
	require.True(t, config.PackageRules[0].SeparateMinorPatch, "a refused minor version must not hide patch releases")
	manager := config.CustomManagers[0]
	require.Regexp(t, strings.Trim(manager.ManagerFilePatterns[0], "/"), "fleet/clusters/prod/cluster.yaml")
	var found []string
	for _, match := range regexp.MustCompile(manager.MatchStrings[0]).FindAllStringSubmatch(string(files["fleet/clusters/prod/cluster.yaml"]), -1) {
		found = append(found, strings.Join(match[1:], " "))
	}
	require.Equal(t, []string{"github-releases siderolabs/talos v1.12.6", "docker ghcr.io/siderolabs/kubelet v1.35.2"}, found)

	if program := os.Getenv("ICHOR_RENOVATE"); program != "" {
		require.ElementsMatch(t, []string{
			"renovate/prod-talos-and-kubernetes v1.12.6 v1.13.9", "renovate/prod-talos-and-kubernetes v1.35.2 v1.36.3",
			"renovate/staging-talos-and-kubernetes v1.13.6 v1.14.1", "renovate/staging-talos-and-kubernetes v1.35.2 v1.36.3",
			"renovate/prod-patch-talos-and-kubernetes v1.12.6 v1.12.11", "renovate/prod-patch-talos-and-kubernetes v1.35.2 v1.35.4",
			"renovate/staging-patch-talos-and-kubernetes v1.13.6 v1.13.9", "renovate/staging-patch-talos-and-kubernetes v1.35.2 v1.35.4",
		}, proposedUpdates(t, program, files))
	}
}

// proposedUpdates returns "BRANCH FROM TO" for each update.
func proposedUpdates(t *testing.T, program string, files map[string][]byte) (updates []string) {
	dir := t.TempDir()
	files["releases.txt"] = []byte("v1.12.6\nv1.12.11\nv1.13.6\nv1.13.9\nv1.14.0-rc.1\nv1.14.1\nv1.15.0\nv1.35.2\nv1.35.4\nv1.36.3\nv1.37.0\n")
	files["offline.json"] = []byte(`{"customDatasources": {"local": {"defaultRegistryUrlTemplate": "file://releases.txt", "format": "plain"}},
		"packageRules": [{"matchDepTypes": ["ichor"], "overrideDatasource": "custom.local"}]}`)
	for name, data := range files {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o644))
	}
	cmd := exec.Command(program, "--platform=local", "--dry-run=lookup", "--github-token-warn=false")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "LOG_LEVEL=debug", "LOG_FORMAT=json", "RENOVATE_CONFIG_FILE=offline.json", "RENOVATE_BASE_DIR="+t.TempDir())
	out, err := cmd.Output()
	require.NoError(t, err, string(out))
	for line := range bytes.Lines(out) {
		var entry struct {
			Msg    string
			Config struct {
				Regex []struct {
					Deps []struct {
						CurrentValue string
						Updates      []struct{ BranchName, NewValue string }
					}
				}
			}
		}
		if json.Unmarshal(line, &entry) != nil || entry.Msg != "packageFiles with updates" {
			continue
		}
		for _, file := range entry.Config.Regex {
			for _, dep := range file.Deps {
				for _, update := range dep.Updates {
					updates = append(updates, fmt.Sprint(update.BranchName, " ", dep.CurrentValue, " ", update.NewValue))
				}
			}
		}
	}
	require.NotEmpty(t, updates, string(out))
	return updates
}
