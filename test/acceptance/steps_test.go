package acceptance

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/mod/semver"
)

type step struct {
	name string
	run  func(*cluster, *testing.T)
	// always is set if the step runs even when it is not chosen, and needs names a step that it adds.
	always bool
	needs  string
	// impossible, if set, returns why the step cannot run, or "".
	impossible func(*cluster) string
}

// steps run in this order on one cluster. Each one between the first and the last starts and ends
// with a healthy cluster and a running agent.
var steps = []step{
	{name: "bring-up", run: (*cluster).bringUp, always: true},
	{name: "good-change", run: (*cluster).goodChange},
	{name: "bad-change-and-revert", run: (*cluster).badChange},
	{name: "isolating-route", run: (*cluster).isolatingRoute, impossible: func(c *cluster) string {
		if !c.contractAtLeast("v1.13") {
			return "BlackholeRouteConfig needs Talos 1.13 or later"
		}
		return needsWorker(c)
	}},
	{name: "firewall", run: (*cluster).firewall, impossible: needsWorker},
	{name: "kube-proxy-switch", run: (*cluster).switchKubeProxy, impossible: needsCilium},
	{name: "reboot", run: (*cluster).reboot},
	{name: "hung-kubelet", run: (*cluster).hungKubelet},
	{name: "parallel-workers", run: (*cluster).parallelWorkers, impossible: func(c *cluster) string {
		if len(c.workers()) < 3 {
			return "NODES has fewer than three workers"
		}
		return ""
	}},
	{name: "apply", run: (*cluster).applyWithoutAgent},
	{name: "backup", run: (*cluster).backup},
	{name: "observe", run: (*cluster).observe, needs: "backup"},
	{name: "talos-upgrade", run: (*cluster).upgradeTalos, impossible: func(c *cluster) string {
		return notAnUpgrade("TALOS_UPGRADE", c.talosVersion(), c.talosUpgrade)
	}},
	{name: "migrate", run: (*cluster).migrate, impossible: func(c *cluster) string {
		if c.contractAtLeast("v1.14") || semver.Compare(semver.MajorMinor(c.talosVersion()), "v1.14") < 0 {
			return "it needs Talos 1.14 and an older contract, such as CONTRACT=v1.13"
		}
		return ""
	}},
	{name: "kubernetes-upgrade", run: (*cluster).upgradeKubernetes, impossible: func(c *cluster) string {
		if c.simulated() && c.kubernetesUpgrade != simulatedKubernetes {
			return "the simulator can only upgrade to " + simulatedKubernetes
		}
		return notAnUpgrade("KUBERNETES_UPGRADE", c.kubernetesVersion(), c.kubernetesUpgrade)
	}},
	{name: "talos-ca-rotation", run: (*cluster).rotateTalosCA},
	{name: "kubernetes-ca-rotation", run: (*cluster).rotateKubernetesCA},
	{name: "cluster-shutdown", run: (*cluster).shutDown},
	{name: "live-restore", run: (*cluster).liveRestore, needs: "backup"},
	{name: "removal", run: (*cluster).removal, impossible: needsWorker},
	{name: "total-loss", run: (*cluster).totalLoss, needs: "backup"},
	{name: "wipe", run: (*cluster).tearDown, always: true},
}

func needsWorker(c *cluster) string {
	if len(c.workers()) == 0 {
		return "NODES has no worker"
	}
	return ""
}

func notAnUpgrade(variable, from, to string) string {
	minor := func(version string) (n int) {
		_, _ = fmt.Sscanf(version, "v1.%d", &n) // An invalid version fails the comparison below.
		return n
	}
	if !semver.IsValid(to) || semver.Compare(to, from) <= 0 || minor(to) > minor(from)+1 {
		return fmt.Sprintf("%s is %s, but must be later than %s by at most one minor version", variable, to, from)
	}
	return ""
}

