package trial

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxDigests bounds the settings that the record keeps of one change.
const maxDigests = 128

// changedLines returns the added and removed lines of a redacted diff, with their signs.
func changedLines(diff string) (lines []string) {
	for line := range strings.Lines(diff) {
		header := strings.HasPrefix(line, "+++") || strings.HasPrefix(line, "---")
		if !header && (line[0] == '+' || line[0] == '-') {
			lines = append(lines, line)
		}
	}
	return lines
}

// addSettings returns the value of Part.Lines after a further change. What is not known stays so.
func addSettings(earlier, later []string) []string {
	if len(earlier) == 0 || len(later) == 0 {
		return nil
	}
	return boundDigests(slices.Concat(earlier, later))
}

// settingsOf returns a digest of the key of each changed value. All values without a key, such as
// the items of a list, count as one setting. Values cannot be compared, because a diff hides many of them.
func settingsOf(diff string) (digests []string) {
	for _, line := range changedLines(diff) {
		text := strings.TrimLeft(strings.TrimSpace(line[1:]), "- ")
		if strings.HasSuffix(text, ":") {
			continue // It only opens a section.
		}
		key, _, hasKey := strings.Cut(text, ": ")
		if !hasKey {
			key = ""
		}
		digests = append(digests, keyDigest(key))
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}

func keyDigest(key string) string { return shortDigest(key)[:6] }

// addEdits returns the value of TrialMachine.Edits after a further change. A value that it replaces is no longer a suspect.
func addEdits(earlier, later []clusterstate.Edit) []clusterstate.Edit {
	edits := slices.Clone(earlier)
	for _, edit := range later {
		edits = slices.DeleteFunc(edits, func(other clusterstate.Edit) bool { return other.Setting == edit.Setting })
		if len(edits) < maxDigests {
			edits = append(edits, edit)
		}
	}
	return edits
}

// editsOf returns the settings that a machine's config in Git changes.
func editsOf(view core.ConfigView) (edits []clusterstate.Edit) {
	for edit := range strings.FieldsSeq(view.Edits) {
		setting, value, _ := strings.Cut(edit, ":")
		edits = append(edits, clusterstate.Edit{Setting: setting, Value: value})
	}
	return edits
}

func valuesOf(edits []clusterstate.Edit) []string {
	return xslices.Map(edits, func(e clusterstate.Edit) string { return e.Value })
}

// boundDigests returns nil for a list that is too long to keep.
func boundDigests(digests []string) []string {
	if len(digests) > maxDigests {
		return nil
	}
	return digests
}
