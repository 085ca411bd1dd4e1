package validate_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

func TestRenderChange_InstallDisk(t *testing.T) {
	const (
		toSDB    = "machine: {install: {disk: /dev/sdb}}"
		none     = "machine: {}"
		approved = "  approved: true\n  approvalDecision: {at: 2026-11-29T10:00:00Z, by: alice@example.com}\n"
		again    = "  approved: true\n  approvalDecision: {at: 2026-12-29T10:00:00Z, by: alice@example.com}\n"
		onSDA    = "  install: {disk: /dev/sda, wipe: true}\n"
		conflict = "install-disk: w-1: a patch in patch.yaml selects the install disk /dev/sdb, but spec.install in w-1.yaml declares /dev/sda"
	)
	fleet := func(patch, worker string) *schema.Fleet {
		return input{patch: patch, worker: worker, cluster: []string{"    all:", "    worker:"}}.load(t)
	}
	for name, test := range map[string]struct {
		old, proposed *schema.Fleet
		want          string
	}{
		"an unapproved machine":     {nil, fleet(toSDB, onSDA), "^patch.yaml:1:21: error: " + conflict},
		"a first approval":          {fleet(none, onSDA), fleet(toSDB, onSDA+approved), "error: " + conflict},
		"a new approval":            {fleet(none, onSDA+approved), fleet(toSDB, onSDA+again), "error: " + conflict},
		"the cluster's disk":        {nil, fleet(toSDB, ""), "error: .* in cluster.yaml declares"},
		"a selector":                {nil, fleet("machine: {install: {diskSelector: {size: '> 1GB'}}}", onSDA), "error: .*selects the install disk disk.size"},
		"an installed machine":      {fleet(none, onSDA+approved), fleet(toSDB, onSDA+approved), "warning: " + conflict},
		"a fleet that was valid":    {fleet(toSDB, onSDA+approved), fleet(toSDB, onSDA+again), "warning: " + conflict},
		"a fleet without a base":    {nil, fleet(toSDB, onSDA+approved), "warning: " + conflict},
		"the same disk in both":     {nil, fleet(toSDB, "  install: {disk: /dev/sdb}\n"), ""},
		"a patch with another part": {nil, fleet("machine: {install: {wipe: true}}", onSDA), ""},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := validate.RenderChange(test.old, test.proposed, nil, nil)
			require.NoError(t, err)
			found := ""
			for _, f := range got.Findings {
				if f.Rule == validate.RuleInstallDisk {
					found += f.String()
				}
			}
			require.Regexp(t, test.want, found)
			require.Equal(t, test.want == "", found == "", found)
		})
	}
}
