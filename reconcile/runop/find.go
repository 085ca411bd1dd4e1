package runop

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Request describes the operation that a user wants.
type Request struct {
	Kind schema.OperationKind
	// Action applies to kind node. Target names the machine, backup or operation, and is optional
	// for a backup if there is only one.
	Action, Target string
	// Cluster is optional if Target identifies it or there is only one.
	Cluster string
	// Reason is shown beside the operation.
	Reason string
	// Life is how long it may wait for its start.
	Life time.Duration
	// Confirm is the name that was typed.
	Confirm string

	// Options of kind node.
	Service, Then             string
	AllowLeader, Gone         bool
	SkipDrain, AllowCorrupt   bool
	SkipGates, AllowDowngrade bool
	EraseSystemDisk           bool
	BootEntryChecked          bool
	// Image is the installer of an upgrade. It defaults to what Git declares.
	Image string
	// Disks are the paths that a reclaim names. Reclaim is what it pins; see DraftReclaim.
	Disks   []string
	Reclaim *schema.Reclaim
	// UUID identifies a machine that is no longer in Git.
	UUID string
	// Digest and Pause apply to resume and cancel. They default to the values in the state.
	Digest string
	Pause  int
	// Authority, From and To identify the CAs of a rotation. They come from the secrets bundles.
	Authority, From, To string
	// Restore holds the options of a restore.
	Restore RestoreRequest
}

// Type returns the definition of the requested operation.
func (r Request) Type() schema.OperationType { return r.Kind.Type(r.Action) }

// Option returns a pointer to the field that holds an option of the request's type: a *bool, *int
// or *string.
func (r *Request) Option(option schema.OperationOption) any {
	return fieldNamed(r, option.Field).Addr().Interface()
}

// RestoreRequest holds the options of a restore.
type RestoreRequest struct {
	// Snapshot selects the snapshot and includes the digest of the stored object.
	Snapshot schema.SnapshotRef
	// Without names the control planes that are permanently offline.
	Without []string
	// LocalDataLoss is "accepted", or empty.
	LocalDataLoss string
	// PlainRevision leaves etcd's revision as the snapshot has it.
	PlainRevision bool
	// AcceptUnlisted permits a snapshot that the index doesn't list.
	AcceptUnlisted bool
	// AcceptOlder permits a snapshot from before a CA rotation, or over one Kubernetes minor version old.
	AcceptOlder bool
	// RequireCopy and AcceptNoCopy are as in [schema.RestoreOperation].
	RequireCopy, AcceptNoCopy bool
	// KubernetesVersion is as in [schema.RestoreOperation].
	KubernetesVersion string
	// Target is the control plane that recovers etcd, or "" for any.
	Target string
}

// Target holds the objects in a fleet to which a request refers.
type Target struct {
	Cluster core.Cluster
	// Machine is nil if it is not in Git or the request has no machine.
	Machine *schema.TalosMachine
	Backup  *schema.TalosEtcdBackup
	// Named is the operation that a resume or cancel refers to, or nil if it is not in Git.
	Named *schema.TalosOperation
}

// UsageError reports a request with an unknown name or a missing value.
type UsageError struct {
	Message, Hint string
	// Ambiguous is set if the request matches several objects.
	Ambiguous bool
}

func (e *UsageError) Error() string { return e.Message }

func usage(hint, format string, args ...any) error {
	return &UsageError{Message: fmt.Sprintf(format, args...), Hint: hint}
}

func ambiguous(hint, format string, args ...any) error {
	return &UsageError{Message: fmt.Sprintf(format, args...), Hint: hint, Ambiguous: true}
}

// Find resolves a request against the fleet that was loaded from commit.
func Find(fleet *schema.Fleet, commit string, request Request) (*Target, error) {
	cluster, err := findCluster(fleet, request)
	if err != nil {
		return nil, err
	}
	name := cluster.Metadata.Name
	target := &Target{Cluster: forecast.ClusterOf(fleet, name, commit)}
	switch request.Type().Target {
	case schema.TargetMachine:
		target.Machine = target.Cluster.Machine(request.Target)
		if target.Machine == nil && request.Action != schema.ActionRemove {
			return nil, usage("choose one of them", "%s has no machine %s; it has %s", name, printable.Text(request.Target), machineNames(target.Cluster.Machines))
		}
	case schema.TargetBackup:
		if target.Backup, err = findBackup(target.Cluster, request.Target); err != nil {
			return nil, err
		}
	case schema.TargetOperation:
		target.Named = schema.FindOperation(fleet.Operations, name, request.Target)
	}
	return target, nil
}

