package schema

import (
	"fmt"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestReclaim_Validation(t *testing.T) {
	const disk = "{serial: a, size: 1, erase: [gpt]"
	for body, want := range map[string]string{
		"{mode: running, disks: [" + disk + ", whole: true}]}":        "",
		"{mode: maintenance, fingerprint: f, disks: [" + disk + "}]}": "",
		"{mode: removed}": "",
		"":                "spec.node.reclaim is missing",
		"{mode: running}": "disks is empty",
		"{mode: maintenance, disks: [" + disk + "}]}":               "fingerprint must be set",
		"{mode: removed, fingerprint: f}":                           "and only for it",
		"{mode: running, disks: [" + disk + "}]}":                   "disks[0].whole must be true",
		"{mode: removed, disks: [" + disk + ", whole: true}]}":      "disks[0].whole must be false",
		"{mode: removed, disks: [{size: 1, erase: [gpt]}]}":         "does not identify a disk",
		"{mode: removed, disks: [{serial: a, size: 1, erase: []}]}": "erase is empty",
	} {
		document := edited(operationYAML, "action: reboot", "action: reclaim\n    confirm: w-1")
		if body != "" {
			document += "    reclaim: " + body + "\n"
		}
		_, problems := Load(fstest.MapFS{"a.yaml": {Data: []byte(document)}}, []string{"."})
		if want == "" {
			require.Empty(t, problems, body)
			continue
		}
		require.Len(t, problems, 1, body)
		require.Contains(t, fmt.Sprint(problems[0]), want, body)
	}
}
