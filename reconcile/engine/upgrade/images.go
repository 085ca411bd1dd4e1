package upgrade

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// The etcd and CoreDNS images follow Talos unless a patch sets them. Such an image changes like any
// other config field, except that a difference that exists at first sight is held: it may predate
// the adoption, and nobody has asked for it to be rolled out.

// patchableImages are the components whose images a patch can set.
var patchableImages = []render.Component{render.Etcd, render.CoreDNS}

// holdPhase says whether a machine's image follows Git.
type holdPhase int

const (
	// imageUntracked means that no patch has been seen to set the image.
	imageUntracked holdPhase = iota
	// imageFollowsGit means that a new tag in Git is rolled out.
	imageFollowsGit
	// imageHeld means that the tag in Git differed from the running one at first sight.
	imageHeld
)

// imageHold is an entry of [clusterstate.MachineState.HeldImages].
type imageHold struct {
	phase holdPhase
	// tag is the tag in Git that is not rolled out. Only imageHeld has one.
	tag string
}

// holdOf decodes the entry of a component.
func holdOf(memory *clusterstate.MachineState, c render.Component) imageHold {
	tag, stored := memory.HeldImages[string(c)]
	if !stored {
		return imageHold{phase: imageUntracked}
	}
	if tag == "" {
		return imageHold{phase: imageFollowsGit}
	}
	return imageHold{phase: imageHeld, tag: tag}
}

// encodeHolds is the inverse of holdOf. It returns nil if no image is tracked.
func encodeHolds(holds map[render.Component]imageHold) map[string]string {
	entries := map[string]string{}
	for c, hold := range holds {
		if hold.phase != imageUntracked {
			entries[string(c)] = hold.tag
		}
	}
	if len(entries) == 0 {
		return nil
	}
	return entries
}

// allows reports whether the image may move to the tag in Git, which is empty if no patch sets one.
func (h imageHold) allows(target string) bool {
	switch h.phase {
	case imageFollowsGit:
		return target != ""
	case imageHeld:
		return target != h.tag
	}
	return false
}

// next returns the hold after an observation. A tag is empty if its config does not set the image.
func (h imageHold) next(running, target string) imageHold {
	if running == "" && target == "" {
		return imageHold{phase: imageUntracked}
	}
	setsBoth := running != "" && target != ""
	if setsBoth && running != target && !h.allows(target) {
		return imageHold{phase: imageHeld, tag: target}
	}
	return imageHold{phase: imageFollowsGit}
}

// trackImages updates the holds of a machine whose config is known. A hold lasts until the image in Git changes.
func trackImages(memory *clusterstate.MachineState, seen core.Seen) {
	if seen.Config.Active == "" || seen.Config.Wanted == "" {
		return
	}
	if !memory.Managed {
		memory.HeldImages = nil
		return
	}
	holds := map[render.Component]imageHold{}
	for _, c := range patchableImages {
		running := imagename.TagOf(seen.Config.Images.Of(c))
		target := imagename.TagOf(seen.Config.Targets.Of(c))
		holds[c] = holdOf(memory, c).next(running, target)
	}
	memory.HeldImages = encodeHolds(holds)
}

// Unpin removes the versions that may move to the desired images. A nil state holds none.
func Unpin(running render.Versions, desired render.Images, s *clusterstate.State, name string) render.Versions {
	mayMove := func(c render.Component) bool {
		if s == nil {
			return true
		}
		memory := s.Machines[name]
		return memory != nil && holdOf(memory, c).allows(imagename.TagOf(desired.Of(c)))
	}
	if mayMove(render.Etcd) {
		running.Etcd = ""
	}
	if mayMove(render.CoreDNS) {
		running.CoreDNS = ""
	}
	return running
}

func holdsImage(memory *clusterstate.MachineState) bool {
	return slices.ContainsFunc(patchableImages, func(c render.Component) bool { return holdOf(memory, c).phase == imageHeld })
}

// ReleaseImages lets a machine's held images move.
func ReleaseImages(d *steps.Decision, name string) {
	memory := d.Next.Machines[name]
	memory.HeldImages = encodeHolds(map[render.Component]imageHold{
		render.Etcd:    {phase: imageFollowsGit},
		render.CoreDNS: {phase: imageFollowsGit},
	})
	trackImages(memory, d.In.Seen[name])
}
