// Package ignore matches gitignore patterns. The matcher of go-git differs from Git on [!a],
// character classes and **.
package ignore

import (
	"regexp"
	"strings"
)

// Pattern is one line of an ignore file.
type Pattern struct {
	folder  string // of the ignore file, "." for the root
	regexp  *regexp.Regexp
	negated bool // the line begins with "!"
	dirOnly bool // the line ends with "/"
}

// Match reports whether a name is ignored, regardless of its parents. The last pattern that matches decides, as in Git.
func Match(patterns []Pattern, name string, isDir bool) bool {
	for i := len(patterns) - 1; i >= 0; i-- {
		p := patterns[i]
		if p.dirOnly && !isDir {
			continue
		}
		if relative, inside := strings.CutPrefix(name, p.folder+"/"); (inside || p.folder == ".") && p.regexp.MatchString(relative) {
			return !p.negated
		}
	}
	return false
}

// MatchPath reports whether a file or one of its parent directories is ignored.
func MatchPath(patterns []Pattern, file string) bool {
	for i := range len(file) {
		if file[i] == '/' && Match(patterns, file[:i], true) {
			return true
		}
	}
	return Match(patterns, file, false)
}

// Parse reads a line as git does (gitignore(5), "Pattern format"). It returns false for a blank line
// or a comment.
func Parse(folder, line string) (Pattern, bool, error) {
	line = trimSpaces(line)
	if line == "" || line[0] == '#' {
		return Pattern{}, false, nil
	}
	p := Pattern{folder: folder}
	if line[0] == '!' {
		p.negated = true
		line = line[1:]
	}
	if strings.HasSuffix(line, "/") {
		p.dirOnly = true
		line = line[:len(line)-1]
	}
	// A slash that isn't the last character ties the pattern to this folder; else it matches at any depth.
	tied := strings.Contains(line, "/")
	line = strings.TrimPrefix(line, "/")
	if line == "" {
		return Pattern{}, false, nil
	}
	expression := globExpression(line)
	if !tied {
		expression = `(?:.*/)?` + expression
	}
	compiled, err := regexp.Compile(`^(?s:` + expression + `)$`)
	if err != nil {
		return Pattern{}, false, err
	}
	p.regexp = compiled
	return p, true, nil
}

// trimSpaces drops spaces at the end that no backslash keeps.
func trimSpaces(line string) string {
	for strings.HasSuffix(line, " ") && !strings.HasSuffix(line, `\ `) {
		line = line[:len(line)-1]
	}
	return line
}

// globExpression turns a pattern into a regular expression, whose matching takes linear time whatever the pattern.
func globExpression(glob string) string {
	var out strings.Builder
	parts := strings.Split(glob, "/")
	for i, part := range parts {
		last := i == len(parts)-1
		switch {
		case part == "**" && last:
			out.WriteString(`.+`)
		case part == "**":
			out.WriteString(`(?:.*/)?`)
		default:
			partExpression(&out, part)
			if !last {
				out.WriteByte('/')
			}
		}
	}
	return out.String()
}

// partExpression turns what stands between two slashes into a regular expression.
func partExpression(out *strings.Builder, part string) {
	for i := 0; i < len(part); i++ {
		switch c := part[i]; c {
		case '*':
			out.WriteString(`[^/]*`)
		case '?':
			out.WriteString(`[^/]`)
		case '\\':
			if i+1 < len(part) {
				i++
			}
			writeQuoted(out, part[i])
		case '[':
			if class, length := classExpression(part[i:]); length > 0 {
				out.WriteString(class)
				i += length - 1
			} else {
				out.WriteString(`\[`)
			}
		default:
			writeQuoted(out, c)
		}
	}
}

// writeQuoted writes a byte that stands for itself. Bytes beyond ASCII are parts of a character and stay as they are.
func writeQuoted(out *strings.Builder, c byte) {
	if c < 0x80 {
		out.WriteString(regexp.QuoteMeta(string(rune(c))))
		return
	}
	out.WriteByte(c)
}

// classExpression turns "[a-z]", "[!a-z]" or "[[:digit:]]" into a class, and says how long it was; 0 when no "]" ends it.
func classExpression(part string) (string, int) {
	var out strings.Builder
	i := 1
	if i < len(part) && (part[i] == '!' || part[i] == '^') {
		out.WriteString(`[^/`)
		i++
	} else {
		out.WriteByte('[')
	}
	for start := i; i < len(part); i++ {
		switch c := part[i]; {
		case c == ']' && i > start:
			out.WriteByte(']')
			return out.String(), i + 1
		case c == '[' && namedClass(part[i:]) != "":
			name := namedClass(part[i:])
			out.WriteString(name)
			i += len(name) - 1
		case c == '-':
			out.WriteByte('-')
		case c == '\\' && i+1 < len(part):
			i++
			writeInClass(&out, part[i])
		default:
			writeInClass(&out, c)
		}
	}
	return "", 0
}

// writeInClass writes a byte that stands for itself in a class.
func writeInClass(out *strings.Builder, c byte) {
	if strings.IndexByte(`\[]^-&~`, c) >= 0 {
		out.WriteByte('\\')
	}
	out.WriteByte(c)
}

// namedClass gives the "[:digit:]" that s begins with, if it does. Go knows the names that Git knows.
func namedClass(s string) string {
	if end := strings.Index(s, ":]"); strings.HasPrefix(s, "[:") && end > 0 {
		return s[:end+2]
	}
	return ""
}
