// Package userfile reads the files that users write: YAML, and lists with one entry per line.
//
// A file is UTF-8 text with LF or CRLF line ends, and may start with a byte order mark. What would
// be misread is a [*yamllimit.Error]. Errors may name a key but quote no value, because files hold secrets.
package userfile

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"ichor.maesh.dev/internal/yaml/yamllimit"
)

const byteOrderMark = "\ufeff"

// CheckText returns the first mistake in the encoding or the line ends of a file, or nil.
func CheckText(data []byte) *yamllimit.Error {
	if isUTF16(data) {
		return &yamllimit.Error{Line: 1, Column: 1, Message: "the file is UTF-16 text; save it as UTF-8"}
	}
	data = bytes.TrimPrefix(data, []byte(byteOrderMark))
	line, column := 1, 1
	for len(data) > 0 {
		r, size := utf8.DecodeRune(data)
		data = data[size:]
		message := ""
		switch {
		case r == '\n':
			line, column = line+1, 0
		case r == 0:
			message = "the file contains a NUL byte, so it may be UTF-16 or binary; save it as UTF-8 text"
		case r == utf8.RuneError && size == 1:
			message = "the file is not UTF-8 text; save it as UTF-8"
		case r == '\r' && (len(data) == 0 || data[0] != '\n'), r == '\u0085', r == '\u2028', r == '\u2029':
			// YAML ends a line here, but Git and editors do not.
			message = "the file contains an unsupported line break (a bare carriage return, U+0085, U+2028 or U+2029); end lines with a line feed"
		case r == '\ufeff' && column == 1:
			message = "the line starts with a byte order mark, perhaps from joining two files; remove it"
		}
		if message != "" {
			return &yamllimit.Error{Line: line, Column: column, Message: message}
		}
		column++
	}
	return nil
}

// Secret returns the content of a file that holds one password, without the space around it.
// Bytes that are not UTF-8 are kept, because nothing decodes them.
func Secret(data []byte) (string, error) {
	text := bytes.TrimRight(data, "\r\n")
	if !isUTF16(text) {
		text = bytes.ToValidUTF8(text, []byte("?"))
	}
	if err := CheckText(text); err != nil {
		return "", err
	}
	return strings.TrimSpace(strings.TrimPrefix(string(data), byteOrderMark)), nil
}

func isUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xfe\xff")) || bytes.HasPrefix(data, []byte("\xff\xfe"))
}

// Line is an entry of a list.
type Line struct {
	Number int
	Text   string
}

// Lines returns the entries of a list. It skips empty lines and comments, which start with # at
// the start of a line or after a space. The error is a [*yamllimit.Error].
func Lines(data []byte) (lines []Line, _ error) {
	if _, err := Secret(data); err != nil {
		return nil, err
	}
	number := 0
	for text := range strings.Lines(strings.TrimPrefix(string(data), byteOrderMark)) {
		number++
		text, _, _ = strings.Cut(" "+text, " #")
		text, _, _ = strings.Cut(text, "\t#")
		text = strings.TrimSpace(text)
		if at := strings.IndexFunc(text, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }); at >= 0 {
			return nil, &yamllimit.Error{Line: number, Message: fmt.Sprintf("the line contains a control character (byte 0x%02x); remove it", text[at])}
		}
		if text != "" {
			lines = append(lines, Line{number, text})
		}
	}
	return lines, nil
}

// Tokens returns the entries of a list of secrets. A file with a single word has no comment, so
// that a generated secret may start with #.
func Tokens(data []byte) (tokens []string, _ error) {
	lines, err := Lines(data)
	if only, _ := Secret(data); err == nil && len(strings.Fields(only)) == 1 {
		return []string{only}, nil
	}
	for _, line := range lines {
		tokens = append(tokens, line.Text)
	}
	return tokens, err
}

// Token returns the only entry of a list of secrets, or "" if it has none.
func Token(data []byte) (string, error) {
	tokens, err := Tokens(data)
	if len(tokens) > 1 {
		return "", fmt.Errorf("it has %d entries; keep one token", len(tokens))
	}
	return strings.Join(tokens, ""), err
}
