package importer

import (
	"bytes"
	"path"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBuild_EncryptsURLsAndTags(t *testing.T) {
	const canary = "c4n4ry"
	for name, patch := range map[string]string{
		"a manifest":    "cluster: {extraManifests: ['https://example.com/" + canary + "/a.yaml']}",
		"a tag":         "machine: {logging: {destinations: [{endpoint: 'tcp://192.0.2.1:514', format: json_lines, extraTags: {a: " + canary + "}}]}}",
		"a signed CNI":  "cluster: {network: {cni: {name: custom, urls: ['https://example.com/a.yaml?sv=1&sig=" + canary + "']}}}",
		"an annotation": "machine: {nodeAnnotations: {hook: 'https://example.com/?k=" + canary + "'}}",
	} {
		// Only a source of plain configs is unclassified.
		for _, unclassified := range []bool{true, false} {
			c, source := newCluster(t, "v1.12", "v1.14.1")
			source.Unclassified = unclassified
			c.patch(t, patch, cp)
			require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
			fleet := mustBuild(t, source)
			var holders []string
			for file, text := range fleet.files {
				if bytes.Contains(text, []byte(canary)) {
					holders = append(holders, path.Ext(file))
				}
			}
			require.Equal(t, []string{".age"}, holders, name)
		}
	}
}

func TestLooksSecret_JudgesAUsersPatch(t *testing.T) {
	for text, want := range map[string]bool{
		"cluster:\n  extraManifests:\n    - https://example.com/a.yaml\n":        true,
		`[{"op": "add", "path": "/cluster/extraManifests/-", "value": "a"}]`:     true,
		"kind: KmsgLogConfig\nurl: tcp://example.com:514/?k=1\n":                 true,
		"# Replaces extraManifests. Is https://example.com/ up?\nmachine: {}\n ": false,
	} {
		require.Equal(t, want, LooksSecret([]byte(text)), text)
	}
}
