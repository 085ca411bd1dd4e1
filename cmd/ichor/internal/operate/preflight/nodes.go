package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"ichor.maesh.dev/cmd/ichor/internal/author/approval"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
)

const parallelNodes = 32

func (c *checker) checkNodes(ctx context.Context, cluster string, bundle *secretbundle.Bundle) {
	ctx = nodeproxy.Select(ctx, cluster)
	machines := c.fleet.MachinesOf(cluster)
	results := make([]Result, len(machines))
	removed := c.removedMachines(ctx, cluster, bundle)
	var group errgroup.Group
	group.SetLimit(parallelNodes)
	for n, m := range machines {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, c.Timeout)
			defer cancel()
			seen := c.Observe(ctx, bundle, talos.Target{Name: m.Metadata.Name, Endpoint: m.Spec.Endpoint, Links: true})
			if removed[m.Metadata.Name] {
				results[n] = checkRemovedNode(m, seen)
			} else {
				results[n] = c.checkNode(m, seen, bundle != nil)
			}
			return nil
		})
	}
	_ = group.Wait()
	for _, result := range results {
		c.report("node", result)
	}
}

func (c *checker) checkNode(m *schema.TalosMachine, seen talos.Observation, haveSecrets bool) Result {
	name := m.Metadata.Name + " at " + m.Spec.Endpoint
	switch {
	case seen.Mode == talos.ModeMaintenance:
		return c.checkNewNode(name, m, seen)
	case seen.ClientCertificateRequired && !haveSecrets:
		return skipped(name + " is configured; checking it needs the cluster's secrets")
	case c.Personal && seen.DialProblem != "":
		return skipped(fmt.Sprintf("cannot reach %s from this computer, so you cannot read its logs: %s", name, seen.DialProblem))
	case seen.Mode != talos.ModeConfigured || seen.UUID == "":
		return failed(fmt.Errorf("%s: %s", name, cmp.Or(seen.DialProblem, seen.Problem)),
			"check that it is running, belongs to this cluster and is reachable on port 50000")
	case !strings.EqualFold(seen.UUID, m.Spec.UUID):
		return failed(fmt.Errorf("%s has UUID %s, but spec.uuid is %s", name, seen.UUID, m.Spec.UUID), "in "+m.Source.File+", "+reason.WrongMachineRemedy)
	}
	if problem, _ := approval.LinkProblem(c.fleet, m, seen); problem != "" {
		return warned(problem, "correct the link names in its patches")
	}
	if loss := approval.InstallerLoss(c.fleet, m, seen); loss != nil {
		return warned(name+" "+loss.Cause, loss.Remedy)
	}
	return passed("%s runs Talos %s", name, seen.TalosVersion)
}

func (c *checker) checkNewNode(name string, m *schema.TalosMachine, seen talos.Observation) Result {
	candidate, err := approval.Inspect(c.fleet, m, seen, c.Identities)
	links, withheld := approval.LinkProblem(c.fleet, m, seen)
	address, _ := netip.ParseAddr(m.Spec.Host())
	trusted := slices.ContainsFunc(c.Trusted, func(network netip.Prefix) bool { return network.Contains(address.Unmap()) })
	approve := fmt.Sprintf("run 'ichor approve %s --cluster %s --push'", m.Metadata.Name, m.Spec.ClusterRef.Name)
	switch {
	case err != nil:
		return failed(err, "")
	case candidate.BootProblem != "":
		return failed(errors.New(candidate.BootProblem), "then "+approve)
	case withheld:
		return failed(errors.New(links), "correct its network patches; its first config is withheld until then")
	case !m.Spec.Approved:
		return warned(name+" is not approved", approve)
	case !trusted && m.Spec.Fingerprint != seen.Fingerprint && c.Personal:
		return warned(name+" does not match spec.fingerprint, which it must unless the agent trusts its network", approve)
	case !trusted && m.Spec.Fingerprint != seen.Fingerprint:
		return failed(errors.New(name+" does not match spec.fingerprint, which changes at every boot"), approve)
	case candidate.DiskRefused():
		return warned(name+": "+display.Cause(candidate.Install.Problem), remedy.Sentence(candidate.Install.Problem.Remedies()))
	case candidate.Loss != nil:
		return warned(name+" "+candidate.Loss.Cause, candidate.Loss.Remedy)
	case candidate.OtherDisk != "":
		return warned(name+" stays on "+candidate.OtherDisk+", which is not its install disk", "correct spec.install, or erase that disk")
	case links != "":
		return warned(links, "correct the link names in its patches")
	}
	return passed("%s is approved and in maintenance mode", name)
}
