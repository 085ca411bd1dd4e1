// Package proposal computes the fleet that merging a branch would give.
package proposal

import (
	"fmt"
	"reflect"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// Proposal is the fleet that would result from a merge.
type Proposal struct {
	Fleet *schema.Fleet
	// Findings report the objects with conflicting changes.
	Findings []validate.Finding
	// Problems are the branch's decode problems that would remain after the merge.
	Problems []schema.Problem
}

// Only returns the part of the fleet that one cluster's configs are rendered from, or the whole fleet if cluster is empty.
func (p Proposal) Only(cluster string) *schema.Fleet {
	if cluster == "" {
		return p.Fleet
	}
	return validate.OnlyCluster(p.Fleet, cluster)
}

// Propose applies the changes from fork to branch onto base, object by object, so an outdated
// branch does not delete or revert anything. An object that cannot be decoded on the branch counts
// as unchanged, and its problem is reported.
func Propose(fork, base, branch *schema.Fleet, problems []schema.Problem) Proposal {
	merged := *branch // with its files, its broken objects and its folders
	p := Proposal{Fleet: &merged}
	tree := newOverlay(fork.Tree, base.Tree, branch.Tree)
	merged.Tree = tree
	m := &merge{fork: fork, base: base, branch: branch, broken: map[objectID]bool{}, brokenFiles: map[string]bool{}}
	merged.Broken = nil
	for _, b := range branch.Broken {
		if tree.fromBase(b.File) && !tree.same(b.File) {
			continue // the base has mended it since, or taken it out
		}
		merged.Broken = append(merged.Broken, b)
		cluster := b.Cluster
		if b.Kind == schema.KindCluster {
			cluster = b.Name
		}
		m.broken[objectID{b.Kind, objectName{cluster, b.Name}}] = true
		m.brokenFiles[b.File] = true
	}
	merged.Unread = xslices.Filter(branch.Unread, func(file schema.Problem) bool {
		wasUnread := func(f *schema.Fleet) bool { return slices.Contains(f.Unread, file) }
		return !wasUnread(fork) || wasUnread(base) // Otherwise the base has corrected it since.
	})
	for _, problem := range problems {
		if tree.fromBase(problem.File) && !tree.same(problem.File) {
			continue // the base has mended it since
		}
		p.Problems = append(p.Problems, problem)
		m.brokenFiles[problem.File] = true
	}
	merged.Clusters = mergeObjects(m, fork.Clusters, base.Clusters, branch.Clusters, func(c *schema.TalosCluster) *part {
		return &part{schema.KindCluster, objectName{c.Metadata.Name, c.Metadata.Name}, &c.Source}
	})
	merged.Machines = mergeObjects(m, fork.Machines, base.Machines, branch.Machines, func(o *schema.TalosMachine) *part {
		return &part{schema.KindMachine, objectName{o.Spec.ClusterRef.Name, o.Metadata.Name}, &o.Source}
	})
	merged.Backups = mergeObjects(m, fork.Backups, base.Backups, branch.Backups, func(b *schema.TalosEtcdBackup) *part {
		return &part{schema.KindBackup, objectName{b.Spec.ClusterRef.Name, b.Metadata.Name}, &b.Source}
	})
	merged.Operations = mergeObjects(m, fork.Operations, base.Operations, branch.Operations, func(o *schema.TalosOperation) *part {
		return &part{schema.KindOperation, objectName{o.Spec.ClusterRef.Name, o.Metadata.Name}, &o.Source}
	})
	merged.Policies = mergeObjects(m, fork.Policies, base.Policies, branch.Policies, func(o *schema.Policy) *part {
		return &part{schema.KindPolicy, objectName{name: o.Metadata.Name}, &o.Source}
	})
	p.Findings = m.findings
	// A conflict in a test refuses nothing, because tests are not part of the desired state.
	merged.PolicyTests = mergeObjects(m, fork.PolicyTests, base.PolicyTests, branch.PolicyTests, func(o *schema.PolicyTest) *part {
		return &part{schema.KindPolicyTest, objectName{name: o.Metadata.Name}, &o.Source}
	})
	return p
}

// part is what merging must know of an object.
type part struct {
	kind string
	objectName
	source *schema.Source
}

type merge struct {
	fork, base, branch *schema.Fleet
	broken             map[objectID]bool
	brokenFiles        map[string]bool
	findings           []validate.Finding
}

// nth tells objects of one name apart: unique-name reports them, and each is merged with its like.
type nth struct {
	objectName
	n int
}

// numbered gives the objects of one kind, and which is which.
func numbered[T any](objects []*T, of func(*T) *part) (ids []nth, found map[nth]*T) {
	found = map[nth]*T{}
	times := map[objectName]int{}
	for _, o := range objects {
		k := of(o).objectName
		id := nth{k, times[k]}
		times[k]++
		ids, found[id] = append(ids, id), o
	}
	return ids, found
}

// mergeObjects merges the objects of one kind: in the order of the branch, then what only the base has.
func mergeObjects[T any](m *merge, fork, base, branch []*T, of func(*T) *part) []*T {
	equal := func(a, b *T) bool {
		if a == b || a == nil || b == nil {
			return a == b
		}
		x, y := *a, *b
		*of(&x).source, *of(&y).source = schema.Source{}, schema.Source{}
		return reflect.DeepEqual(x, y)
	}
	_, inFork := numbered(fork, of)
	onBase, inBase := numbered(base, of)
	onBranch, inBranch := numbered(branch, of)
	var merged []*T
	for _, id := range onBranch {
		was, theirs, mine := inFork[id], inBase[id], inBranch[id]
		switch {
		case equal(mine, theirs):
			merged = append(merged, mine) // where it stands on the branch is where it can be mended
		case equal(mine, was) && theirs != nil:
			merged = append(merged, theirs)
		case equal(mine, was): // removed on the base
		case equal(theirs, was):
			merged = append(merged, mine)
		default:
			m.conflict(of(mine), "changed both on this branch and on the base")
			merged = append(merged, mine)
		}
	}
	for _, id := range onBase {
		was, theirs := inFork[id], inBase[id]
		switch {
		case inBranch[id] != nil:
		case was == nil: // new on the base
			merged = append(merged, theirs)
		case m.unreadable(of(was)):
			merged = append(merged, theirs)
		case !equal(theirs, was):
			m.conflict(of(theirs), "removed on this branch and changed on the base")
			merged = append(merged, theirs)
		}
	}
	return merged
}

// unreadable says whether an object that stood at the fork may still be on the branch, where it can't be read.
func (m *merge) unreadable(p *part) bool {
	return m.broken[objectID{p.kind, p.objectName}] || m.brokenFiles[p.source.File]
}

func (m *merge) conflict(p *part, how string) {
	cluster := p.cluster
	if cluster == "" {
		cluster = m.branch.ClusterFor(p.source.File, "")
	}
	m.findings = append(m.findings, validate.Finding{
		Rule: validate.RuleBothSides, Severity: validate.Error, Position: p.source.Position, Kind: p.kind, Name: p.name, Cluster: cluster,
		Message: fmt.Sprintf("%s %s was %s; merge the base into the branch and resolve the conflict",
			p.kind, p.name, how),
	})
}

// objectName identifies an object within its kind. The cluster is empty for the kinds that belong to none.
type objectName struct{ cluster, name string }

// objectID identifies an object among all kinds.
type objectID struct {
	kind string
	objectName
}
