package runop

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// DefaultLife is how long an operation may wait to start by default.
const DefaultLife = 24 * time.Hour

// Draft is an operation that is written and not signed yet.
type Draft struct {
	Operation *schema.TalosOperation
	Target    *Target
	// Path is the file's path in the repository, and Data is its content.
	Path string
	Data []byte
	// Override reports whether the signature must use the override namespace.
	Override bool
}

// Options configures [Write].
type Options struct {
	Now time.Time
	// Folder is the repository directory for operations.
	Folder string
	// State is the cluster's state, or nil if it was not read.
	State *clusterstate.State
	// StateID is the ID of the state if this computer runs the operation. An agent's ID is taken from State.
	StateID string
	// Taken reports whether a name is already in use.
	Taken func(name string) bool
}

// Write drafts an operation file in memory.
func Write(target *Target, request Request, options Options) (*Draft, error) {
	if !utf8.ValidString(request.Reason) || strings.ContainsFunc(request.Reason, unicode.IsControl) {
		return nil, usage("write it as one line of text", "the reason contains a line break, a control character or invalid UTF-8")
	}
	override, err := target.complete(&request, options.State)
	if err != nil {
		return nil, err
	}
	spec, err := specOf(target, request, options)
	if err != nil {
		return nil, err
	}
	override = override || spec.NeedsOverride()
	if err := checkLife(request.Life, spec, override); err != nil {
		return nil, err
	}
	name := nameFor(request, target, options)
	data := encode(name, spec)
	op, refusal := operation.Read(name+".yaml", data)
	if refusal != nil {
		return nil, usage("correct the arguments", "cannot create the operation: %s", refusal.Message)
	}
	if refusal := operation.CheckTimes(op.Spec, override, options.Now); refusal != nil {
		return nil, usage("change --expires", "%s", refusal.Message)
	}
	op.Source.File = path.Join(options.Folder, name+".yaml")
	return &Draft{Operation: op, Target: target, Path: op.Source.File, Data: data, Override: override}, nil
}

func checkLife(life time.Duration, spec schema.OperationSpec, override bool) error {
	most, why := operation.MaxLife(spec, override)
	switch {
	case life < time.Minute:
		return usage("use a longer --expires, such as 24h", "the operation would expire after %s, before an agent could see it", life)
	case life > most:
		return usage("use a shorter --expires", "the operation would be valid for %s, but %s", life, why)
	}
	return nil
}

// specOf says what the operation asks for.
func specOf(target *Target, request Request, options Options) (schema.OperationSpec, error) {
	cluster := target.Cluster.Object
	created := options.Now.UTC().Truncate(time.Second)
	spec := schema.OperationSpec{ClusterRef: schema.ClusterRef{Name: cluster.Metadata.Name, ID: cluster.Spec.ID}, Kind: request.Kind, CreatedAt: created,
		ExpiresAt: created.Add(request.Life.Truncate(time.Second)), Reason: request.Reason}
	spec.StateID = signedFor(options)
	t := request.Type()
	if t.Body == "" {
		return spec, fmt.Errorf("run-op cannot create %s operations", request.Kind)
	}
	var err error
	if t.Kind == schema.OperationEtcdRestore {
		spec.EtcdRestore, err = target.restore(request, options.State)
		return spec, err
	}
	if t.Kind == schema.OperationAdoptCluster {
		spec.AdoptCluster = new(schema.AdoptionOf(target.Cluster.Machines))
		if spec.AdoptCluster.Machines == 0 {
			err = usage("set uuid and 'approved: true' on its machines", "%s has no approved machines", cluster.Metadata.Name)
		}
		return spec, err
	}
	if t.Kind == schema.OperationShutdown {
		machines := core.ShutdownMachines(target.Cluster, options.State)
		if len(machines) == 0 {
			err = usage("name another cluster with --cluster", "%s has no approved machines", cluster.Metadata.Name)
		}
		spec.Shutdown = schema.ShutdownOf(request.Confirm, machines)
		return spec, err
	}
	if t.Action == schema.ActionUpgrade && request.Image == "" && target.Machine != nil {
		request.Image = cluster.Spec.Target(target.Machine.Spec).Image
	}
	// The body takes its values from the fields of the same name.
	values := struct {
		Request
		MachineRef schema.MachineRef
		BackupRef  schema.NameRef
		Operation  string
	}{Request: request, Operation: request.Target}
	switch t.Target {
	case schema.TargetMachine:
		values.MachineRef, err = target.ref(request, options.State)
	case schema.TargetBackup:
		values.BackupRef.Name = target.Backup.Metadata.Name
	}
	body := fieldNamed(&spec, t.Body)
	body.Set(reflect.New(body.Type().Elem()))
	for _, field := range reflect.VisibleFields(body.Type().Elem()) {
		body.Elem().FieldByIndex(field.Index).Set(fieldNamed(&values, field.Name))
	}
	return spec, err
}

// signedFor returns the ID of the state that an operation names, or "" if it is not known.
func signedFor(options Options) string {
	if options.State == nil {
		return options.StateID
	}
	return cmp.Or(options.StateID, options.State.StateID)
}

