package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// operateBesideUnappliedCommit continues with a lab whose HEAD adds a sysctl that is not applied.
func (l laptop) operateBesideUnappliedCommit(t *testing.T) {
	inFleet := func(code int, script string) string { return l.run(code, "cd fleet; "+script) }
	const queue = "git rev-parse HEAD; git status --porcelain; find ~/.local/state/ichor -path '*/inbox/*'"
	const applied = `ichor status -o json 2>&1 | grep '"applied": "'`

	// HEAD has an unrelated change and does not decode, and the working tree has an edit.
	commit := inFleet(0, applied)
	inFleet(0, "echo '  typo: [' >> clusters/prod/cluster.yaml; git commit -qam typo; git tag typo; echo '# edit' >> clusters/prod/backup.yaml")
	const restore = "cd fleet; ichor restore --live --local-data-loss accepted"
	before := inFleet(0, queue)
	require.Contains(t, l.typed(1, restore+" --snapshot $(basename $(find ../nas -name '*.snapshot.age' | sort | tail -1))", "no"), "nothing was signed")
	inFleet(0, "mkdir -p .git/hooks; ln -s /bin/false .git/hooks/pre-commit")
	require.Contains(t, inFleet(2, "ichor backup now --yes --follow"), "nothing is queued")
	require.Equal(t, before, inFleet(0, "rm .git/hooks/pre-commit; "+queue))

	interrupted := l.run(3, restore+` --confirm prod & until grep -qE '"marked": ?true' ~/.local/state/ichor/prod/state.json; do sleep 0.2; done; kill $!; wait $!`)
	require.Contains(t, interrupted, "without the later changes to prod")
	require.Regexp(t, `(?s)was interrupted.*restored etcd from.*not committed`, inFleet(2, "ichor apply --yes"))
	inFleet(0, "git checkout -q .; git revert --no-edit typo")
	require.Equal(t, commit, inFleet(0, applied))
	out := inFleet(2, "ichor apply")
	require.Contains(t, out, "cannot confirm without a terminal")
	require.Contains(t, out, "2 machines change without a reboot")
	require.NotContains(t, out, "DATA LOSS")

	// With manual reboots, a reboot is meant for the later commits, so the question covers them.
	before = inFleet(0, "echo '  rollout: {reboots: manual}' >> clusters/prod/cluster.yaml; git commit -qam manual; "+queue)
	require.Contains(t, inFleet(3, "ichor node reboot w-1 --yes --follow"), "nothing was signed")
	require.Regexp(t, `(?s)swappiness.*run all of this.*nothing was signed`, l.typed(1, "cd fleet; ichor node reboot w-1 --follow", "n"))
	require.Equal(t, before, inFleet(0, queue))
	require.Equal(t, 1, strings.Count(l.typed(0, "cd fleet; ichor node reboot w-1 --follow", "y"), "[y/N]"))

	require.NotContains(t, l.typed(0, "cd fleet; ichor apply"), "[y/N]")
	inFleet(0, "ichor backup now --yes --follow; ichor status --commit HEAD")

	// HEAD has both a removal and the machine's successor.
	inFleet(0, `ichor node remove w-1 --then reboot --confirm w-1
sed -i -E 's/uuid: .*/uuid: 5d1c7f0e-3b52-4c7a-9e41-0a6f2b8d9c13/; s/approved: true/approved: false/' clusters/prod/machines/w-1.yaml; git commit -qam successor`)
	require.Regexp(t, `(?s)must complete first.*will wipe w-1.*sync: success`, inFleet(0, "ichor apply --yes"))

	logs := l.run(0, "cat ~/.local/state/ichor-logs/*.log")
	require.Contains(t, logs, "starting operation")
	require.NotRegexp(t, `AGE-SECRET-KEY|PRIVATE KEY|LS0tLS1CRUdJTi`, logs)
	require.NotContains(t, logs, l.farm.Node("cp-1").Config().Machine().Security().Token())
}
