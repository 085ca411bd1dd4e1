package trial

import (
	"slices"
	"strings"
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
func addSettings(earlier, later string) string {
	if earlier == "" || later == "" {
		return ""
	}
	return joinDigests(strings.Fields(earlier + " " + later))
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
func addEdits(earlier, later string) string {
	edits := strings.Fields(earlier)
	for edit := range strings.FieldsSeq(later) {
		name, _, _ := strings.Cut(edit, ":")
		edits = slices.DeleteFunc(edits, func(other string) bool { return strings.HasPrefix(other, name+":") })
		if len(edits) < maxDigests {
			edits = append(edits, edit)
		}
	}
	return strings.Join(edits, " ")
}

// valuesOf returns the second half of each edit. It is the same for a list's entry at any position.
func valuesOf(edits string) (values []string) {
	for edit := range strings.FieldsSeq(edits) {
		_, value, _ := strings.Cut(edit, ":")
		values = append(values, value)
	}
	return values
}

// joinDigests returns the stored form of a list, which is empty if the list is too long to keep.
func joinDigests(digests []string) string {
	if len(digests) > maxDigests {
		return ""
	}
	return strings.Join(digests, " ")
}
