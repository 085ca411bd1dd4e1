package approval

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/schema"
)

const (
	header   = "kind: TalosMachine\nmetadata: {name: a}\n"
	block    = header + "spec:\n    clusterRef: {name: prod}\n\n    uuid:   u # räck 1\n"
	decision = `approvalDecision: {at: 2026-11-29T10:00:00Z, by: "me"}`
	approved = block + "    fingerprint: new=\n    approved: true\n    " + decision + "\n"
	other    = "kind: TalosMachine\nmetadata: {name: a}\nspec: {clusterRef: {name: lab}, approved: false}\n---\n"
)

var machine = &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: "a"}, Spec: schema.MachineSpec{
	ClusterRef: schema.ClusterRef{Name: "prod"}, Fingerprint: "new=",
	ApprovalDecision: &schema.ApprovalDecision{At: time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC), By: "me"},
}}

// An empty result means that the edit is refused.
var layouts = map[string][2]string{
	"missing fields":   {block, approved},
	"generated":        {block + "    approved: false" + scaffold.UnapprovedComment + "\n", approved},
	"second document":  {other + block, other + approved},
	"no final newline": {strings.TrimSpace(block), strings.TrimSpace(approved)},
	"CRLF":             {strings.ReplaceAll(block, "\n", "\r\n"), strings.ReplaceAll(approved, "\n", "\r\n")},
	"renewal": {
		block + "    fingerprint: 'old' # keep\n    approved: true\n    approvalDecision:\n      at: \"2020-01-01T00:00:00Z\"\n",
		block + "    fingerprint: new= # keep\n    approved: true\n    approvalDecision:\n      at: 2026-11-29T10:00:00Z\n      by: \"me\"\n",
	},
	"flow style": {
		header + "spec: {x: ü, clusterRef: {name: prod}, uuid: u, approved: false}",
		header + "spec: {x: ü, clusterRef: {name: prod}, fingerprint: new=, uuid: u, " + decision + ", approved: true}",
	},
	"shared value": {block + "    approved: &no false\n    install: {wipe: *no}\n", ""},
	"folded value": {block + "    fingerprint: >-\n      old\n", ""},
	"not declared": {other, ""},
}

func TestRewrite(t *testing.T) {
	for name, layout := range layouts {
		got, err := rewrite([]byte(layout[0]), machine)
		require.Equal(t, layout[1] == "", err != nil, "%s: %v", name, err)
		require.Equal(t, layout[1], string(got), name)
	}
}

func FuzzRewrite(f *testing.F) {
	for _, layout := range layouts {
		f.Add([]byte(layout[0]))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		once, err := rewrite(data, machine)
		if err != nil {
			return
		}
		twice, err := rewrite(once, machine)
		require.NoError(t, err)
		require.Equal(t, string(once), string(twice))
	})
}
