// Package disaster recovers a lost etcd without an agent: [Open], [Recovery.Prepare] and, after the
// user has confirmed the proposal, [Recovery.Run]. It neither prints nor prompts. Proposals and
// errors can quote machines, so scrub them with the source before showing them.
package disaster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
)

// Options configure a recovery.
type Options struct {
	// UseFleet takes the machines and their configs from the source's checkout.
	UseFleet bool
	// Snapshot is a name, or "latest".
	Snapshot string
	// ControlPlanes has entries of the form NAME or NAME=ADDRESS. The default is all approved ones.
	ControlPlanes []string
	// Target is the control plane that recovers etcd, or "" for any.
	Target string
	// CustomEncryption skips the check that the bundle decrypts the Secrets in a file.
	CustomEncryption bool
	// Without are left out. Wipe may lose their etcd data.
	Without, Wipe []string
	// Trusted are the networks in which a first config needs no fingerprint.
	Trusted                         []netip.Prefix
	StartOver, BumpRevision, DryRun bool
	MinRevision                     int64
	SpoolDir, WorkDir               string
	// AcceptOlder permits a snapshot from before a CA rotation, or over one Kubernetes minor version old.
	AcceptOlder bool
	// FromSurvivor restores the newest database among the machines in Wipe instead of a snapshot.
	FromSurvivor bool
	// AcceptNoCopy wipes etcd data even if it cannot be read.
	AcceptNoCopy bool
	// OpenState is nil if the state is lost.
	OpenState func(context.Context) (objectstore.Store, error)
	// RetryCommand and ResumeCommand are quoted in hints. SurvivorCommand and SnapshotCommand are the
	// first with and without --from-survivor.
	RetryCommand, ResumeCommand      string
	SurvivorCommand, SnapshotCommand string
	Progress                         func(string)
	Clock                            clock.WithTickerAndDelayedExecution
	Timing                           recovery.Timing
}

// Recovery is one attempt to recover a cluster.
type Recovery struct {
	Options
	// Name is the cluster's name.
	Name   string
	source *snapshots.Source

	// machines are the control planes to recover. The other four come from the checkout.
	machines, workers []recovery.Machine
	declared          map[string]*schema.TalosMachine
	endpoint          string
	kubernetesVersion string

	marker *markerStore
	client *talos.Client
	nodes  recovery.Nodes
	config func(string, talos.Observation) (recovery.Config, string)
	// These three are unset without a state.
	store objectstore.Store
	state *statefile.Cluster
	mark  string
	// NewState is set if the state is a directory that no agent or run has used, as on a new laptop.
	// Its lock then keeps no agent out, and the machines may name another state.
	NewState bool
	// restoredAt is when the last restore had ended as of Prepare.
	restoredAt time.Time
}