// chooseSteps returns the steps to run. An impossible step is an error if STEPS names it, and is
// otherwise described in skipped.
func (c *cluster) chooseSteps() (chosen []step, skipped []string, _ error) {
	var known []string
	wanted := words(c.steps)
	for _, s := range steps {
		if known = append(known, s.name); s.needs != "" && slices.Contains(wanted, s.name) {
			wanted = append(wanted, s.needs)
		}
	}
	for _, name := range wanted {
		if !slices.Contains(known, name) {
			return nil, nil, fmt.Errorf("STEPS: unknown step %q; the steps are %s", name, strings.Join(known, ", "))
		}
	}
	for _, s := range steps {
		var why string
		if s.impossible != nil {
			why = s.impossible(c)
		}
		switch named := slices.Contains(wanted, s.name); {
		case !named && !s.always && len(wanted) > 0:
		case why == "":
			chosen = append(chosen, s)
		case named:
			return nil, nil, fmt.Errorf("STEPS: %s cannot run: %s", s.name, why)
		default:
			skipped = append(skipped, s.name+": "+why)
		}
	}
	return chosen, skipped, nil
}

func TestSettings(t *testing.T) {
	const one, three = "-control-planes 1 -nodes 127.0.0.1", "-nodes 127.0.0.1,127.0.0.2,127.0.0.3"
	for args, want := range map[string]string{
		"":                            "^cp-1 cp-2 cp-3 w-1 w-2 w-3; bring-up good-change .* wipe; migrate: .*CONTRACT=v1.13$",
		"-contract v1.13":             " migrate .* wipe; $",
		"-contract 1.13":              "CONTRACT must look like",
		"-steps observe":              "; bring-up backup observe wipe; $",
		"-steps total-loss,reboot":    "; bring-up reboot backup total-loss wipe; $",
		one:                           "^cp-1; .*; isolating-route: NODES has no worker firewall: .* kube-proxy-switch: CNI_MANIFEST is not Cilium .* removal: NODES has no worker$",
		three + ",::1":                "^cp-1 cp-2 cp-3 w-1;",
		"-steps rebot":                `unknown step "rebot"; the steps are bring-up, `,
		one + " -steps removal":       "removal cannot run: NODES has no worker",
		"-control-planes 2":           "must be 1 or 3",
		"-nodes 127.0.0.1":            "set CONTROL_PLANES=1",
		three + ",127.0.0.1":          "twice",
		three + ",127.0.1.0/24":       "not an IP address",
		three + " -time-scale 10":     "cannot be combined",
		"-vip 127.0.0.9":              "need NODES",
		one + " -vip 127.0.0.9":       "must be set together",
		one + " -cni-manifest none":   "CNI_MANIFEST: open none",
		one + " -cni-manifest doc.go": "CNI_MANIFEST: doc.go: document 1",

		one + " -vip 127.0.0.1 -vip-link eth0":                      "that no machine has",
		one + " -volume-disk /dev/sda":                              "must differ",
		one + " -approver-manifest a -approver-command b":           "not both",
		"-steps talos-upgrade -talos-upgrade v1.14.0":               "must be later than v1.14.0",
		"-steps talos-upgrade -init-flags --talos-version=v1.12.11": "at most one minor version",
		"-init-flags --talos-version=v1.12.11":                      "; isolating-route: BlackholeRouteConfig needs .* talos-upgrade: ",
	} {
		flags := flag.NewFlagSet("", flag.ContinueOnError)
		c := &cluster{settings: bindSettings(flags)}
		require.NoError(t, flags.Parse(strings.Fields(args)))
		chosen, skipped, err := c.plan()
		if err != nil {
			require.Regexp(t, want, err.Error(), args)
			continue
		}
		var machines, names []string
		for _, m := range c.machines {
			machines = append(machines, m.name)
		}
		for _, s := range chosen {
			names = append(names, s.name)
		}
		require.Regexp(t, want, strings.Join(machines, " ")+"; "+strings.Join(names, " ")+"; "+strings.Join(skipped, " "), args)
	}
}
