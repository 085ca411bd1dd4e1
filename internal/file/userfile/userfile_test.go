package userfile

import (
	"bytes"
	"cmp"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// The table that runs every kind of file through the reader is TestUserFiles in cmd/ichor.
var texts = map[string]string{
	"a: 1\nb: {c: 1, c: 2}\n":              "line 2: b.c is set twice; the first is on line 2",
	"a: [{b: 1, b: [hunter2]}]\n":          "a[0].b is set twice",
	"&k a: 1\n*k : 2\n":                    "line 2: a is set twice",
	"labels: {a: x, a: x}\n":               "",
	"a: &a {b: 1}\nc: {<<: *a, b: 2}\n":    "",
	"a: !!binary aGk=\nb: !!int '1'\n":     "",
	"kind: A\nname: a\nkind: A\n":          "line 3: another document seems to start here",
	"a: 1\n---b: 2\n":                      "line 2: another document seems to start here",
	"{\"a\": 1}\n{\"a\": 2}\n":             "line 2: invalid YAML: did not find expected <document start>",
	"a: ! hunter2\n":                       "a starts with !",
	"a: !hunter2\n":                        "put the whole value in quotes",
	"a: !x[\"hunter2\"]\n":                 "line 1: invalid YAML",
	"a: !reference [hunter2]\n":            "a has a YAML tag",
	"a: *hunter2\n":                        "unknown anchor; indent with spaces, and quote any value that has punctuation",
	"a: \"hunter2\n":                       "line 1: invalid YAML",
	"a: 1\n<<<<<<< HEAD\nb: 1\n=======\n":  "line 2: the file contains merge conflict markers",
	"a: 1\n\ufeffb: 2\n":                   "line 2: the line starts with a byte order mark",
	"a: x\u2028b: 2\n":                     "unsupported line break",
	"a: &a [*a]\n":                         "nested more than 100 levels",
	"%YAML 1.1\n---\na: 1\n...\n---\nb: 2": "",
}

func TestRead(t *testing.T) {
	for text, want := range texts {
		err := cmp.Or(Read([]byte(text), new(yamllimit.Usage), func(*yaml.Node) {}))
		if want == "" {
			require.Nil(t, err, text)
			continue
		}
		require.NotNil(t, err, text)
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Message, "hunter2")
	}
}

func TestTokens(t *testing.T) {
	for text, want := range map[string][]string{
		"#starts-with-a-hash\n":            {"#starts-with-a-hash"},
		"#revoked\nkept\n":                 {"kept"},
		"# only a comment\n":               nil,
		"a#b # Ada\n\n\tc\t# Bob\r\nd e\r": {"a#b", "c", "d e"},
	} {
		got, err := Tokens([]byte(text))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	_, err := Token([]byte("a\nb\n"))
	require.ErrorContains(t, err, "keep one token")
	password, err := Secret([]byte("\ufeff# p\xe4ss #word\r\n"))
	require.NoError(t, err)
	require.Equal(t, "# p\xe4ss #word", password)
}

// FuzzRead checks that a refusal has a line of the file, and that CRLF and a byte order mark change
// nothing in what is accepted.
func FuzzRead(f *testing.F) {
	for text := range texts {
		f.Add([]byte(text))
	}
	f.Add([]byte("\xff\xfea\x00:\x00 \x001\x00"))
	f.Add([]byte("a: |\n  b\n  ---\n--- # c\n- ? d\n  : >-\n    e\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) > 1<<10 {
			return
		}
		read := func(data []byte) (values []string, _ *yamllimit.Error) {
			var flatten func(n *yaml.Node)
			flatten = func(n *yaml.Node) {
				values = append(values, n.Tag, n.Value)
				for _, child := range n.Content {
					flatten(child)
				}
			}
			// Nearly exhausted limits keep recursive aliases cheap.
			err := cmp.Or(Read(data, &yamllimit.Usage{Aliased: yamllimit.MaxAliased - 200}, flatten))
			return values, err
		}
		windows := []byte(byteOrderMark + strings.ReplaceAll(string(data), "\n", "\r\n"))
		comparable := !bytes.Contains(data, []byte("\r")) && !bytes.HasPrefix(data, []byte(byteOrderMark))
		check := func(err *yamllimit.Error) {
			if err.Line < 1 || err.Line > bytes.Count(data, []byte("\n"))+1 || !utf8.ValidString(err.Message) || strings.Contains(err.Message, "panicked") {
				t.Fatalf("bad error: %v", err)
			}
		}

		if values, err := read(data); err != nil {
			check(err)
		} else if !utf8.Valid(data) {
			t.Fatal("accepted a file that is not UTF-8")
		} else if comparable {
			again, err := read(windows)
			require.Nil(t, err)
			require.Equal(t, values, again)
		}

		lines, err := Lines(data)
		if refused, ok := errors.AsType[*yamllimit.Error](err); ok {
			check(refused)
		} else if comparable {
			again, err := Lines(windows)
			require.NoError(t, err)
			require.Equal(t, lines, again)
		}
	})
}
