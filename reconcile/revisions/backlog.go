package revisions

import (
	"crypto/sha256"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// backlog finds the commits that a cluster need not validate on its way to the newest one. It finds none
// unless more changes wait than the cluster's history keeps.
//
// Among commits that differ only in the content of patches, the rules see the same base whichever of them
// is accepted, and the other checks use the base only to tolerate its findings. A commit without any
// finding is therefore accepted after each of them, and their own verdicts change nothing.
//
// A commit that is passed over is never applied. If it is recent enough for the history, it must pass
// a spot check, so that a mistake is still reported for the commit that made it.
type backlog struct {
	history *History
	cluster string
	commits []*gitsource.Revision
	at      Position

	// outlines has an element for each commit, but none before the first call of nextAfter.
	outlines []outline
	// isLong is set if more changes wait than the history keeps. recent is then the index of the oldest that it keeps.
	isLong bool
	recent int
	// searched is the index up to which nextAfter has looked.
	searched int
}

// outline is what a backlog keeps of a commit.
type outline struct {
	// frame identifies all of the fleet but the content of patch files. It is zero if a file has a problem.
	frame Digest
	// declared is that of the cluster.
	declared Digest
}

// nextAfter returns the index of the commit to validate after an accepted one.
func (b *backlog) nextAfter(accepted int) int {
	next := accepted + 1
	// Without identities nothing is rendered, so there is little to save.
	if b.history.config.Identities == nil || next < b.searched || len(b.commits) <= b.history.recentChanges {
		return next
	}
	if b.outlines == nil {
		b.readOutlines(accepted)
	}
	if !b.isLong {
		return next
	}
	changes := b.patchChangesAfter(accepted)
	// Each try renders the cluster, so the distance doubles. The first two changes would not repay one.
	for back := 1; back <= len(changes)-2; back *= 2 {
		if n := changes[len(changes)-back]; b.isFlawless(b.commits[accepted], b.commits[n]) {
			return n
		}
	}
	return next
}

// passOver returns the step of a commit that is not validated, and whether the history has room for it.
func (b *backlog) passOver(n int, base *gitsource.Revision) (step Step, recorded bool) {
	step = Step{Base: base, Revision: b.commits[n], Unchecked: true, Touches: b.changesCluster(n), declared: b.outlines[n].declared}
	return step, step.Touches && n >= b.recent
}

// readOutlines starts at a commit that has changed the cluster.
func (b *backlog) readOutlines(from int) {
	b.outlines = make([]outline, len(b.commits))
	var changes []int
	for n := from; n < len(b.commits); n++ {
		commit := b.commits[n]
		b.outlines[n] = outline{b.history.LoadToCompare(commit).frame(), b.history.Load(commit).Declared(b.cluster)}
		b.history.secretsOf(commit) // Otherwise leaksIn would load the commit again.
		if n == from || b.changesCluster(n) {
			changes = append(changes, n)
		}
	}
	b.isLong = len(changes) > b.history.recentChanges
	if b.isLong {
		b.recent = changes[len(changes)-b.history.recentChanges]
	}
}

func (b *backlog) changesCluster(n int) bool {
	return b.outlines[n].declared != b.outlines[n-1].declared
}

// patchChangesAfter returns the commits that change the cluster's patches, from a commit up to the next
// one that changes the fleet in another way or fails the spot check.
func (b *backlog) patchChangesAfter(start int) (changes []int) {
	frame := b.outlines[start].frame
	if frame == (Digest{}) {
		return nil
	}
	checked := b.commits[start]
	for n := start + 1; n < len(b.commits) && b.outlines[n].frame == frame; n++ {
		if n >= b.recent {
			if !b.passesSpotCheck(checked, b.commits[n]) {
				break
			}
			checked = b.commits[n]
		}
		b.searched = n + 1
		if b.changesCluster(n) {
			changes = append(changes, n)
		}
	}
	return changes
}

// isFlawless reports whether a revision is accepted after base, and has no finding that only a base could excuse.
func (b *backlog) isFlawless(base, revision *gitsource.Revision) bool {
	h := b.history
	contents := h.Load(revision)
	alone := h.stops(contents, h.checkAll(nil, contents))
	findings := slices.Concat(alone.Of(b.cluster), h.Validate(base, revision).Of(b.cluster),
		h.change(nil, revision).secrets.Of(b.cluster), h.stateFindings(b.cluster, base, revision, b.at.Evidence))
	if len(findings) > 0 {
		return false
	}
	identities, _ := h.config.Identities() // The caller of Select has checked them.
	findings, err := validate.NewConfigFindings(&schema.Fleet{}, contents.Fleet, b.cluster, identities)
	return err == nil && len(findings) == 0
}

// frame returns outline.frame. It covers all clusters, because rules and policies compare them.
func (c *Contents) frame() Digest {
	if c.whole == (Digest{}) {
		return Digest{}
	}
	var documents, others []string
	patches := map[string]bool{}
	add := func(source *schema.Source, named ...schema.Patch) {
		if len(documents) == 0 || documents[len(documents)-1] != source.File {
			documents = append(documents, source.File)
		}
		for _, patch := range named {
			// The rules refuse a missing file, so that belongs to the frame.
			file := beside(source, patch.File)
			patches[file] = patch.File != "" && contentID(c.Fleet.Tree, file) != ""
		}
	}
	for _, o := range c.Fleet.Clusters {
		add(&o.Source, slices.Concat(o.Spec.Patches.All, o.Spec.Patches.ControlPlane, o.Spec.Patches.Worker)...)
		others = append(others, beside(&o.Source, o.Spec.NextSecrets().File))
	}
	for _, o := range c.Fleet.Machines {
		add(&o.Source, o.Spec.Patches...)
	}
	for _, o := range c.Fleet.Backups {
		add(&o.Source)
	}
	for _, o := range c.Fleet.Operations {
		add(&o.Source)
	}
	for _, o := range c.Fleet.Policies {
		add(&o.Source)
	}
	for _, file := range documents {
		others = append(others, file)
		others = append(others, xslices.Filter(c.Fleet.References(file), func(named string) bool { return !patches[named] })...)
	}
	sum := sha256.New()
	for _, file := range others {
		sum.Write([]byte(file + "\x00" + contentID(c.Fleet.Tree, file) + "\x00"))
	}
	return Digest(sum.Sum(nil))
}
