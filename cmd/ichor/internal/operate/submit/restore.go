package submit

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate"
)

// observeTimeout bounds each round of observing the control planes.
const observeTimeout = 20 * time.Second

// RestoreSources configure how a restore is prepared. All fields are optional.
type RestoreSources struct {
	// File replaces the request's snapshot. The caller uploads it before [Submit], and closes it.
	File *snapshots.File
	// CredentialsFile holds S3 keys to use instead of the backup's own.
	CredentialsFile string
	// BackupRoot holds the backups that are stored in directories.
	BackupRoot string
	// SpoolDir is a private directory for the snapshot. Without it, the snapshot is not inspected.
	SpoolDir string
	// SkipFetch skips inspecting the snapshot, and SkipObserve skips contacting the control planes.
	// The agent does both regardless.
	SkipFetch, SkipObserve bool
	// RecoverFlags are appended to the recovery command in the plan.
	RecoverFlags string
	// Choose selects among several snapshots, newest first, if the request names none. The default
	// is the newest that is not a pre-restore snapshot.
	Choose func(context.Context, []backup.Snapshot) (backup.Snapshot, error)
	// Progress wraps each download.
	Progress func(name string, size int64, body io.ReadCloser) io.ReadCloser
}

// prepareRestore resolves the snapshot and collects the facts for the plan.
func (p *preparer) prepareRestore(ctx context.Context) error {
	p.known = &opplan.RestoreKnown{Now: p.request.At, RecoverFlags: p.Restore.RecoverFlags}
	bundle, identities, err := p.openSecrets()
	if err != nil && p.Restore.File != nil {
		return failure.New(fmt.Errorf("cannot verify and encrypt the file without the cluster's secrets: %w", p.Scrubber.Error(err)), "set --age-identity FILE")
	}
	if err != nil && p.request.Restore.Snapshot.SHA256 == "" {
		return failure.New(fmt.Errorf("cannot read the snapshots without the cluster's secrets: %w", p.Scrubber.Error(err)),
			"set --age-identity FILE, or set --snapshot NAME and --sha256 HEX from 'ichor backup list -o json' on a "+
				"host with access")
	}
	p.known.NotAsked, p.known.NotOpened = "cannot decrypt the cluster's secrets on this host", "cannot decrypt the cluster's secrets on "+
		"this host"
	if bundle != nil {
		p.known.Authorities = bundles.Authorities(bundle)
		if err := p.readSnapshot(ctx, bundle, identities); err != nil {
			return p.Scrubber.Error(err)
		}
		p.observeControlPlanes(ctx, bundle)
	} else {
		p.known.Unlisted = "the index was not read"
	}
	if p.known.Mark == "" && p.store != nil {
		p.known.Mark = objectstore.LocationHash(p.store)
	}
	p.checkStoreLocations()
	p.request.Restore.RequireCopy = p.promisesCopy()
	p.request.Restore.KubernetesVersion = p.known.Downgrade(p.target.Cluster, p.state)
	return nil
}

// promisesCopy reports whether no member answers, and one has data that can be expected to be copied.
func (p *preparer) promisesCopy() bool {
	b := p.target.Backup
	if p.request.Restore.AcceptNoCopy || b.Spec.Suspend || p.state != nil && p.state.Backups[b.Metadata.Name].SurvivorsUnusable() {
		return false
	}
	survives := false
	for _, seen := range p.known.Seen {
		if seen.Etcd.Members != nil {
			return false
		}
		survives = survives || seen.Etcd.Data == fact.Yes
	}
	return survives
}

// openSecrets decrypts the cluster's secrets bundle and registers it for redaction.
func (p *preparer) openSecrets() (*secretbundle.Bundle, *sealed.Identities, error) {
	identities, err := setup.LoadIdentities(p.IdentityFiles)
	if err != nil {
		return nil, nil, err
	}
	bundle, err := reconcile.OpenBundle(p.Workspace.Fleet, p.target.Cluster.Object, identities)
	access.RedactPatches(p.Scrubber, p.Workspace.Fleet, p.target.Cluster.Object, identities)
	if err != nil {
		return nil, nil, err
	}
	p.Scrubber.Add(bundle.Scalars()...)
	if p.state != nil {
		if bundle, err = bundles.Select(bundle, p.state); err != nil {
			return nil, nil, err
		}
	}
	return bundle, identities, nil
}

