// Package shown checks that the output on a page of the manual is what the commands print.
package shown

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

var textBlock = regexp.MustCompile("(?ms)^```text\n(.*?)^```")

// varying matches what differs between two runs. Versions and counts of machines do not.
var varying = regexp.MustCompile(strings.Join([]string{
	`\d{4}-\d\d-\d\dT[\d:]+Z`, `\d{8}T\d{6}Z`, `\d\d:\d\d:\d\d`, `\b(\d+[hms])+\b`, // Times and durations.
	`\b[0-9a-f]{8}[0-9a-f-]{4,}\b`, `[A-Za-z0-9+/]{43}=`, `\b\d+\.\d+\.\d+\.\d+\b`, // IDs, fingerprints and addresses.
	`[\d.]+ [KM]iB +\d+`, `\d+ (events|files)`, `cp-\d`, // Sizes, and the order of control planes.
}, "|"))

func normal(line string) string {
	return strings.Join(strings.Fields(varying.ReplaceAllString(line, "_")), " ")
}

// Read returns the text of a page. PAGE#HEADING selects one section.
func Read(page string) (string, error) {
	file, heading, isSection := strings.Cut(page, "#")
	data, err := os.ReadFile(file)
	if err != nil || !isSection {
		return string(data), err
	}
	_, section, found := strings.Cut(string(data), "## "+heading+"\n")
	if !found {
		return "", fmt.Errorf("%s has no section %q", file, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	return section + "\n", nil
}

// Check returns an error for each line in the text blocks of a page or section that is not a line of
// the output. A line that ends with "..." need only start one.
func Check(page, output string) error {
	text, err := Read(page)
	if err != nil {
		return err
	}
	blocks := textBlock.FindAllStringSubmatch(text, -1)
	if len(blocks) == 0 {
		return fmt.Errorf("%s shows no output", page)
	}
	var printed []string
	for line := range strings.Lines(output) {
		printed = append(printed, normal(line))
	}
	var missing []error
	for _, block := range blocks {
		for line := range strings.Lines(block[1]) {
			want, cut := strings.CutSuffix(normal(line), "...")
			matches := func(got string) bool { return got == want || cut && strings.HasPrefix(got, want) }
			if want != "" && !slices.ContainsFunc(printed, matches) {
				missing = append(missing, fmt.Errorf("%s shows a line that was not printed: %s", page, strings.TrimSpace(line)))
			}
		}
	}
	return errors.Join(missing...)
}
