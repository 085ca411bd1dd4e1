package yamledit

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var path = []string{"spec", "patches", "all"}

// The text between « and » is what Append adds.
var edits = []string{
	"spec:\n  id: a # kept\n«  patches:\n    all:\n    - file: b\n»\n# next\n---\nspec: {}\n",
	"spec:\n  patches:\n    worker:\n    - file: a\n«    all:\n    - file: b\n»  rollout: {}\n",
	"spec:\r\n  patches:\r\n    all:\r\n      - file: a\r\n«      - file: b\r\n»",
	"spec:\n  patches:\n    all:\n    - inline:\n        a: |\n          one\n\n          # two\n«    - file: b\n»    worker: []\n",
	"spec:\n  patches: {all: [{file: a}«, {file: b}»]}\n",
	"spec:\n  patches:\n    all: [«{file: b}»]\n",
	"spec: {id: '}'«, patches: {all: [{file: b}]}»}\n",
	"spec:\n  patches: {\n    worker: [],\n  «all: [{file: b}]»}\n",
}

func original(edit string) string {
	return edit[:strings.Index(edit, "«")] + edit[strings.Index(edit, "»")+len("»"):]
}

func TestAppend(t *testing.T) {
	for _, edit := range edits {
		got, err := Append([]byte(original(edit)), 1, path, "file: b")
		require.NoError(t, err, edit)
		require.Equal(t, strings.NewReplacer("«", "", "»", "").Replace(edit), string(got))
	}
	got, err := Append([]byte("spec: {}\n---\nspec: {}"), 3, path, "file: b")
	require.NoError(t, err)
	require.Equal(t, "spec: {}\n---\nspec: {patches: {all: [{file: b}]}}", string(got))
}

func TestAppend_RefusesToChangeAnythingElse(t *testing.T) {
	for _, text := range []string{"spec:\n  patches:\n    all: &a [{file: a}]\n    worker: *a\n", "a: &a []\nspec: {patches: {all: *a}}\n", ""} {
		_, err := Append([]byte(text), 1, path, "file: b")
		require.ErrorIs(t, err, ErrLayout, text)
	}
}

func FuzzAppend(f *testing.F) {
	for _, edit := range edits {
		f.Add(original(edit))
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Append([]byte(text), 1, path, "file: b")
		if err != nil {
			return
		}
		rest := string(got)
		for _, c := range []byte(text) {
			n := strings.IndexByte(rest, c)
			require.GreaterOrEqual(t, n, 0, "a part of the text was removed")
			rest = rest[n+1:]
		}
	})
}
