package soak

import (
	"testing"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

func TestFirstInstall_FailedReadIsNoFailure(t *testing.T) {
	t.Parallel()
	for name, misread := range map[string]func(*talos.Observation){
		"config": func(o *talos.Observation) {
			o.Active = nil
			o.ActiveDigest = ""
			o.Unattended = talos.UnattendedInstall{}
		},
		"install status": func(o *talos.Observation) { o.Unattended = talos.UnattendedInstall{Unread: o.Active != nil} },
		"disks": func(o *talos.Observation) {
			o.Disks = nil
			o.Preinstalled = fact.Unknown
		},
		"lost reply": func(o *talos.Observation) { o.UUID = "" },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.locked(func() {
					s.want(s.cluster, "w-1", schema.RoleWorker, true)
					m, until := s.machine("w-1"), time.Now().Add(4*time.Minute)
					m.Version = "v1.14.1"
					m.Misread = func(o *talos.Observation) {
						if time.Now().Before(until) {
							misread(o)
							o.Problem = "timed out"
						}
					}
				})
				s.push("a worker")
				s.requireSuccess()
			}, unreported, startingAt("v1.14.1", "v1.36.2"), func(s *scenario) {
				s.fleet.bad["clusters/prod/controlplane.yaml"] = "machine: {}"
				s.machine("cp-1").Version = "v1.14.1"
			})
		})
	}
}
