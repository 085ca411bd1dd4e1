package trial

import "strings"

// maxDigests bounds the lines or settings that the record keeps of one change.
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

// linesOf returns the sign and a digest of each changed line.
func linesOf(diff string) (digests []string) {
	for _, line := range changedLines(diff) {
		digests = append(digests, line[:1]+shortDigest(line[1:])[:6])
	}
	return digests
}

// addLines returns the value of Part.Lines after a further change. A line that it takes back is dropped.
func addLines(earlier, later string) string {
	if earlier == "" || later == "" {
		return ""
	}
	opposite := strings.NewReplacer("+", "-", "-", "+")
	kept := without(strings.Fields(earlier), strings.Fields(opposite.Replace(later)))
	added := without(strings.Fields(later), strings.Fields(opposite.Replace(earlier)))
	return joinDigests(append(kept, added...))
}

// settingsOf returns a digest of the key of each changed value. All values without a key, such as
// the items of a list, count as one setting.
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
		digests = append(digests, shortDigest(key)[:6])
	}
	return digests
}

// joinDigests returns the stored form of a list, which is empty if the list is too long to keep.
func joinDigests(digests []string) string {
	if len(digests) > maxDigests {
		return ""
	}
	return strings.Join(digests, " ")
}
