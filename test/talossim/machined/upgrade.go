package machined

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/test/talossim/apid"
	"ichor.maesh.dev/test/talossim/world"
)

// Upgrade is the older way (Talos: Upgrade in internal/app/machined/internal/server/v1alpha1/v1alpha1_server.go).
func (a *api) Upgrade(ctx context.Context, in *machine.UpgradeRequest) (*machine.UpgradeResponse, error) {
	if err := a.m.notInContainer(); err != nil {
		return nil, err
	}
	if !a.m.cfg.Store.Installed() {
		return nil, status.Error(codes.FailedPrecondition, "Talos is not installed")
	}
	m, name := a.m, in.GetImage()
	// This is the in-memory containerd, so an earlier ImagePull saves no time.
	image, err := m.pull(ctx, imageKey{common.ContainerDriver_CONTAINERD, common.ContainerdNamespace_NS_SYSTEM, name})
	if err != nil {
		return nil, fmt.Errorf("error validating installer image %q: %s", name, status.Convert(err).Message())
	}
	if m.conf.machineType().IsControlPlane() && !in.GetForce() && !in.GetPreserve() {
		if err := m.checkEtcdForUpgrade(ctx); err != nil {
			return nil, fmt.Errorf("error validating etcd for upgrade: %w", err)
		}
	}
	actor := uuid.NewString()
	if !m.cfg.Faults.dropped(ctx) {
		m.start(ctx, actor, seqUpgrade, false, func() []phase { return m.upgradePhases(in, image) })
	}
	return &machine.UpgradeResponse{Messages: []*machine.Upgrade{{Ack: "Upgrade request received", ActorId: actor}}}, nil
}

// checkEtcdForUpgrade requires that every member is healthy, and that there are not exactly two.
func (m *Machine) checkEtcdForUpgrade(ctx context.Context) error {
	ctx, cancel := m.pace.Within(ctx, time.Minute)
	defer cancel()
	c, err := m.etcdClusterClient()
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // only read from
	list, err := c.MemberList(ctx)
	if err != nil {
		return err
	}
	if len(list.Members) == 2 {
		return errors.New("an etcd of 2 members would lose quorum")
	}
	for _, member := range list.Members {
		if len(member.ClientURLs) == 0 {
			return fmt.Errorf("etcd member %016x is not started", member.ID)
		}
		if _, err := c.Status(ctx, member.ClientURLs[0]); err != nil {
			return fmt.Errorf("etcd member %016x is not healthy: %w", member.ID, err)
		}
	}
	return nil
}

// upgradePhases are a reboot's, with a drain first and the installer after the services have stopped.
func (m *Machine) upgradePhases(in *machine.UpgradeRequest, image world.Image) []phase {
	mode := machine.RebootRequest_DEFAULT
	if in.GetRebootMode() == machine.UpgradeRequest_POWERCYCLE {
		mode = machine.RebootRequest_POWERCYCLE
	}
	phases := m.rebootPhases(mode)
	install := one("upgrade", "upgrade", func(ctx context.Context) error { return m.installUpgrade(ctx, m.newSystem(image, true)) })
	phases = slices.Insert(phases, slices.IndexFunc(phases, func(p phase) bool { return p.name == "kexec" }), install)
	if !m.skipsNodeRegistration() {
		phases = slices.Insert(phases, 0, one("drain", "cordonAndDrainNode", m.drain))
	}
	return phases
}

func (m *Machine) installUpgrade(ctx context.Context, written *system) error {
	if err := m.cfg.Faults.fails(ctx, DuringInstall); err != nil {
		return err
	}
	if err := m.runInstaller(ctx, written.Image); err != nil {
		return err
	}
	if written.Fault != world.FailsLate {
		return m.writeSystem(written)
	}
	// Talos sets the default entry before it finishes the boot loader, and arms its fallback last.
	written.Fault = world.Unbootable
	return errors.Join(m.writeSystem(written), m.cfg.Store.dropFallback(),
		errors.New("failed to install bootloader: no space left on device"))
}

// runInstaller takes an installer's time and makes its checks. The zero Image is the medium's own.
func (m *Machine) runInstaller(ctx context.Context, image world.Image) error {
	if err := m.pace.Sleep(ctx, installTime); err != nil || image.Version == "" {
		return err
	}
	p := m.conf.current()
	if image.Fault == world.FailsInstall {
		return errors.New("failed to detect bootloader: input/output error")
	}
	return errors.Join(checkKinds(image.Version, p), m.checkKubernetes(image.Version, p))
}

type lifecycleAPI struct {
	machine.UnimplementedLifecycleServiceServer
	m *Machine
}

// Upgrade is the newer way (Talos: internal/app/lifecycle/lifecycle.go): the image must have been pulled before.
func (l *lifecycleAPI) Upgrade(in *machine.LifecycleServiceUpgradeRequest, srv grpc.ServerStreamingServer[machine.LifecycleServiceUpgradeResponse]) error {
	if err := l.m.notInContainer(); err != nil {
		return err
	}
	if !l.m.installer.TryLock() {
		return status.Error(codes.FailedPrecondition, "another installation/upgrade is already in progress")
	}
	defer l.m.installer.Unlock()
	if !l.m.cfg.Store.Installed() {
		return status.Error(codes.FailedPrecondition, "machine is not installed")
	}
	image := in.GetSource().GetImageName()
	if image == "" {
		return status.Error(codes.InvalidArgument, "installer image name is required")
	}
	if l.m.atLeast("v1.15") && l.m.enforcesSELinux() && in.GetContainerd().GetDriver() == common.ContainerDriver_CRI {
		return status.Error(codes.FailedPrecondition, "upgrade using the CRI containerd instance is not supported when SELinux is in enforcing mode")
	}
	l.m.logUpgradeStart(image)
	key := keyOf(in.GetContainerd(), image)
	content, found := l.m.images.find(key, l.m.pace.Clock.Now())
	if !found || content.Fault == world.Expired && l.m.images.collectOnce(key) {
		return status.Errorf(codes.Internal, "upgrade failed: installer image %q not found in containerd store", image)
	}
	return l.install(content, srv)
}

// install outlives its stream, and reports a failure as an exit code.
func (l *lifecycleAPI) install(image world.Image, srv grpc.ServerStreamingServer[machine.LifecycleServiceUpgradeResponse]) error {
	output := func(line string) {
		l.m.logLifecycle("INFO", "upgrade progress", fmt.Sprintf(`"message": %q`, line+"\n"))
		message := &machine.LifecycleServiceInstallProgress_Message{Message: line + "\n"}
		_ = srv.Send(&machine.LifecycleServiceUpgradeResponse{Progress: &machine.LifecycleServiceInstallProgress{Response: message}})
	}
	output("installing " + image.ByDigest)
	exit := &machine.LifecycleServiceInstallProgress_ExitCode{}
	if !l.m.cfg.Faults.dropped(srv.Context()) {
		apid.CallFrom(srv.Context()).SetAccepted(true, "")
		if err := l.m.installUpgrade(l.m.ctx, l.m.newSystem(image, false)); err != nil {
			output("Error: " + err.Error())
			exit.ExitCode = 1
		}
	}
	l.m.logUpgradeExit(exit.ExitCode)
	return srv.Send(&machine.LifecycleServiceUpgradeResponse{Progress: &machine.LifecycleServiceInstallProgress{Response: exit}})
}
