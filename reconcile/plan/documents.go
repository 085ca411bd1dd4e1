package plan

import (
	"fmt"
	"reflect"
	"slices"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
)

// documents says what the backups and operations of a change ask for, and which of them the agent leaves alone.
func (c *clusterPlan) documents() {
	before := map[string]*schema.TalosEtcdBackup{}
	for _, b := range backupsOf(c.change.Base, c.name) {
		before[b.Metadata.Name] = b
	}
	var after []string
	for _, b := range backupsOf(c.change.Proposed, c.name) {
		name := b.Metadata.Name
		after = append(after, name)
		was := before[name]
		switch {
		case c.change.Base == nil && (c.stateUnknown || c.state != nil && c.state.Backups[name] != nil):
			c.note("changes to backup %s are shown only with --base", name)
		case was == nil:
			c.backup("new", b)
		case !reflect.DeepEqual(was.Spec, b.Spec):
			c.backup("changed", b)
		default:
			c.rotatedFiles(was, b)
		}
	}
	for _, b := range backupsOf(c.change.Base, c.name) {
		if !slices.Contains(after, b.Metadata.Name) {
			c.out.Backups = append(c.out.Backups, Document{b.Metadata.Name, "removed", c.clean(fmt.Sprintf("%s takes no more snapshots; "+
				"existing snapshots are kept", b.Metadata.Name))})
		}
	}
	if !c.forecastsOperations {
		c.operations()
	}
	for _, f := range forecast.LeftAlone(c.change.Proposed) {
		if f.Cluster == c.name && c.isNew(f.Kind, f.Name) {
			c.note("%s", f.Message)
		}
	}
}

func backupsOf(fleet *schema.Fleet, cluster string) []*schema.TalosEtcdBackup {
	if fleet == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(fleet.Backups), func(b *schema.TalosEtcdBackup) bool { return b.Spec.ClusterRef.Name != cluster })
}

// isNew says whether a backup or operation is one that this plan speaks of.
func (c *clusterPlan) isNew(kind, name string) bool {
	if kind == schema.KindBackup {
		return slices.ContainsFunc(c.out.Backups, func(d Document) bool { return d.Name == name })
	}
	return slices.ContainsFunc(c.out.Operations, func(o Operation) bool { return o.Name == name })
}

func (c *clusterPlan) backup(change string, b *schema.TalosEtcdBackup) {
	where := "the directory " + b.Spec.Destination.Directory + " below the backup root"
	if s3 := b.Spec.Destination.S3; s3 != nil {
		where = fmt.Sprintf("s3://%s/%s at %s", s3.Bucket, s3.Prefix, s3.Endpoint)
	}
	sentence := fmt.Sprintf("etcd snapshots are uploaded to %s on schedule %q (UTC)", where, b.Spec.Cron())
	last, daily, weekly := b.Spec.Kept()
	sentence += fmt.Sprintf("; retention keeps the last %d, %d daily and %d weekly", last, daily, weekly)
	sentence += fmt.Sprintf("; restore drills run on schedule %q", b.Spec.DrillCron())
	if b.Spec.Suspend {
		sentence = fmt.Sprintf("it is suspended, so no snapshots are taken or pruned in %s", where)
	}
	c.out.Backups = append(c.out.Backups, Document{b.Metadata.Name, change, c.clean(sentence)})
}

// operations lists those that neither the base nor the state has.
func (c *clusterPlan) operations() {
	var had []string
	if c.change.Base != nil {
		for _, o := range c.change.Base.Operations {
			if o.Spec.ClusterRef.Name == c.name {
				had = append(had, o.Metadata.Name)
			}
		}
	}
	if c.state != nil {
		for _, o := range c.state.Operations {
			had = append(had, o.Name)
		}
	}
	for _, o := range c.change.Proposed.Operations {
		if o.Spec.ClusterRef.Name != c.name || slices.Contains(had, o.Metadata.Name) {
			continue
		}
		if operation.Forgotten(o.Spec.ExpiresAt, c.options.Now) { // A revert has restored it, and the agent ignores it.
			continue
		}
		// Without a base, every operation that was ever merged is still here.
		if c.change.Base == nil && c.options.Look != nil && !c.options.Now.Before(o.Spec.ExpiresAt) {
			continue
		}
		if c.change.Base == nil && c.stateUnknown {
			c.note("new operations are shown only with --state or --base")
			continue
		}
		namespace := operation.Namespaces(o.Spec, false)[0]
		sign := fmt.Sprintf("it runs only with a signature for namespace %s in %s.sig", namespace, o.Source.File)
		if o.Spec.Type().Target == schema.TargetOperation {
			namespace, sign = "", fmt.Sprintf("it runs only with a signature in %s.sig, for the same namespace as the operation that it names", o.Source.File)
		}
		c.out.Operations = append(c.out.Operations, Operation{Name: o.Metadata.Name, Kind: string(o.Spec.Kind), Namespace: namespace,
			Sentence: c.clean(o.Spec.Summary() + "; " + sign)})
	}
}
