package screen

import (
	"regexp"
	"strings"
)

// programs are those that Ichor's messages name.
const programs = "ichor|git|talosctl|kubectl|age-keygen|ssh-keygen|gpg|sops|scp|tcpdump|talm|topf|cd"

var (
	// commandStart matches the start of a command line, or of a variable's assignment.
	commandStart = regexp.MustCompile(`^(\$ )?((` + programs + `) \S|age -|(export )?[A-Z_]+=\S)`)
	// quotation matches quoted text, with the punctuation around it. An apostrophe does not end it.
	quotation = regexp.MustCompile("^[(\\[]?(?:'(.+?)'|\"(.+?)\"|`(.+?)`)[)\\].,;:?]*(?: +|$)")
	quoted    = regexp.MustCompile(`'[^']*'|"[^"]*"`)
	// word keeps a size together with its unit.
	word = regexp.MustCompile(`^ *(?:\(?[\d.]+ [KMGT]i?B)?[^ ]* *`)
)

// isCommand reports whether all of the text is a command. A sentence can begin with a program's name
// too, but a long one has punctuation.
func isCommand(text string) bool {
	if !commandStart.MatchString(text) {
		return false
	}
	unquoted := quoted.ReplaceAllString(text, "")
	unquoted, _, _ = strings.Cut(unquoted, " # ")
	return !strings.Contains(unquoted, ": ") && !strings.Contains(unquoted, ", ") && !strings.Contains(unquoted, "; ")
}

// pieces splits text into the parts that must not be broken, each with the spaces that follow it.
// They are words, commands, and quotations that fit in the given width.
func pieces(text string, width int) []string {
	var found []string
	afterColon := true
	for text != "" {
		if afterColon && isCommand(text) {
			return append(found, text)
		}
		piece := wholeQuotation(text, width)
		if piece == "" {
			piece = word.FindString(text)
		}
		found = append(found, piece)
		afterColon = strings.HasSuffix(strings.TrimRight(piece, " "), ":")
		text = text[len(piece):]
	}
	return found
}

// wholeQuotation returns the quotation with which text begins, if it must stay on one line.
func wholeQuotation(text string, width int) string {
	match := quotation.FindStringSubmatch(text)
	if match == nil {
		return ""
	}
	piece := match[0]
	if !commandStart.MatchString(match[1] + match[2] + match[3]) {
		if Width(strings.TrimRight(piece, " ")) > width {
			return ""
		}
		return piece
	}
	// A quoted argument ends the first match early, and leaves an odd number of quotes.
	for strings.Count(piece, "'")%2 == 1 && strings.Contains(text[len(piece):], "'") {
		piece += word.FindString(text[len(piece):])
	}
	return piece
}
