// Package settingtext describes a changed setting on one line, and shows no value that its redacted diff hides.
package settingtext

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/talos/machineconfig/meaning"
)

const (
	// maxValue bounds a value in the list of settings. The diff has all of it.
	maxValue = 80
	// maxItems bounds the items that are named of one list.
	maxItems = 25
	// maxKey bounds the search for the end of a key.
	maxKey = 1024
)

// Diff is an index of a redacted diff. The list of settings takes from a config only what the
// diff shows, so that one rule decides what is hidden.
type Diff struct {
	text           string
	added, removed diffSide
	// keys records whether a part of a name is shown. It starts with the keys of all lines.
	keys map[Key]bool
	// inConfig reports whether the redacted desired config shows a key.
	inConfig func(Key) bool
}

// diffSide has the added or the removed lines of a diff.
type diffSide struct {
	values map[string]bool
	// entries has each key with its value, and hidden the keys that have a hidden one. The key of a
	// list's item is "".
	entries map[[2]string]bool
	hidden  map[string]bool
}

// ReadDiff indexes a redacted diff. inConfig reports whether the redacted desired config shows a key.
func ReadDiff(diff string, inConfig func(Key) bool) Diff {
	newSide := func() diffSide { return diffSide{map[string]bool{}, map[[2]string]bool{}, map[string]bool{}} }
	d := Diff{text: diff, added: newSide(), removed: newSide(), keys: map[Key]bool{}, inConfig: inConfig}
	for line := range strings.Lines(diff) {
		text := strings.TrimSpace(line[1:])
		text, isItem := strings.CutPrefix(text, "- ")
		var side diffSide
		switch line[0] {
		case '+':
			side = d.added
		case '-':
			side = d.removed
		}
		if end := strings.Index(text[:min(len(text), maxKey)], ": "); end >= 0 {
			d.keys[Key{text: unquoted(text[:end])}] = true
			side.add(unquoted(text[:end]), text[end+len(": "):])
		}
		if isItem {
			side.add("", text)
		}
	}
	return d
}

func unquoted(text string) string {
	if len(text) > 1 && text[0] == text[len(text)-1] && strings.ContainsAny(text[:1], `"'`) {
		return text[1 : len(text)-1]
	}
	return text
}

// add does nothing on the zero value, which stands for the context.
func (s diffSide) add(key, value string) {
	if s.values == nil {
		return
	}
	if strings.Contains(value, "(hidden") {
		s.hidden[key] = true
		return
	}
	s.values[unquoted(value)] = true
	s.entries[[2]string{key, unquoted(value)}] = true
}

// shows reports whether the lines show every item of the value of a setting with the given key.
func (s diffSide) shows(key string, items []string) bool {
	return !slices.ContainsFunc(items, func(item string) bool {
		if s.hidden[key] {
			return !s.entries[[2]string{key, item}] // Another setting may have the same value.
		}
		return item != "true" && item != "false" && !s.values[item]
	})
}

// hides reports whether a value that the lines do not show is hidden. Otherwise it has several
// lines, or the config does not spell it out.
func (s diffSide) hides(key, value string) bool {
	return s.hidden[key] || s.hidden[""] && !strings.Contains(value, "\n")
}

// keyOf returns the key of a setting's line in a diff.
func keyOf(change meaning.Change) string {
	if n := len(change.Keys); n > 0 && strings.HasSuffix(change.Setting, "."+change.Keys[n-1]) {
		return change.Keys[n-1]
	}
	return change.Setting[strings.LastIndex(change.Setting, ".")+1:]
}

// OnlyWanted returns a Diff that shows no earlier value.
func (d Diff) OnlyWanted() Diff {
	d.removed = diffSide{}
	return d
}

// Describe returns the name of a setting, with those of its values that the diff shows.
func (d Diff) Describe(change meaning.Change) string {
	name, key := d.name(change), keyOf(change)
	wasItems, isItems := meaning.Items(change.Before), meaning.Items(change.After)
	if added, removed := listChanges(wasItems, isItems); len(added)+len(removed) > 0 {
		if d.added.shows(key, added) && d.removed.shows(key, removed) {
			return ItemChanges(name, added, removed)
		}
	}
	showsWas, showsIs := d.removed.shows(key, wasItems), d.added.shows(key, isItems)
	was, is := cmp.Or(change.Before, "unset"), cmp.Or(change.After, "unset")
	switch {
	case !showsIs && change.Before == "":
		return name + " is set"
	case !showsIs, showsWas && was == is:
		return name + " changes"
	case !showsWas && d.removed.hides(key, change.Before):
		return fmt.Sprintf("%s: %s (was hidden)", name, printable.Truncate(is, maxValue))
	case !showsWas, change.Before == "":
		return fmt.Sprintf("%s: %s", name, printable.Truncate(is, maxValue))
	}
	return describeValues(name, was, is)
}

// listChanges returns the items that a list gains and loses. A single value is not a list.
func listChanges(was, is []string) (added, removed []string) {
	if len(was) == 0 || len(is) == 0 || max(len(was), len(is)) == 1 {
		return nil, nil
	}
	return xslices.Without(is, was), xslices.Without(was, is)
}

// describeValues shortens long values to the part that differs.
func describeValues(name, was, is string) string {
	if max(len(was), len(is)) > maxValue {
		// Flags such as feature-gates have a list in one string.
		wasItems, isItems := strings.Split(was, ","), strings.Split(is, ",")
		added, removed := listChanges(wasItems, isItems)
		if len(added)+len(removed) > 0 && len(added) < len(isItems) {
			return ItemChanges(name, added, removed)
		}
		was, is = fromDifference(was, is)
	}
	return fmt.Sprintf("%s: %s (was %s)", name, printable.Truncate(is, maxValue), printable.Truncate(was, maxValue))
}

// fromDifference drops most of a long common start of two texts.
func fromDifference(a, b string) (string, string) {
	const context = maxValue / 2
	left, right := []rune(a), []rune(b)
	same := 0
	for same < min(len(left), len(right)) && left[same] == right[same] {
		same++
	}
	if same <= context {
		return a, b
	}
	return "…" + string(left[same-context:]), "…" + string(right[same-context:])
}

// ItemChanges describes a list by the items that it gains and loses, or returns "".
func ItemChanges(name string, added, removed []string) string {
	var parts []string
	if len(added) > 0 {
		parts = append(parts, "adds "+plural.List(added, maxItems))
	}
	if len(removed) > 0 {
		parts = append(parts, "removes "+plural.List(removed, maxItems))
	}
	if parts == nil {
		return ""
	}
	return name + ": " + strings.Join(parts, "; ")
}
