package talos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// ApplyRequest is a config to be applied.
type ApplyRequest struct {
	Config []byte
	Mode   ApplyMode
	// TryFor is how long the machine waits for confirmation in [ApplyTry] mode. Zero uses the Talos
	// default of 1 minute.
	TryFor time.Duration
}

// ApplyConfig sends a config. A machine in maintenance mode accepts only [ApplyNoReboot].
func (s *Session) ApplyConfig(ctx context.Context, request ApplyRequest) error {
	const doing = "applying the config"
	message := &machineapi.ApplyConfigurationRequest{Data: request.Config}
	switch request.Mode {
	case ApplyNoReboot:
		message.Mode = machineapi.ApplyConfigurationRequest_NO_REBOOT
	case ApplyStaged:
		message.Mode = machineapi.ApplyConfigurationRequest_STAGED
	case ApplyTry:
		message.Mode = machineapi.ApplyConfigurationRequest_TRY
		if request.TryFor > 0 {
			message.TryModeTimeout = durationpb.New(request.TryFor)
		}
	default:
		return s.failed(doing, fmt.Errorf("mode %q is not allowed; use NO_REBOOT, STAGED or TRY: %w", request.Mode, connection.ErrNotSent))
	}
	if s.maintenance && request.Mode != ApplyNoReboot {
		return s.failed(doing, fmt.Errorf("cannot stage or try a config in maintenance mode: %w", connection.ErrNotSent))
	}
	if len(request.Config) == 0 {
		return s.failed(doing, fmt.Errorf("the config is empty: %w", connection.ErrNotSent))
	}
	return s.sendConfig(ctx, doing, message)
}

func (s *Session) sendConfig(ctx context.Context, doing string, message *machineapi.ApplyConfigurationRequest) error {
	// Before 1.13, maintenance mode is a separate server. It rejects NO_REBOOT and reports no mode.
	legacy := false
	if s.maintenance {
		version, err := s.version(ctx)
		if err != nil {
			return s.failed(doing, fmt.Errorf("cannot read its version: %w: %w", err, connection.ErrNotSent))
		}
		if legacy = !talosrelease.AtLeast(version, "v1.13"); legacy {
			message.Mode = machineapi.ApplyConfigurationRequest_AUTO
		}
	}
	reply, err := s.machine.ApplyConfiguration(ctx, message)
	answer, err := single(reply.GetMessages(), err)
	if legacy && answerStartsWith(err, "failed to parse config") {
		return s.refused(doing, err, false)
	}
	if err == nil && !legacy && !message.GetDryRun() && answer.GetMode() != message.GetMode() {
		// What the machine did is then to be read from the machine.
		err = fmt.Errorf("the machine used mode %s instead of %s", answer.GetMode(), message.GetMode())
	}
	return s.failed(doing, err)
}

// DryRun checks whether the machine would accept a config, without applying it. The mode must be
// ApplyTry or ApplyStaged, or ApplyNoReboot in maintenance mode; others fail with [ErrNotSent].
//
// A dry run in any mode but ApplyTry stops the timer of a config that is being tried, so Talos never
// rolls that config back. Prefer ApplyTry, but see [Observation.WouldLogChange]. The machine's
// description of the change is discarded because it contains the entire config.
func (s *Session) DryRun(ctx context.Context, request ApplyRequest) error {
	const doing = "applying the config as a dry run"
	message := &machineapi.ApplyConfigurationRequest{Data: request.Config, DryRun: true}
	if s.maintenance && request.Mode == ApplyNoReboot {
		message.Mode = machineapi.ApplyConfigurationRequest_NO_REBOOT
		return s.sendConfig(ctx, doing, message)
	}
	switch request.Mode {
	case ApplyStaged:
		message.Mode = machineapi.ApplyConfigurationRequest_STAGED
	case ApplyTry:
		message.Mode = machineapi.ApplyConfigurationRequest_TRY
	default:
		return s.failed(doing, fmt.Errorf("mode %q is not allowed for a dry run; use TRY or STAGED: %w", request.Mode, connection.ErrNotSent))
	}
	if err := s.configuredOnly(); err != nil {
		return s.failed(doing, err)
	}
	return s.sendConfig(ctx, doing, message)
}

// Bootstrap starts a new etcd cluster on the machine. The caller must ensure that the cluster is
// bootstrapped only once, because Talos checks only this machine.
func (s *Session) Bootstrap(ctx context.Context) error {
	return command(ctx, s, "bootstrapping etcd", s.machine.Bootstrap, &machineapi.BootstrapRequest{})
}

