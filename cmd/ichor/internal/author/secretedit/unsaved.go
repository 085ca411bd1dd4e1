package secretedit

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/utils/diff"
	"github.com/sergi/go-diff/diffmatchpatch"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
)

// baseLine is the first line of an unsaved edit. It identifies the content that was edited.
func (f *File) baseLine() []byte {
	return fmt.Appendf(nil, "# ichor: edit of %x\n", sha256.Sum256(f.Plain))
}

var anyBaseLine = regexp.MustCompile(`^# ichor: edit of [0-9a-f]+\n`)

// SetAside encrypts a text that cannot be saved to a new temporary file, and returns its name.
func (f *File) SetAside(text []byte) (string, error) {
	encrypted, err := sealed.Seal(f.Recipients, append(f.baseLine(), text...))
	if err != nil {
		return "", err
	}
	file, err := os.CreateTemp("", "ichor-unsaved-*.age")
	if err != nil {
		return "", err
	}
	_, err = file.Write(encrypted)
	return file.Name(), errors.Join(err, file.Close())
}

// Resume returns the text of an unsaved edit. If that was an edit of other content, each difference
// from the file is a conflict, which [File.Check] refuses.
func (f *File) Resume(name string) ([]byte, error) {
	_, kept, err := decrypt(name, f.identities)
	if err != nil {
		return nil, err
	}
	if text, sameBase := bytes.CutPrefix(kept, f.baseLine()); sameBase {
		return text, nil
	}
	return markConflicts(f.Plain, anyBaseLine.ReplaceAll(kept, nil)), nil
}

const (
	conflictStart  = "<<<<<<< the file now"
	conflictMiddle = "======="
	conflictEnd    = ">>>>>>> your unsaved edit"
)

func markConflicts(current, edited []byte) []byte {
	var text bytes.Buffer
	var theirs, mine string
	flush := func() {
		if theirs != "" || mine != "" {
			text.WriteString(conflictStart + "\n" + theirs + conflictMiddle + "\n" + mine + conflictEnd + "\n")
		}
		theirs, mine = "", ""
	}
	for _, part := range diff.Do(wholeLines(current), wholeLines(edited)) {
		switch part.Type {
		case diffmatchpatch.DiffDelete:
			theirs += part.Text
		case diffmatchpatch.DiffInsert:
			mine += part.Text
		case diffmatchpatch.DiffEqual:
			flush()
			text.WriteString(part.Text)
		}
	}
	flush()
	return text.Bytes()
}

func wholeLines(text []byte) string { return strings.TrimSuffix(string(text), "\n") + "\n" }

var anyMarker = regexp.MustCompile(`^(<{7} .*|={7}|>{7} .*)$`)

// checkResolved refuses a text with a conflict marker that the file does not have itself.
func (f *File) checkResolved(text []byte) error {
	own := xslices.Map(strings.Split(string(f.Plain), "\n"), strings.TrimSpace)
	for n, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if !anyMarker.MatchString(line) || slices.Contains(own, line) {
			continue
		}
		cause := "the text has a conflict marker"
		if line == conflictStart { // Only Resume writes this one.
			cause = f.name + " has changed since your edit"
		}
		return fmt.Errorf("line %d: %s; keep the lines that you want, and delete the conflict markers", n+1, cause)
	}
	return nil
}
