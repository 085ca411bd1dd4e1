package userfile

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// invisible matches the characters that look like a space or like nothing, but are text to YAML.
const invisible = `[\x{a0}\x{ad}\x{1680}\x{180e}\x{2000}-\x{200f}\x{202a}-\x{202f}\x{205f}-\x{206f}\x{3000}\x{feff}]`

// The first group of each pattern is the character.
var (
	anywhere = regexp.MustCompile(`(` + invisible + `)`)
	atStart  = regexp.MustCompile(`^(` + invisible + `)`)
	// afterIndicator matches a text that was meant as a key and its value, or as a list item.
	afterIndicator = regexp.MustCompile(`^(?:-|\S+?:)?(` + invisible + `)`)
	// nearKey matches a line with the character in its indentation or its first key, directly after that, or after its dash.
	nearKey = regexp.MustCompile(`^ *(?:- +)*(?:-|[^\s#:]+?(?:: *)?)??(` + invisible + `)`)
)

// findInvisible returns the error for a match in a text that starts at a position, or nil.
func findInvisible(pattern *regexp.Regexp, text string, line, column int) *yamllimit.Error {
	match := pattern.FindStringSubmatchIndex(text)
	if match == nil {
		return nil
	}
	character, _ := utf8.DecodeRuneInString(text[match[2]:])
	name, remedy := "an invisible character", "remove it"
	if character == '\u00a0' || character == '\u202f' {
		name = "a no-break space"
	}
	if unicode.IsSpace(character) {
		remedy = "replace it with a plain space"
	}
	return &yamllimit.Error{Line: line, Column: column + utf8.RuneCountInString(text[:match[2]]),
		Message: fmt.Sprintf("the line has %s (%U), perhaps copied from a web page, which YAML reads as text; %s", name, character, remedy)}
}

// MayHaveInvisible reports whether [Invisible] can find anything in a file.
func MayHaveInvisible(data []byte) bool {
	return slices.ContainsFunc(data, func(b byte) bool { return b >= utf8.RuneSelf })
}

// Invisible returns the invisible characters in and directly after the keys of a document. Quoted
// strings, block scalars and the rest of a value may have them.
func Invisible(document *yaml.Node) (found []*yamllimit.Error) {
	var walk func(n *yaml.Node, pattern *regexp.Regexp)
	walk = func(n *yaml.Node, pattern *regexp.Regexp) {
		if n.Kind == yaml.ScalarNode && n.Style == 0 && len(found) < maxMistakes && MayHaveInvisible([]byte(n.Value)) {
			if mistake := findInvisible(pattern, n.Value, n.Line, n.Column); mistake != nil {
				found = append(found, mistake)
			}
		}
		for i, child := range n.Content {
			switch {
			case n.Kind == yaml.MappingNode && i%2 == 0:
				walk(child, anywhere)
			case n.Kind == yaml.MappingNode && child.Line == n.Content[i-1].Line:
				walk(child, atStart)
			default:
				walk(child, afterIndicator)
			}
		}
	}
	walk(document, afterIndicator)
	return found
}

// invisibleBefore returns the invisible character that explains a syntax error, or nil. The parser
// often fails only at the next line with content.
func invisibleBefore(data []byte, failed int) *yamllimit.Error {
	const maxLookBack = 100
	lines := strings.SplitN(string(data), "\n", failed+1)
	for number := min(failed, len(lines)); number > max(0, failed-maxLookBack); number-- {
		line := lines[number-1]
		if found := findInvisible(nearKey, line, number, 1); found != nil {
			return found
		}
		if text := strings.TrimSpace(line); number < failed && text != "" && text[0] != '#' {
			return nil
		}
	}
	return nil
}
