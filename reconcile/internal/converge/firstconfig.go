package converge

import (
	"fmt"
	"net/netip"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// conditionRefused is the condition that records a node's rejection of a config.
const conditionRefused = "ConfigRefused"

// approvalKey identifies a machine's approval in the state.
func approvalKey(in *core.Input, m *schema.TalosMachine) string {
	return steps.ApprovedAt(in, m).UTC().Format(time.RFC3339)
}

// firstConfig plans the config for a machine in maintenance mode. That mode is unauthenticated and
// a control plane's config contains every key, so it is sent once per approval, only to a trusted
// fingerprint or network, and only if the install disk exists and is empty.
func firstConfig(in *core.Input, next *statefile.State, m *schema.TalosMachine, seen core.Seen) (*core.Action, core.Verdict) {
	name, memory, key := m.Metadata.Name, next.Machines[m.Metadata.Name], approvalKey(in, m)
	// Older approvals count as used too; otherwise a Git revert would renew one.
	if memory.ConfigSentFor != "" && key <= memory.ConfigSentFor {
		if memory.ConfigSentTo == seen.Fingerprint && memory.ConfigSentTo != "" {
			return nil, core.Verdictf("Configuring", "%s was given its config and has not left maintenance mode yet", name)
		}
		return nil, core.Verdictf("NeedsApproval", "%s (%s) is in maintenance mode although its config was sent, or may have been, "+
			"for the approval of %s: an address and a UUID in Git don't prove that it is the same machine; look at its console and renew "+
			"spec.approvalDecision.at", name, m.Spec.Endpoint, memory.ConfigSentFor)
	}
	if !trusted(in, m, seen) {
		return nil, core.Verdictf("NotTrusted", "%s shows the fingerprint %s, and neither is that its spec.fingerprint nor is %s in a "+
			"trusted network; compare it with the machine's console and set spec.fingerprint, or start the agent with "+
			"--trust-maintenance-network", name, seen.Fingerprint, m.Spec.Endpoint)
	}
	if seen.Config.Problem != "" {
		return nil, core.Verdictf("RenderFailed", "the config of %s can't be rendered: %s", name, seen.Config.Problem)
	}
	if seen.Config.DiskProblem != "" {
		return nil, core.Verdictf("DiskRefused", "%s is not installed: %s", name, seen.Config.DiskProblem)
	}
	attempt := 1
	if refused := core.FindCondition(memory, conditionRefused); refused != nil && memory.ConfigDigest == seen.Config.Wanted {
		if wait := 12 * in.Timing.Retry; in.Now.Sub(refused.Since) < wait {
			return nil, core.Verdict{Reason: conditionRefused, Message: refused.Message}
		}
		attempt = 2
	}
	return &core.Action{
		Kind: core.ActFirstConfig, Machine: name, UUID: seen.UUID, Boot: seen.Fingerprint, Digest: seen.Config.Wanted, Approval: key,
		Facts: map[string]string{"mode": "maintenance"}, Attempt: attempt,
		Why: fmt.Sprintf("%s is in maintenance mode and approved (%s): it gets its first config", name, key),
	}, core.Verdictf("Configuring", "%s is in maintenance mode and about to get its first config", name)
}

func trusted(in *core.Input, m *schema.TalosMachine, seen core.Seen) bool {
	return Trusted(m, seen.Fingerprint, in.TrustedNetworks)
}

// Trusted reports whether a machine in maintenance mode has the declared fingerprint or is in a
// trusted network. An endpoint given as a DNS name is never in a trusted network.
func Trusted(m *schema.TalosMachine, fingerprint string, networks []netip.Prefix) bool {
	if m.Spec.Fingerprint != "" && m.Spec.Fingerprint == fingerprint {
		return true
	}
	address, err := netip.ParseAddr(core.Host(m.Spec.Endpoint))
	if err != nil {
		return false
	}
	for _, network := range networks {
		if network.Contains(address.Unmap()) {
			return true
		}
	}
	return false
}
