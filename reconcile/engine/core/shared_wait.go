package core

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
)

// RemoveAfter is the exit of a wait for shared files that does not depend on the other cluster.
var RemoveAfter = remedy.Edit("remove spec.rollout.after").When("to continue earlier")

// SharedWait returns why no change starts before the cluster in spec.rollout.after has succeeded, or diag.None.
func (in *Input) SharedWait(s *clusterstate.State) diag.Message {
	after := in.Cluster.Object.Spec.Rollout.After
	if s.SharedWait == nil || after == nil {
		return diag.None
	}
	files := plural.List(s.SharedWait.Files, 3)
	wait := diag.Newf("it waits until the change to %s has succeeded in %s", files, after.Cluster)
	if obstacle := in.promotion.Upstream.obstacle(s.SharedWait.Files, in.promotion.Shared); obstacle != "" {
		wait = diag.Newf("%s (%s)", wait, obstacle)
	} else if in.Foreground {
		wait = wait.With(remedy.Run("ichor apply %s", after.Cluster))
	}
	return wait.With(remedy.Edit("revert the change to %s", files).When("if it is wrong"), RemoveAfter)
}

// obstacle returns why the files cannot succeed in the cluster as it is, or "". u may be nil.
func (u *Upstream) obstacle(files []string, digests map[string]string) string {
	if u == nil {
		return ""
	}
	for _, file := range files {
		if u.Object != nil && digests[file] != "" && !slices.Contains(u.Uses, file) {
			return "it no longer uses " + file
		}
	}
	return cmp.Or(u.Problem, u.Standstill)
}
