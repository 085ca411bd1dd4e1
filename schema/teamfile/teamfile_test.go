package teamfile

import (
	"testing"
	"testing/fstest"
)

func TestProtectsBranch(t *testing.T) {
	for text, want := range map[string]bool{
		"state: s3://ichor\nvia-state: true\n": true,
		"via-state: \"true\" # Reviews.\r\n":   true,
		"via-state: false\n":                   false,
		"# via-state: true\n":                  false,
	} {
		if got := ProtectsBranch(fstest.MapFS{Name: {Data: []byte(text)}}); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
	if ProtectsBranch(fstest.MapFS{}) {
		t.Error("a repository without the file has a protected branch")
	}
}
