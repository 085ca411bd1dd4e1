package e2e

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
)

// estimate differs between the two commands, because only 'ichor apply' knows the simulator's speed.
var estimate = regexp.MustCompile(`estimate: about \d+ \w+`)

// agreedPlan returns the plan, which 'ichor plan' and 'ichor apply --dry-run' must both print.
func (l laptop) agreedPlan() string {
	l.t.Helper()
	var plan string
	await(l.t, "equal plans", func(context.Context) error { // A machine may change between the two.
		plan = l.brief().run(0, "cd fleet/clusters/prod/machines; ichor plan 2>/dev/null")
		dryRun := l.brief().run(0, "cd fleet; ichor apply --dry-run 2>/dev/null")
		if estimate.ReplaceAllString(strings.TrimSpace(plan), "") != estimate.ReplaceAllString(strings.TrimSpace(dryRun), "") {
			return fmt.Errorf("plan:\n%s\napply --dry-run:\n%s", plan, dryRun)
		}
		return nil
	})
	return plan
}

func TestLaptop_PlanAgreesWithApply(t *testing.T) {
	tier.Program(t, "talosctl")
	l := newLab(t, "127.0.239")
	l.run(0, "git clone -q fleet colleague")

	l.run(0, `cd fleet; printf '  patches: {controlPlane: [{inline: {cluster: {apiServer: {extraArgs: {no-such-flag: x}}}}}]}\n' >> clusters/prod/cluster.yaml`)
	require.Contains(t, l.run(0, "cd fleet; ichor plan"), "no-such-flag", "an uncommitted edit")
	require.Contains(t, l.run(1, "cd fleet; git commit -qam flag; ichor apply --yes"), "RolloutStopped")
	l.run(0, "cd fleet; git revert --no-edit HEAD")
	require.Contains(t, l.agreedPlan(), "nothing would change", "the revert of a change that was rolled back")

	require.Contains(t, l.run(1, "cd colleague; ichor plan"), "which the checkout lacks")
	require.Contains(t, l.run(1, "cd colleague; git fetch -q; ichor plan"), "ahead of HEAD")
	require.Contains(t, l.run(0, "cd colleague; git pull -q; ichor plan"), "nothing would change")

	l.run(0, `cd fleet; ichor apply --yes; ichor talosconfig prod --role admin --out ../talosconfig
talosctl --talosconfig ../talosconfig -e 127.0.239.2 -n 127.0.239.2 patch machineconfig -p '{"machine": {"sysctls": {"vm.swappiness": "5"}}}'`)
	require.Contains(t, l.agreedPlan(), "vm.swappiness", "a hotfix")
	require.Contains(t, l.run(0, "cd fleet; ichor plan --base HEAD"), "nothing would change", "an offline plan")

	l.brief().run(3, `cd fleet; echo '  rollout: {workloads: {settle: 1h}}' >> clusters/prod/cluster.yaml; git commit -qam settle
ichor apply --yes 2> ../apply.log & until grep -qs 'you can stop watching' ../apply.log || ! kill -0 $!; do sleep 0.2; done; kill $!; wait $!`)
	require.Contains(t, l.run(0, "cat apply.log"), "interrupted after the last machine; only the workload check is left")
	l.run(0, "cd fleet; git revert --no-edit HEAD; ichor apply --yes")

	before := l.changes()
	l.run(0, `cd fleet; sed -i -E 's/(kubernetesVersion: v1\.[0-9]+)\.[0-9]+/\1.9/' clusters/prod/cluster.yaml; git commit -qam upgrade`)
	run := l.startProcess("apply", []string{"apply", "--yes", "--fleet", l.path("fleet")}, l.env)
	await(t, "the first call", func(context.Context) error {
		if l.changes() == before {
			return fmt.Errorf("no call yet: %s", run.log)
		}
		return nil
	})
	run.stop(syscall.SIGINT)
	require.Contains(t, l.agreedPlan(), "upgraded", "an interrupted upgrade")
}
