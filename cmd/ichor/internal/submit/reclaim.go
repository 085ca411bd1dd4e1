package submit

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"ichor.maesh.dev/internal/failure"
	"ichor.maesh.dev/internal/nodeproxy"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/statefile"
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
		facts.Mark = statefile.LocationHash(p.store)
	}
	if bundle != nil && facts.Seen.Mode == talos.ModeMaintenance {
		if view := reconcile.NewComparer(p.Workspace.Fleet, p.target.Cluster.Object, bundle, identities, facts.Mark).View(m, facts.Seen); view.DiskProblem != "" {
			facts.RefusedDisk = view.Disk
		}
	}
	draft, err := runop.DraftReclaim(p.target, p.request.Disks, facts)
	if err != nil {
		return requestError(err)
	}
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	draft.CheckOSDs(ctx, func(servers []string) (reconcile.Kubernetes, error) {
		if secretsErr != nil {
			return nil, secretsErr
		}
		api, err := reconcile.OpenKubernetes(p.Clock.Now)(bundle, servers)
		nodeproxy.Bind(ctx, api)
		return api, err
	})
	p.request.Reclaim = draft.Reclaim
	p.disks = reconcile.OperationPlan{Lost: draft.Lost, Warnings: draft.Warnings, Blockers: draft.Blockers}
	return nil
}

// prepareRemoval names the declared volumes that a reset keeps and erases. That needs the rendered
// config; without it, the plan only has the general warning.
func (p *preparer) prepareRemoval() {
	m := p.target.Machine
	if m == nil || p.request.Gone || len(p.IdentityFiles) == 0 {
		return
	}
	bundle, identities, err := p.openSecrets()
	if err != nil {
		return
	}
	rendered, err := reconcile.NewComparer(p.Workspace.Fleet, p.target.Cluster.Object, bundle, identities, "").Render(m, nil, false)
	if err != nil {
		return
	}
	var kept, erased []string
	for _, volume := range rendered.Config.UserVolumeConfigs() {
		if volume.Type().ValueOr(block.VolumeTypePartition) == block.VolumeTypeDirectory {
			erased = append(erased, constants.UserVolumePrefix+volume.Name())
		}
	}
	for _, volume := range talos.DeclaredVolumes(rendered.Config) {
		if !slices.Contains(erased, volume.ID) {
			kept = append(kept, volume.ID)
		}
	}
	if len(kept) > 0 && p.request.EraseSystemDisk {
		p.disks.Warnings = append(p.disks.Warnings, fmt.Sprintf("these volumes of %s are lost if they are on its system disk: %s", m.Metadata.Name, strings.Join(kept, ", ")))
	} else if len(kept) > 0 {
		p.disks.Warnings = append(p.disks.Warnings, fmt.Sprintf("these volumes of %s keep their data: %s", m.Metadata.Name, strings.Join(kept, ", ")))
	}
	if len(erased) > 0 {
		p.disks.Warnings = append(p.disks.Warnings, fmt.Sprintf("these volumes of %s are directories on EPHEMERAL and are lost: %s", m.Metadata.Name, strings.Join(erased, ", ")))
	}
}