// Open selects the machines and opens the stores. It changes nothing.
func Open(ctx context.Context, source *snapshots.Source, options Options) (*Recovery, error) {
	r := &Recovery{Options: options, Name: source.Cluster, source: source}
	if r.UseFleet {
		if err := r.loadFleet(); err != nil {
			return nil, err
		}
		if err := access.CheckProxy(ctx, source.Fleet); err != nil {
			return nil, err
		}
	} else if r.Name == "" {
		return nil, failure.New(errors.New("the cluster name is required without a checkout"), "set --cluster NAME")
	}
	if err := r.chooseMachines(); err != nil {
		return nil, err
	}
	if err := r.connect(nodeproxy.Select(ctx, r.Name)); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (r *Recovery) connect(ctx context.Context) (err error) {
	if r.OpenState != nil {
		if r.store, err = r.OpenState(ctx); err != nil {
			return err
		}
		r.mark = objectstore.LocationHash(r.store)
		_, err := statefile.ReadHeartbeats(ctx, r.store, 0)
		r.NewState = errors.Is(err, objectstore.ErrNotFound) && setup.StoreHost(r.store) == ""
		if r.state, err = statefile.OpenCluster(r.store, statefile.Options{Name: r.Name, Sealer: r.source.Owner.Sealer, WriterID: objectstore.NewNonce(), Clock: r.Clock}); err != nil {
			return failure.New(err, "")
		}
		if err = r.checkClusterName(ctx); err != nil {
			return err
		}
	}
	if r.marker, err = r.openMarker(ctx); err != nil {
		return err
	}
	if err = r.selectCAs(ctx); err != nil {
		return err
	}
	r.client = talos.NewClient(r.source.Bundle, talos.ClientOptions{Clock: r.Clock, Scrubber: r.source.Scrubber, ReadOnly: r.DryRun})
	r.nodes = recovery.TalosNodes(r.client)
	if !r.UseFleet {
		return nil
	}
	cluster, err := r.source.FindCluster()
	if err != nil {
		return err
	}
	r.nodes = talos.WithFallbacks(r.nodes, r.fallbacks())
	comparer := r.comparer(cluster)
	r.endpoint = comparer.Endpoint()
	r.config = r.firstConfigs(cluster, comparer)
	for _, m := range r.declared {
		r.CustomEncryption = r.CustomEncryption || patchesEncryption(comparer, m, r.source.Bundle)
	}
	access.RedactPatches(r.source.Scrubber, r.source.Fleet, cluster, r.source.Identities)
	return nil
}

// Close releases the connections.
func (r *Recovery) Close() {
	if r.client != nil {
		_ = r.client.Close()
	}
	if r.marker != nil {
		_ = r.marker.close()
	}
	if r.ReadOnly() {
		_ = r.marker.work.Close()
	}
	if r.store != nil {
		_ = r.store.Close()
	}
}

// kubernetes returns a client for the control planes' API servers.
func (r *Recovery) kubernetes(ctx context.Context, machines []recovery.Machine) (recovery.Kubernetes, error) {
	var servers []string
	for _, machine := range machines {
		servers = append(servers, net.JoinHostPort(talos.Target{Endpoint: machine.Endpoint}.Host(), "6443"))
	}
	if r.endpoint != "" {
		servers = append(servers, r.endpoint)
	}
	api, err := reconcile.OpenKubernetes(r.Clock.Now)(r.source.Bundle, servers)
	if err != nil {
		return nil, failure.New(err, "")
	}
	nodeproxy.Bind(ctx, api)
	return api, nil
}

func (r *Recovery) progress(line string) { r.Progress(r.source.Scrubber.Text(line)) }

// markerStore holds the marker: beside the snapshots, or in WorkDir for a file or a read-only bucket.
type markerStore struct {
	*backup.Marker
	close func() error
	// destination is nil for a file. snapshots are those that it lists, newest first.
	destination *backup.Opened
	snapshots   []backup.Snapshot
	// work holds the marker if the bucket is read-only. shared is then the bucket's own marker, if any.
	work   objectstore.Store
	shared *recovery.Marker
}

func (r *Recovery) openMarker(ctx context.Context) (*markerStore, error) {
	if !r.source.HasDestination() {
		folder, err := objectstore.OpenFolder(r.WorkDir, objectstore.FolderOptions{})
		if err != nil {
			return nil, failure.New(err, "set --work to another directory")
		}
		return &markerStore{Marker: backup.NewMarker(folder, r.source.Owner.Sealer), close: folder.Close}, nil
	}
	destination, err := r.source.Destination(ctx)
	if err != nil {
		return nil, err
	}
	marker := &markerStore{Marker: destination.Marker(), close: destination.Close, destination: destination}
	contents, err := destination.Look(ctx)
	if err != nil {
		_ = destination.Close()
		return nil, failure.New(fmt.Errorf("cannot list the snapshots: %w", err), "use --file to recover from a local snapshot")
	}
	marker.snapshots = contents.Snapshots
	return marker, nil
}