func findCluster(fleet *schema.Fleet, request Request) (*schema.TalosCluster, error) {
	names := fleet.ClusterNames()
	slices.Sort(names)
	has := strings.Join(names, ", ")
	if len(names) == 0 {
		return nil, usage("run 'ichor validate' to find errors, or set --path to the fleet directory", "the repository has no valid TalosCluster")
	}
	if request.Cluster != "" {
		if c := fleet.Cluster(request.Cluster); c != nil {
			return c, nil
		}
		return nil, usage("choose one with --cluster", "the repository has no TalosCluster %s; it has %s", printable.Text(request.Cluster), has)
	}
	if len(names) == 1 {
		return fleet.Clusters[0], nil
	}
	found := clustersWith(fleet, request)
	switch {
	case request.Type().Target == schema.TargetCluster:
		return nil, ambiguous("choose one with --cluster", "the repository has several clusters: %s", has)
	case len(found) == 1 && fleet.Cluster(found[0]) != nil:
		return fleet.Cluster(found[0]), nil
	case len(found) > 1:
		return nil, ambiguous("choose one with --cluster", "%s is in several clusters: %s", printable.Text(request.Target), strings.Join(found, ", "))
	}
	return nil, usage("specify the cluster with --cluster", "none of the clusters (%s) has %s", has, what(request))
}

func what(request Request) string {
	if request.Target == "" {
		return "a TalosEtcdBackup"
	}
	return printable.Text(request.Target)
}

// clustersWith are the clusters that have what a request names.
func clustersWith(fleet *schema.Fleet, request Request) []string {
	var found []string
	add := func(cluster, name string) {
		if name == request.Target && !slices.Contains(found, cluster) {
			found = append(found, cluster)
		}
	}
	switch request.Type().Target {
	case schema.TargetBackup:
		for _, b := range fleet.Backups {
			add(b.Spec.ClusterRef.Name, b.Metadata.Name)
		}
	case schema.TargetOperation:
		for _, o := range fleet.Operations {
			add(o.Spec.ClusterRef.Name, o.Metadata.Name)
		}
	default:
		for _, m := range fleet.Machines {
			add(m.Spec.ClusterRef.Name, m.Metadata.Name)
		}
	}
	slices.Sort(found)
	return found
}

func machineNames(machines []*schema.TalosMachine) string {
	const most = 20
	names := xslices.Map(machines, func(m *schema.TalosMachine) string { return m.Metadata.Name })
	if len(names) == 0 {
		return "none"
	}
	return plural.List(names, most)
}

func findBackup(cluster core.Cluster, name string) (*schema.TalosEtcdBackup, error) {
	var names []string
	for _, b := range cluster.Backups {
		if b.Metadata.Name == name || name == "" && len(cluster.Backups) == 1 {
			return b, nil
		}
		names = append(names, b.Metadata.Name)
	}
	switch {
	case len(names) == 0:
		return nil, usage("add one; see docs/fields.md#talosetcdbackup", "%s has no TalosEtcdBackup", cluster.Name())
	case name == "":
		return nil, ambiguous("choose one of them", "%s has %d backups: %s", cluster.Name(), len(names), strings.Join(names, ", "))
	}
	return nil, usage("choose one of them", "%s has no TalosEtcdBackup %s; it has %s", cluster.Name(), printable.Text(name), strings.Join(names, ", "))
}

// complete fills in what a resume or cancel must say and was not given: from the state, else from the file in Git.
func (t *Target) complete(request *Request, state *clusterstate.State) (override bool, err error) {
	if request.Type().Target != schema.TargetOperation {
		return false, nil
	}
	digest := ""
	if t.Named != nil {
		digest, override = operation.Digest(t.Named.Raw), t.Named.Spec.NeedsOverride()
	}
	if op := inState(state, request.Target, request.Digest); op != nil {
		if digest != "" && digest != op.Digest {
			return false, usage("restore the accepted file in Git", "the file of %s in Git has digest %.12s, but the agent accepted %.12s",
				op.Name, digest, op.Digest)
		}
		digest, override = op.Digest, op.Override
		request.Pause = cmp.Or(request.Pause, op.Pause)
	}
	request.Digest = cmp.Or(request.Digest, digest)
	switch {
	case request.Digest == "":
		return false, usage("pass --state URL or --digest; 'ichor operation list' shows the operations", "operation %s of %s is not in Git or in the state",
			printable.Text(request.Target), t.Cluster.Name())
	case request.Kind == schema.OperationResume && request.Pause == 0 && state != nil:
		return false, usage("check its phase with 'ichor operation get'", "%s has never paused, so there is nothing to resume", printable.Text(request.Target))
	case request.Kind == schema.OperationResume && request.Pause == 0:
		return false, usage("pass --state URL, or --pause N with the number from 'ichor operation get'", "cannot tell which pause of %s to resume", printable.Text(request.Target))
	}
	return override, nil
}

// inState finds the newest accepted operation by its name, and its digest where that is given.
func inState(state *clusterstate.State, name, digest string) *clusterstate.OperationState {
	if state == nil {
		return nil
	}
	for _, op := range slices.Backward(state.Operations) {
		if op.Name == name && (digest == "" || op.Digest == digest) && !op.AcceptedAt.IsZero() {
			return op
		}
	}
	return nil
}
