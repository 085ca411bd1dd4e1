package scrub

import (
	"encoding/json"
	"regexp"
	"strings"
)

// JSON replaces every known secret in the string values of a text from encoding/json. Keys, numbers
// and the layout stay as they are, so that programs can still read it.
func (s *Scrubber) JSON(text string) string {
	var out strings.Builder
	for {
		start := strings.IndexByte(text, '"')
		if start < 0 {
			return out.String() + text
		}
		end := start + quotedLength(text[start:])
		out.WriteString(text[:start])
		if isKey := strings.HasPrefix(text[end:], ":"); isKey {
			out.WriteString(text[start:end])
		} else {
			out.WriteString(s.quoted(text[start:end]))
		}
		text = text[end:]
	}
}

// quotedLength returns the length of the JSON string at the start of a text.
func quotedLength(text string) int {
	for n := 1; n < len(text); n++ {
		switch text[n] {
		case '\\':
			n++
		case '"':
			return n + 1
		}
	}
	return len(text)
}

// quoted decodes a JSON string first, because a secret could otherwise match half of an escape.
func (s *Scrubber) quoted(literal string) string {
	var value string
	if json.Unmarshal([]byte(literal), &value) != nil {
		return s.String(literal)
	}
	clean := s.String(value)
	if clean == value {
		return literal
	}
	encoded, _ := json.Marshal(clean) // Every string can be encoded.
	return string(encoded)
}

// yamlKey matches a line of YAML, or of its diff, up to the end of its key.
var yamlKey = regexp.MustCompile(`^[-+ ]*[\w./-]+:\s`)

// YAML replaces every known secret in a redacted config or its diff, except in the keys.
func (s *Scrubber) YAML(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		clean := s.String(line)
		if clean != line {
			key := yamlKey.FindString(line)
			clean = key + s.String(line[len(key):])
		}
		out.WriteString(clean)
	}
	return out.String()
}
