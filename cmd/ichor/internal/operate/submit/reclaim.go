package submit

import (
	"context"
	"fmt"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
)

// prepareReclaim reads the machine's disks and pins what is to be erased.
func (p *preparer) prepareReclaim(ctx context.Context) error {
	m := p.target.Machine
	bundle, identities, secretsErr := p.openSecrets() // Maintenance mode needs no secrets.
	client := talos.NewClient(bundle, talos.ClientOptions{Clock: p.Clock, Scrubber: p.Scrubber, ReadOnly: true})
	defer func() { _ = client.Close() }()
	target := talos.Target{Name: m.Metadata.Name, Endpoint: m.Spec.Endpoint, UUID: m.Spec.UUID, Fallbacks: [3]string{m.Spec.MaintenanceEndpoint}, Layouts: true}
	facts := runop.ReclaimFacts{State: p.state, Seen: talos.Locate(target, func(t talos.Target) talos.Observation { return client.Observe(ctx, t) })}
	if facts.Seen.ClientCertificateRequired && secretsErr != nil {
		return failure.New(fmt.Errorf("cannot read the disks of %s without the cluster's secrets: %w", target.Name, p.Scrubber.Error(secretsErr)),
			"set --age-identity to a key that decrypts the secrets bundle")
	}
	if p.store != nil {
		facts.Mark = objectstore.LocationHash(p.store)
	}
	if bundle != nil && facts.Seen.Mode == talos.ModeMaintenance {
		if view := compare.New(p.Workspace.Fleet, p.target.Cluster.Object, bundle, identities, facts.Mark).View(m, facts.Seen); view.DiskProblem != "" {
			facts.RefusedDisk = view.Disk
		}
	}
	draft, err := runop.DraftReclaim(p.target, p.request.Disks, facts)
	if err != nil {
		return requestError(err)
	}
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	draft.CheckOSDs(ctx, func(servers []string) (gate.Kubernetes, error) {
		if secretsErr != nil {
			return nil, secretsErr
		}
		api, err := reconcile.OpenKubernetes(p.Clock.Now)(bundle, servers)
		nodeproxy.Bind(ctx, api)
		return api, err
	})
	p.request.Reclaim = draft.Reclaim
	p.disks = opplan.OperationPlan{Lost: draft.Lost, Warnings: draft.Warnings, Blockers: draft.Blockers}
	return nil
}
