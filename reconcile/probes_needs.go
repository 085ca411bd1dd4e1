package reconcile

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// probeTimeout outlasts Talos's own timeouts for a name lookup and a query.
const probeTimeout = 20 * time.Second

// prober tests one need of a machine. The result has a Doubt if it cannot ask.
type prober func(ctx context.Context, in *core.Input, outside *core.Outside, name string) core.Path

func (pp *pathProbes) probers() map[string]prober {
	return map[string]prober{core.PathTime: pp.reachTimeServer, core.PathRegistry: pp.reachRegistry, core.PathOtherKubelets: pp.reachOtherKubelet}
}

// proof is the last probe of a need.
type proof struct {
	path core.Path
	// of identifies the boot and the config. The result says nothing about any other.
	of string
	// at is when the last probe ended or, before the first, when the config was first seen.
	at    statefile.Instant
	asked bool
}

// due reports whether to probe. One answer settles a need. Each probe waits for half the quiet period:
// the first until a tried config is in effect, and later ones so that no server limits their rate.
func (p proof) due(now statefile.Instant, quiet time.Duration, trying bool) bool {
	if p.path.Works == fact.Yes {
		return false
	}
	return !p.asked && !trying || now.Passed(p.at) >= quiet/2
}

// observeNeeds adds to the outside view what the changed machines show of the needs that they must keep.
func (pp *pathProbes) observeNeeds(ctx context.Context, in *core.Input, outside *core.Outside) {
	if outside == nil {
		return
	}
	now := pp.clocks.Now()
	proofs := map[core.Probe]proof{}
	var due []core.Probe
	for need := range pp.probers() {
		for name := range in.Seen {
			if !core.MustKeep(in, name, need) && !core.InDoubt(in, name, need) {
				continue
			}
			probe := core.Probe{Machine: name, Need: need}
			last := pp.proofs[probe]
			if last.of != instanceOf(in, probe) {
				last = proof{of: instanceOf(in, probe), at: now}
			}
			proofs[probe] = last
			if last.due(now, pp.timing.Quiet, core.Trying(in.State, name)) {
				due = append(due, probe)
			}
		}
	}
	maps.Copy(proofs, pp.probe(ctx, in, outside, due))
	pp.proofs = proofs
	outside.Probed = map[core.Probe]core.Path{}
	for probe, last := range proofs {
		outside.Probed[probe] = last.path
	}
}

// checkBeforeChange checks the needs of the machines that a plan is about to change, because an older
// result could blame the change for an earlier fault. It reports whether there were any.
func (pp *pathProbes) checkBeforeChange(ctx context.Context, in *core.Input, plan core.Plan) bool {
	outside := in.Outside()
	if outside == nil {
		return false
	}
	var kubelets []string
	var probes []core.Probe
	for _, a := range plan.Actions {
		if !core.RecordsPaths(in, a) {
			continue
		}
		if kubeletInstance(in, outside, a.Machine) != "" {
			kubelets = append(kubelets, a.Machine)
		}
		for need := range pp.probers() {
			probes = append(probes, core.Probe{Machine: a.Machine, Need: need})
		}
	}
	var group sync.WaitGroup
	if len(kubelets) > 0 {
		group.Go(func() { pp.checkKubelets(ctx, in, outside, kubelets, nil) })
	}
	pp.renewBaselines(ctx, in, outside, probes)
	group.Wait()
	for _, probe := range probes {
		outside.Probed[probe] = pp.baselines[probe].path
	}
	return len(probes) > 0
}

// renewBaselines repeats no probe of the last moments, because several passes can plan the same change.
func (pp *pathProbes) renewBaselines(ctx context.Context, in *core.Input, outside *core.Outside, probes []core.Probe) {
	now := pp.clocks.Now()
	fresh := map[core.Probe]proof{}
	var due []core.Probe
	for _, probe := range probes {
		last := pp.baselines[probe]
		if last.of == instanceOf(in, probe) && now.Passed(last.at) < pp.timing.Quiet/2 {
			fresh[probe] = last
		} else {
			due = append(due, probe)
		}
	}
	maps.Copy(fresh, pp.probe(ctx, in, outside, due))
	// Nothing resends a lost time query, and its failure would leave the whole change unchecked.
	again := xslices.Filter(due, func(p core.Probe) bool { return p.Need == core.PathTime && fresh[p].path.Works != fact.Yes })
	maps.Copy(fresh, pp.probe(ctx, in, outside, again))
	pp.baselines = fresh
}

// instanceOf returns proof.of.
func instanceOf(in *core.Input, probe core.Probe) string {
	seen := in.Seen[probe.Machine]
	return seen.BootID + seen.Config.Active
}

// probe runs the probes together.
func (pp *pathProbes) probe(ctx context.Context, in *core.Input, outside *core.Outside, probes []core.Probe) map[core.Probe]proof {
	if len(probes) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	paths := make([]core.Path, len(probes))
	var group sync.WaitGroup
	for n, probe := range probes {
		group.Go(func() { paths[n] = pp.probers()[probe.Need](ctx, in, outside, probe.Machine) })
	}
	group.Wait()
	found := make(map[core.Probe]proof, len(probes))
	for n, probe := range probes {
		found[probe] = proof{path: paths[n], of: instanceOf(in, probe), at: pp.clocks.Now(), asked: true}
	}
	return found
}

func (pp *pathProbes) reachTimeServer(ctx context.Context, in *core.Input, _ *core.Outside, name string) core.Path {
	seen, _ := in.Observed(name)
	if seen.Active == nil {
		return core.Path{}
	}
	if c := seen.Active.NetworkTimeSyncConfig(); c != nil && (c.Disabled() || c.BootTimeout() > 0) {
		return core.Path{Works: fact.Yes} // A boot does not depend on the time.
	}
	problem, err := pp.secrets.nodes().CheckTimeServers(ctx, talos.Target{Name: name, Endpoint: in.CurrentEndpoint(name)})
	return pp.pathOf(core.Probe{Machine: name, Need: core.PathTime}, problem, err)
}

func (pp *pathProbes) reachRegistry(ctx context.Context, in *core.Input, _ *core.Outside, name string) core.Path {
	seen, _ := in.Observed(name)
	if seen.Config.Images.Kubelet == "" {
		return core.Path{}
	}
	problem, err := pp.secrets.nodes().CheckRegistry(ctx, talos.Target{Name: name, Endpoint: in.CurrentEndpoint(name)}, seen.Config.Images.Kubelet)
	return pp.pathOf(core.Probe{Machine: name, Need: core.PathRegistry}, problem, err)
}

// pathOf returns the result of a probe. Its texts are fixed, so only the log has an error's own words.
func (pp *pathProbes) pathOf(probe core.Probe, problem string, err error) core.Path {
	if err != nil {
		pp.log.Warn("a path cannot be tested", "machine", probe.Machine, "path", probe.Need, "error", err)
	}
	switch {
	case errors.Is(err, talos.ErrNoConnection): // The observation uses an older connection, which a firewall passes.
		return core.Path{Works: fact.No, LockedOut: true, Problem: core.NoNewConnection, Doubt: "Ichor could not open a new connection to its Talos API"}
	case grpcstatus.Code(err) == codes.PermissionDenied:
		return core.Path{Doubt: "Talos refused the probe"}
	case err != nil:
		return core.Path{Doubt: core.ProbeFailed}
	case problem != "":
		return core.Path{Works: fact.No, Problem: problem}
	}
	return core.Path{Works: fact.Yes}
}
