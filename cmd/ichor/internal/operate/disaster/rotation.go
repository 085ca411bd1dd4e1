package disaster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// selectCAs decides which CAs new configs get if the checkout has a next secrets bundle. The state
// knows best, then the machines that survived, then the newest snapshot.
func (r *Recovery) selectCAs(ctx context.Context) error {
	declared := r.source.Bundle
	rotation := declared.Rotation()
	if rotation == (secretbundle.Rotation{}) {
		return nil
	}
	state, err := r.loadState(ctx)
	if err != nil {
		return err
	}
	bundle, err := bundles.Select(declared, state)
	evidence := "the state"
	if err != nil || len(state.Cluster.CAs) == 0 {
		var stage secretbundle.CAStage
		stage, evidence = r.stageWithoutState(ctx, declared)
		bundle = declared.At(stage)
	}
	r.source.Bundle = bundle
	which := "current"
	if bundle.CAs()[rotation.Authority.Key()] == rotation.To {
		which = "next"
	}
	r.source.Noticef("Using the %s CA of the %s secrets bundle, according to %s", rotation.Authority.Title(), which, evidence)
	return nil
}

func (r *Recovery) stageWithoutState(ctx context.Context, declared *secretbundle.Bundle) (stage secretbundle.CAStage, evidence string) {
	client := talos.NewClient(declared, talos.ClientOptions{Clock: r.Clock, Scrubber: r.source.Scrubber})
	defer client.Close()
	rotation := declared.Rotation()
	if stage, evidence := r.stageOfSurvivors(ctx, client, rotation); evidence != "" {
		return stage, evidence
	}
	if len(r.marker.snapshots) == 0 {
		return secretbundle.CAOld, "spec.secrets; if the rotation had completed, run 'ichor secrets rotate --finish' first"
	}
	if cas := r.marker.snapshots[0].CAs; slices.Contains([]string{cas.Talos, cas.Kubernetes, cas.Etcd}, rotation.To) {
		stage = secretbundle.CADrop
	}
	return stage, "the newest snapshot"
}

// stageOfSurvivors asks workers only if no control plane shows a stage, because workers are less
// trusted: one that claimed a later stage would make the control planes drop the CA in use.
func (r *Recovery) stageOfSurvivors(ctx context.Context, nodes reconcile.Observer, rotation secretbundle.Rotation) (stage secretbundle.CAStage, evidence string) {
	shownBy := func(machines []recovery.Machine) (secretbundle.CAStage, bool) {
		var targets []talos.Target
		for _, m := range machines {
			targets = append(targets, talos.Target{Name: m.Name, Endpoint: m.Endpoint})
		}
		return bundles.ShownStage(rotation, reconcile.Observe(ctx, nodes, targets, core.DefaultTiming()))
	}
	if stage, shown := shownBy(slices.Concat(r.machines, r.others())); shown {
		return stage, "the control planes that still run"
	}
	if stage, shown := shownBy(r.workers); shown {
		return stage, "the machines that still run"
	}
	return secretbundle.CAOld, ""
}

// dropEarlierCAs removes what a snapshot may have brought back of an earlier Kubernetes CA. A failure
// does not fail the recovery.
func (r *Recovery) dropEarlierCAs(ctx context.Context, p *Proposal, api recovery.Kubernetes) {
	cas := bundles.Authorities(r.source.Bundle)
	// A resumed recovery may no longer have the snapshot's index entry; its time then decides.
	var listed *backup.Snapshot
	if p.Snapshot != nil {
		listed = p.Snapshot.Listed
	}
	client, able := api.(*kube.Client)
	rotated := slices.Contains(restorecheck.RotatedSince(cas, p.Marker.Snapshot.Name, listed), "Kubernetes")
	if !rotated && !restorecheck.KubernetesCAReplaced(cas) {
		return
	}
	err := errors.New("there is no Kubernetes client")
	if able {
		prune, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		err = client.PruneClientCAs(prune, cas["kubernetes"].SHA256, "")
	}
	if err != nil {
		r.progress(fmt.Sprintf("the controller manager and the scheduler may accept an earlier Kubernetes CA (%s); run '%s'", err, kube.PruneClientCAsCommand))
	}
	if !able || !rotated {
		return
	}
	r.progress("restarting kube-proxy, the CNI, CoreDNS and certificate approvers with the current Kubernetes CA")
	ctx, cancel := context.WithTimeout(ctx, r.Timing.Converge)
	defer cancel()
	older, err := client.RestartSystemPods(ctx, cas["kubernetes"].SHA256)
	if err != nil {
		r.progress(fmt.Sprintf("cannot restart the system pods (%s); use 'kubectl rollout restart'", err))
	} else if len(older) > 0 {
		r.progress(kube.DescribeOlderPods(older))
	}
}
