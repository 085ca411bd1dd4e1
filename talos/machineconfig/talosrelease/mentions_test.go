package talosrelease_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// TestMentions_FollowTheTable lists the files that must name a version, so that a new row cannot leave one behind.
func TestMentions_FollowTheTable(t *testing.T) {
	untested := []string{talosrelease.Untested}
	for _, mention := range []struct {
		file, pattern string
		want          []string
	}{
		{".github/workflows/talos.yaml", ` talos: (v\d+\.\d+)`, []string{talosrelease.Newest, talosrelease.Offset(talosrelease.Newest, -1)}},
		{".github/workflows/talos.yaml", ` NEWEST: (v\d+\.\d+)`, []string{talosrelease.Newest}},
		{"docs/upgrades.md", `allow-untested: (v\d+\.\d+)`, untested},
		{"docs/fields.md", `allow-untested: (v\d+\.\d+)`, untested},
	} {
		text, err := os.ReadFile("../../../" + mention.file)
		require.NoError(t, err)
		var found []string
		for _, match := range regexp.MustCompile(mention.pattern).FindAllStringSubmatch(string(text), -1) {
			found = append(found, match[1])
		}
		require.Equal(t, mention.want, found, mention.file)
	}
}
