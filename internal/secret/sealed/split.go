package sealed

import (
	"regexp"
	"strings"
	"unicode"

	"ichor.maesh.dev/internal/secret/scrub"
)

// separators divide a line, in this order. The pieces of every step count, because a password can
// contain the separators of later steps.
var separators = []string{`"'`, " \t", "&;", "?,<>()[]{}", "/", "@", ":"}

// leadingName matches the start of an assignment. Padding at the end of base64 is not one.
var leadingName = regexp.MustCompile(`^[\w.-]+[ \t]*=[ \t]*[^=\s]`)

// piece is a range of a line. The text around it says what it is.
type piece struct {
	line     string
	from, to int
}

func (p piece) text() string { return p.line[p.from:p.to] }

// split visits the piece, without any leading name, and then its own pieces.
func (p piece) split(separators []string, visit func(piece)) {
	visit(p)
	// The expression is slow on base64, whose only "=" are its padding.
	if strings.Contains(strings.TrimRight(p.text(), "="), "=") && leadingName.MatchString(p.text()) {
		_, value, _ := strings.Cut(p.text(), "=")
		p.from = p.to - len(strings.TrimLeft(value, " \t"))
		visit(p)
	}
	if len(separators) == 0 {
		return
	}
	for from := p.from; from < p.to; {
		length := strings.IndexAny(p.line[from:p.to], separators[0])
		if length < 0 {
			length = p.to - from
		}
		if length > 0 {
			piece{p.line, from, from + length}.split(separators[1:], visit)
		}
		from += length + 1
	}
}

// maxContext bounds the text that is read on each side of a piece.
const maxContext = 64

func (p piece) before() string {
	return strings.TrimRight(p.line[max(0, p.from-maxContext):p.from], " \t\"'")
}

func (p piece) after() string {
	return strings.TrimLeft(p.line[p.to:min(len(p.line), p.to+maxContext)], " \t\"'")
}

// name returns the word before the piece, as in password=, --password or <password>.
func (p piece) name() string {
	if strings.HasSuffix(p.before(), ":") && strings.HasPrefix(p.after(), "@") {
		return "password" // It is in a URL.
	}
	before := strings.TrimRight(p.before(), "=:> \t\"'")
	name := before[strings.LastIndexAny(before, " \t\"'=:&;?,<([{")+1:]
	// In prose, the word before a piece is not its name.
	if onlySpace := before == p.before(); onlySpace && !takesArgument.MatchString(name) {
		return ""
	}
	return name
}

// takesArgument matches the names that only a space separates from their value.
var takesArgument = regexp.MustCompile(`^-|^(?i:bearer|basic|password)$`)

// isAssigned reports whether the piece starts a setting's value or a URL's host.
func (p piece) isAssigned() bool {
	before := p.before()
	return strings.HasSuffix(before, "=") || strings.HasSuffix(before, "://") || strings.HasSuffix(before, "@")
}

// passphrase matches three or more words that are joined as password generators join them.
var passphrase = regexp.MustCompile(`^[A-Za-z]{3,}\d*(?:[-_.+][A-Za-z]{3,}\d*){2,}$`)

// isPassphrase reports whether the piece may be a password that only its position in the line identifies.
func (p piece) isPassphrase() bool {
	isBlank := func(n int) bool { return n == len(p.line) || strings.IndexByte(" \t\"'", p.line[n]) >= 0 }
	return p.from > 0 && isBlank(p.from-1) && isBlank(p.to) && passphrase.MatchString(p.text())
}

// isKey reports whether the piece is the name of a setting or a URL's scheme.
func (p piece) isKey() bool {
	if strings.HasPrefix(p.line[p.to:], "://") || strings.HasPrefix(p.line[p.to-1:], "://") {
		return true
	}
	return !p.isAssigned() && (strings.HasPrefix(p.after(), "=") || strings.HasSuffix(p.text(), ":"))
}

// isCandidate is false for a key, and for a run of words or settings that nothing assigns.
func (p piece) isCandidate() bool {
	if p.to-p.from < scrub.MinLength || p.isKey() {
		return false
	}
	return !strings.ContainsAny(strings.TrimRight(p.text(), "="), " \t=") || p.isAssigned() || SuggestsSecret(p.name())
}

// shortTerm matches terms such as sha256 and enp1s0.
var shortTerm = regexp.MustCompile(`^[a-z0-9]{1,6}$`)

// isPhrase reports whether a text has only words and punctuation, as most names and paths do.
func isPhrase(text string) bool {
	for run := range strings.FieldsFuncSeq(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		if !isWord(run) && !shortTerm.MatchString(run) {
			return false
		}
	}
	return true
}