// checkStoreLocations records stores that run in the cluster, since the restore takes them down.
func (p *preparer) checkStoreLocations() {
	cluster := p.target.Cluster
	alone := &schema.Fleet{Clusters: []*schema.TalosCluster{cluster.Object}, Machines: cluster.Machines}
	if s3 := p.target.Backup.Spec.Destination.S3; s3 != nil {
		if is := validate.Inside(alone, s3.Endpoint); is != "" {
			p.known.Inside = append(p.known.Inside, fmt.Sprintf("the snapshots are stored at %s, which is %s and "+
				"will be unavailable during the restore; download the snapshot first with 'ichor backup get' and use "+
				"'ichor restore --recover-cluster --file'", s3.Endpoint, is))
		}
	}
	if p.store == nil {
		return
	}
	if host := setup.StoreHost(p.store); host != "" {
		if is := validate.Inside(alone, host); is != "" {
			p.known.Inside = append(p.known.Inside, fmt.Sprintf("the state is stored at %s, which is %s and will be "+
				"unavailable during the restore, stopping the agent; move the state outside the cluster",
				host, is))
		}
	}
}

// observeControlPlanes records the status of the control planes. If none responds, the status is
// unknown, because this host may have no route to them.
func (p *preparer) observeControlPlanes(ctx context.Context, bundle *secretbundle.Bundle) {
	if p.Restore.SkipObserve {
		p.known.NotAsked = "--no-look"
		return
	}
	client := talos.NewClient(bundle, talos.ClientOptions{Clock: p.Clock, Scrubber: p.Scrubber, ReadOnly: true})
	defer func() { _ = client.Close() }()
	state := cmp.Or(p.state, &clusterstate.State{})
	targets := xslices.Filter(core.Targets(p.target.Cluster, state), func(target talos.Target) bool { return target.ControlPlane })
	observed := p.observeWithRetry(ctx, gate.NewNodes(client), targets)
	if rotation := bundle.Rotation(); p.state == nil && rotation != (secretbundle.Rotation{}) {
		// Git does not say which of its two bundles is in use.
		stage, _ := bundles.ShownStage(rotation, observed)
		p.known.Authorities = bundles.Authorities(bundle.At(stage))
	}
	for _, o := range observed {
		if o.Mode != talos.ModeUnknown {
			p.known.Seen, p.known.NotAsked = ops.SeenForRestore(observed), ""
			return
		}
	}
	p.known.NotAsked = "no control plane is reachable from this host"
}

// observeWithRetry retries incomplete observations once, so one slow reply does not change the plan.
func (p *preparer) observeWithRetry(ctx context.Context, nodes reconcile.Observer, targets []talos.Target) map[string]talos.Observation {
	observe := func(targets []talos.Target) map[string]talos.Observation {
		bounded, cancel := context.WithTimeout(ctx, observeTimeout)
		defer cancel()
		return reconcile.Observe(bounded, nodes, targets, core.DefaultTiming())
	}
	complete := func(o talos.Observation) bool { return o.Mode != talos.ModeUnknown && o.Problem == "" }
	observed := observe(targets)
	again := slices.DeleteFunc(slices.Clone(targets), func(t talos.Target) bool { return complete(observed[t.Name]) })
	if len(again) == 0 || ctx.Err() != nil {
		return observed
	}
	p.warnf("incomplete response from %s; retrying once", targetNames(again))
	for name, o := range observe(again) {
		if o.Mode != talos.ModeUnknown || observed[name].Mode == talos.ModeUnknown { // keep a partial observation over none
			observed[name] = o
		}
	}
	return observed
}

func targetNames(targets []talos.Target) string {
	names := xslices.Map(targets, func(t talos.Target) string { return t.Name })
	return strings.Join(names, ", ")
}
