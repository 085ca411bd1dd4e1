package settingtext

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/talos/machineconfig/meaning"
)

// Key is a part of a setting's name that comes from the config, and so may be a secret.
type Key struct {
	text string
	// isName is set for the name of a document or an item, which is a value in YAML. Otherwise it is the key of a map.
	isName bool
}

// In reports whether a redacted diff shows the key. A short key is part of many unrelated words, which do not count.
func (k Key) In(diff string) bool {
	if k.text == "" {
		return true
	}
	for from := 0; ; from++ {
		found := strings.Index(diff[from:], k.text)
		if found < 0 {
			return false
		}
		from += found
		if k.isWholeBetween(diff[:from], diff[from+len(k.text):]) {
			return true
		}
	}
}

func (k Key) isWholeBetween(before, after string) bool {
	if k.isName {
		last, _ := utf8.DecodeLastRuneInString(before)
		next, _ := utf8.DecodeRuneInString(after)
		return !isInWord(last) && !isInWord(next) && !strings.HasSuffix(before, "(hidden ")
	}
	before = strings.TrimRight(before, ` +-"'`)
	after = strings.TrimLeft(after, `"'`)
	startsLine := before == "" || strings.HasSuffix(before, "\n")
	return startsLine && (strings.HasPrefix(after, ": ") || strings.HasPrefix(after, ":\n"))
}

func isInWord(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// name hides the parts of a setting's name that are hidden values, such as a document's name.
func (d Diff) name(change meaning.Change) string {
	name := change.Setting
	for _, text := range change.Keys {
		isMapKey := hidePart(change.Setting, ".", text) != change.Setting
		if !change.Inherent() && !d.showsKey(Key{text: text, isName: !isMapKey}) {
			name = hidePart(hidePart(name, ".", text), "/", text)
		}
	}
	return name
}

// hidePart hides the whole parts of a name that follow a separator. Gaps in other words would give a short key away.
func hidePart(name, separator, part string) string {
	name += "."
	for _, next := range []string{".", "/", "["} {
		name = strings.ReplaceAll(name, separator+part+next, separator+scrub.Hidden+next)
	}
	return strings.TrimSuffix(name, ".")
}

func (d Diff) showsKey(key Key) bool {
	if _, known := d.keys[key]; !known {
		d.keys[key] = key.In(d.text) || d.inConfig(key)
	}
	return d.keys[key]
}