// fieldNamed returns a field of the struct that pointer points to, ignoring case.
func fieldNamed(pointer any, name string) reflect.Value {
	return reflect.ValueOf(pointer).Elem().FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, name) })
}

// ref names the machine as Git declares it, else as the state remembers it.
func (t *Target) ref(request Request, state *clusterstate.State) (schema.MachineRef, error) {
	ref := schema.MachineRef{Name: request.Target, UUID: strings.ToLower(request.UUID)}
	switch {
	case t.Machine != nil && t.Machine.Spec.UUID == "":
		return ref, usage("set its spec.uuid", "%s has no UUID in Git, which an operation needs to identify it", ref.Name)
	case t.Machine != nil && ref.UUID != "" && !strings.EqualFold(t.Machine.Spec.UUID, ref.UUID):
		return ref, usage("omit --uuid, or name the intended machine", "Git declares %s with UUID %s, but --uuid is %s", ref.Name, t.Machine.Spec.UUID, ref.UUID)
	case t.Machine != nil:
		ref.UUID = t.Machine.Spec.UUID
	case ref.UUID == "" && state != nil && state.Machines[ref.Name] != nil && state.Machines[ref.Name].UUID != "":
		ref.UUID = state.Machines[ref.Name].UUID
	case ref.UUID == "" && state != nil:
		return ref, usage("check 'ichor status', or pass --uuid", "machine %s of %s is not in Git or in the state", ref.Name, t.Cluster.Name())
	case ref.UUID == "":
		return ref, usage("pass --state URL or --uuid", "%s is not in Git, so its UUID is unknown", ref.Name)
	}
	return ref, nil
}

// restore names every wanted control plane with the UUID that Git declares: those that are restored on, and those that are off for good.
func (t *Target) restore(request Request, state *clusterstate.State) (*schema.RestoreOperation, error) {
	asked := request.Restore
	restore := &schema.RestoreOperation{BackupRef: schema.NameRef{Name: t.Backup.Metadata.Name}, Snapshot: asked.Snapshot, Confirm: request.Confirm,
		ControlPlanes: map[string]string{}, LocalDataLoss: asked.LocalDataLoss, AcceptUnlisted: asked.AcceptUnlisted, AcceptOlder: asked.AcceptOlder,
		RequireCopy: asked.RequireCopy, AcceptNoCopy: asked.AcceptNoCopy,
		KubernetesVersion: asked.KubernetesVersion, Target: asked.Target}
	if asked.PlainRevision {
		no := false
		restore.RevisionBump = &no
	}
	for _, m := range t.Cluster.Machines {
		name := m.Metadata.Name
		off := slices.Contains(asked.Without, name)
		if m.Spec.Role != schema.RoleControlPlane || !m.Spec.Approved && !off || isRemoved(state, name) {
			continue // one that isn't approved may have etcd data all the same, and be off for good
		}
		if !off {
			restore.ControlPlanes[name] = m.Spec.UUID
			continue
		}
		if m.Spec.UUID == "" {
			return nil, usage("set its spec.uuid, or omit it from --without", "%s has no UUID in Git", name)
		}
		if restore.Without == nil {
			restore.Without = map[string]string{}
		}
		restore.Without[name] = m.Spec.UUID
	}
	for _, name := range asked.Without {
		if restore.Without[name] == "" {
			return nil, usage("omit it, or name a control plane", "--without %s is not a control plane of %s", printable.Text(name), t.Cluster.Name())
		}
	}
	if len(restore.ControlPlanes) == 0 {
		return nil, usage("to recover a lost cluster, run 'ichor restore --recover-cluster'", "no control plane of %s is left to restore on", t.Cluster.Name())
	}
	if _, restored := restore.ControlPlanes[asked.Target]; asked.Target != "" && !restored {
		return nil, usage("use one of "+strings.Join(slices.Sorted(maps.Keys(restore.ControlPlanes)), ", "),
			"--target %s is not a control plane that is being restored", printable.Text(asked.Target))
	}
	return restore, nil
}

// longestName is that of an RFC 1123 label.
const longestName = 63

var notInNames = regexp.MustCompile(`[^a-z0-9-]+`)

// nameFor gives <yyyymmdd>-<action>-<target>, with a number behind it where that is taken.
func nameFor(request Request, target *Target, options Options) string {
	what := string(request.Kind)
	if request.Kind == schema.OperationNode {
		what = request.Action
	}
	on := request.Target
	if request.Kind == schema.OperationEtcdRestore || request.Type().Target == schema.TargetCluster {
		on = target.Cluster.Name()
	} else if target.Backup != nil {
		on = target.Backup.Metadata.Name
	}
	base := notInNames.ReplaceAllString(strings.ToLower(options.Now.UTC().Format("20060102")+"-"+what+"-"+on), "-")
	for n := 1; ; n++ {
		number := ""
		if n > 1 {
			number = fmt.Sprintf("-%d", n)
		}
		name := strings.TrimRight(base[:min(len(base), longestName-len(number))], "-") + number
		if options.Taken == nil || !options.Taken(name) {
			return name
		}
	}
}
