package validate

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/test/support/rulefleet"
)

func TestUntestedTalos(t *testing.T) {
	engine, err := New()
	require.NoError(t, err)
	known, err := knownReleases()
	require.NoError(t, err)
	kubernetes := known.kubernetes[talosrelease.Newest]
	versions := strings.NewReplacer("OLDER", talosrelease.Offset(talosrelease.Newest, -1), "NEWEST", talosrelease.Newest,
		"NEXT", talosrelease.Untested, "LATER", talosrelease.Offset(talosrelease.Untested, 1),
		"OLDEST", kubernetes[0], "ADDED", talosrelease.Offset(kubernetes[len(kubernetes)-1], 1))
	const warning = "warning talos-untested"
	for name, test := range map[string]struct{ old, proposed, want string }{
		"allowed":             {"talos=NEWEST.1", "talos=NEXT.0 allow-untested=NEXT", warning},
		"patch release":       {"talos=NEXT.0 allow-untested=NEXT", "talos=NEXT.1 allow-untested=NEXT", warning},
		"canary":              {"", "talos=NEWEST.1 allow-untested=NEXT\nmachine prod/w-1 talos=NEXT.0", warning},
		"unused":              {"", "talos=NEWEST.1 allow-untested=NEXT", ""},
		"supported by now":    {"talos=OLDER.1", "talos=NEWEST.1 allow-untested=NEWEST", ""},
		"outdated annotation": {"", "talos=NEXT.0 allow-untested=NEWEST", "error talos-version"},
		"two versions ahead":  {"", "talos=LATER.0 allow-untested=LATER", "error talos-version"},
		"annotated machine":   {"", "talos=NEWEST.1\nmachine prod/w-1 talos=NEXT.0 allow-untested=NEXT", "error talos-version, error misplaced-annotation"},
		"skipped version":     {"talos=OLDER.1", "talos=NEXT.0 allow-untested=NEXT", "error talos-upgrade, " + warning},
		"oldest Kubernetes":   {"", "talos=NEXT.0 allow-untested=NEXT kubernetes=OLDEST.0", warning},
		"next Kubernetes":     {"", "talos=NEXT.0 allow-untested=NEXT kubernetes=ADDED.0", warning},
	} {
		t.Run(name, func(t *testing.T) {
			var old *schema.Fleet
			if test.old != "" {
				old = rulefleet.Parse(t, "cluster prod "+versions.Replace(test.old))
			}
			var got []string
			for _, f := range engine.Check(old, rulefleet.Parse(t, "cluster prod "+versions.Replace(test.proposed))) {
				require.False(t, f.failed, f.Message)
				got = append(got, string(f.Severity)+" "+f.Rule)
			}
			require.ElementsMatch(t, strings.FieldsFunc(strings.ReplaceAll(test.want, ", ", ","), func(r rune) bool { return r == ',' }), got)
		})
	}
	for _, release := range kubernetes {
		require.NoError(t, talosrelease.CheckKubernetes(talosrelease.Untested+".0", release+".0"), "the agent agrees on %s", release)
	}
}
