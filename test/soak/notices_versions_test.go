package soak

import (
	"testing"
	"time"
)

func TestNotices_UpgradeOfOneMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.notices(time.Minute)
		const file = "clusters/prod/machines/w-1.yaml"
		s.fleet.bad[file] = s.fleet.files()[file] + "  talosVersion: v1.13.7\n"
		s.push("a newer version for one machine")
		s.expectNotices(30*time.Minute, `prod: the upgrade to Talos v1.13.7 on w-1 and v1.13.6 elsewhere, Kubernetes v1.36.2 has started`,
			`prod: commit \w+ succeeded, and the cluster runs Talos v1.13.7 on w-1 and v1.13.6 elsewhere, Kubernetes v1.36.2`)
	}, unreported)
}