// RemoveMember removes an etcd member. The code NotFound means that it was not a member.
func (s *Session) RemoveMember(ctx context.Context, id uint64) error {
	doing := fmt.Sprintf("removing etcd member %016x", id)
	if id == 0 {
		return s.failed(doing, fmt.Errorf("the member ID is zero: %w", connection.ErrNotSent))
	}
	return command(ctx, s, doing, s.machine.EtcdRemoveMemberByID, &machineapi.EtcdRemoveMemberByIDRequest{MemberId: id})
}

// Reset wipes partitions. EPHEMERAL includes the dedicated ETCD, CRI, KUBELET and LOG partitions. A
// nil error does not prove any effect: the machine responds before it starts, and drops the request
// if another sequence is running.
func (s *Session) Reset(ctx context.Context, request ResetRequest) error {
	const doing = "resetting"
	if err := errors.Join(request.check(), s.configuredOnly()); err != nil {
		return s.failed(doing, err)
	}
	message := &machineapi.ResetRequest{
		Graceful: request.Graceful, Reboot: request.Reboot, Mode: machineapi.ResetRequest_SYSTEM_DISK,
	}
	labels := request.Partitions
	if request.WholeDisk {
		if err := s.requireOneErasedDisk(ctx); err != nil {
			return s.failed(doing, err)
		}
		labels = nil
	}
	if slices.Contains(labels, "EPHEMERAL") {
		dedicated, err := s.dedicatedVolumes(ctx)
		if err != nil {
			return s.failed(doing, fmt.Errorf("cannot read which volumes have dedicated partitions: %w: %w", err, connection.ErrNotSent))
		}
		labels = append(dedicated, labels...) // ETCD is first, because Talos stops at the first failure.
		if request.ForEtcd && slices.Contains(dedicated, constants.EtcdDataVolumeID) {
			labels = []string{constants.EtcdDataVolumeID}
		}
	}
	for _, label := range labels {
		message.SystemPartitionsToWipe = append(message.SystemPartitionsToWipe, &machineapi.ResetPartitionSpec{Label: label, Wipe: true})
	}
	reply, err := s.machine.Reset(ctx, message)
	_, err = single(reply.GetMessages(), err)
	return s.failed(doing, err)
}

// Reboot reboots the machine. As with Reset, a nil error does not prove any effect.
func (s *Session) Reboot(ctx context.Context, mode RebootMode) error {
	const doing = "rebooting"
	if err := errors.Join(mode.check(), s.configuredOnly()); err != nil {
		return s.failed(doing, err)
	}
	request := &machineapi.RebootRequest{Mode: machineapi.RebootRequest_DEFAULT}
	if mode == RebootPowercycle {
		request.Mode = machineapi.RebootRequest_POWERCYCLE
	}
	reply, err := s.machine.Reboot(ctx, request)
	_, err = single(reply.GetMessages(), err)
	return s.failed(doing, err)
}

// Shutdown powers off the machine, preempting any running sequence. Unless force is set, Talos
// first drains the Node, and a failed drain fails the shutdown; use force if no API server remains.
// As with Reset, a nil error does not prove any effect.
func (s *Session) Shutdown(ctx context.Context, force bool) error {
	return command(ctx, s, "shutting down", s.machine.Shutdown, &machineapi.ShutdownRequest{Force: force})
}

// RestartService restarts a Talos service. Talos 1.13 allows only the kubelet and extension
// services, and returns an explanatory error for others.
func (s *Session) RestartService(ctx context.Context, id string) error {
	return command(ctx, s, "restarting "+id, s.machine.ServiceRestart, &machineapi.ServiceRestartRequest{Id: id})
}

// Defragment defragments the local etcd member, which is unavailable for seconds to minutes.
func (s *Session) Defragment(ctx context.Context) error {
	return command(ctx, s, "defragmenting etcd", s.machine.EtcdDefragment, &emptypb.Empty{})
}

// ForfeitLeadership transfers etcd leadership away from the local member. It also succeeds on a
// follower, so read the status to learn the leader.
func (s *Session) ForfeitLeadership(ctx context.Context) error {
	return command(ctx, s, "forfeiting etcd's leadership", s.machine.EtcdForfeitLeadership, &machineapi.EtcdForfeitLeadershipRequest{})
}

func (s *Session) configuredOnly() error {
	if s.maintenance {
		return fmt.Errorf("the machine is in maintenance mode: %w", connection.ErrNotSent)
	}
	return nil
}

// command sends a call that needs a configured machine, and of whose reply only the error matters.
func command[Request any, M message, Reply interface{ GetMessages() []M }](ctx context.Context, s *Session, doing string,
	call func(context.Context, Request, ...grpc.CallOption) (Reply, error), request Request,
) error {
	if err := s.configuredOnly(); err != nil {
		return s.failed(doing, err)
	}
	reply, err := call(ctx, request)
	_, err = single(reply.GetMessages(), err)
	return s.failed(doing, err)
}
