package talos

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	timeres "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Until Talos 1.14, the etcd service joins, bootstraps or recovers, and its state shows the progress.
// From 1.15, a controller does that, and lists the service only afterwards. This file reports the
// controller's phase as the service's state, so that decisions read one thing for every release.

// ManagesEtcdMembership reports whether a Talos version has that controller. The boot then ends
// without etcd, and a machine that has left etcd cannot recover a snapshot until it has rebooted.
func ManagesEtcdMembership(version string) bool {
	return talosrelease.AtLeast(version, talosrelease.LiveEtcd)
}

// withEtcdMembership replaces the etcd service of a control plane whose etcd does not run.
func (s *Session) withEtcdMembership(ctx context.Context, services []Service) ([]Service, error) {
	listed, isListed := ServiceNamed(services, "etcd")
	// The boot loads trustd, on control planes only, at the point where it loaded etcd until 1.14.
	trustd, reached := ServiceNamed(services, "trustd")
	if listed.State == "Running" || !isListed && !reached {
		return services, nil
	}
	version, err := s.version(ctx)
	if err != nil || !ManagesEtcdMembership(version) {
		return services, err
	}
	services = slices.DeleteFunc(services, func(service Service) bool { return service.ID == "etcd" })
	if !reached {
		return services, nil
	}
	// These times stay the same until the real service replaces this one.
	unlisted := Service{ID: "etcd", Loaded: trustd.Loaded, Changed: trustd.Loaded}
	status, err := get[*etcd.MembershipStatus](ctx, s.state, etcd.NamespaceName, etcd.MembershipStatusType, etcd.MembershipStatusID)
	if unlessMissing(err) != nil {
		return nil, err
	}
	if err != nil || status.TypedSpec().Phase == etcd.MembershipPhasePreparing {
		unlisted.State = "Waiting"
		unlisted.Message, err = s.etcdWaitsFor(ctx, err == nil)
		return append(services, unlisted), err
	}
	membership := *status.TypedSpec()
	membership.Error = sane(s.scrubber, membership.Error)
	return append(services, etcdServiceIn(membership, cmp.Or(listed, unlisted))), nil
}

// etcdWaitsFor names the condition that keeps the controller from starting, as the service did until 1.14.
func (s *Session) etcdWaitsFor(ctx context.Context, hasSpec bool) (string, error) {
	clock, err := get[*timeres.Status](ctx, s.state, v1alpha1.NamespaceName, timeres.StatusType, timeres.StatusID)
	switch {
	case errors.Is(err, errMissing), err == nil && !clock.TypedSpec().Synced:
		return "Waiting for time sync", nil
	case err != nil:
		return "", err
	case !hasSpec:
		return "Waiting for etcd spec", nil
	}
	return "Waiting for its volume and certificates", nil
}

// etcdServiceIn returns the service as it stands in a phase of the membership. It has no state if Talos does not list it.
func etcdServiceIn(membership etcd.MembershipStatusSpec, service Service) Service {
	switch {
	case membership.Phase == etcd.MembershipPhaseLeft:
		service.State = "Finished"
		service.Message = "it has left etcd"
	case membership.Phase == etcd.MembershipPhaseLeaving:
		service.State = "Stopping"
		service.Message = cmp.Or(membership.Error, "it is leaving etcd")
	case strings.HasPrefix(membership.Error, "failed to recover etcd"):
		service.State = "Failed"
		service.Message = membership.Error
	case membership.Phase == etcd.MembershipPhaseJoining:
		service.State = "Preparing"
		service.Message = "it looks for a member to join" // The error of each attempt differs.
	case service.State == "" || service.State == "Failed":
		// Talos starts a failed service again, and refuses another bootstrap.
		service.State = "Preparing"
	}
	return service
}
