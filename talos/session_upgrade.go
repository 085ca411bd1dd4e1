package talos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// ImageStore is a namespace of one of the machine's containerd instances.
type ImageStore int

// The image stores.
const (
	// SystemImages holds the kubelet and etcd.
	SystemImages ImageStore = iota
	// CRIImages holds the images of pods.
	CRIImages
	// InstallerImages is where the machine can run an installer from.
	InstallerImages
)

// locate returns the containerd instance of a store. With SELinux enforcing, Talos 1.15 runs an installer only
// in the instance that keeps its images in memory. Other machines keep it on disk, because memory may be short.
func (s *Session) locate(ctx context.Context, store ImageStore) (*common.ContainerdInstance, error) {
	instance := store.instance()
	if store != InstallerImages {
		return instance, nil
	}
	version, err := s.version(ctx)
	if err != nil || !talosrelease.AtLeast(version, "v1.15") {
		return instance, err
	}
	security, err := get[*runtimeres.SecurityState](ctx, s.state, runtimeres.NamespaceName, runtimeres.SecurityStateType, runtimeres.SecurityStateID)
	if err == nil && security.TypedSpec().SELinuxState == runtimeres.SELinuxStateEnforcing {
		instance.Driver = common.ContainerDriver_CONTAINERD
	}
	return instance, unlessMissing(err)
}

func (store ImageStore) instance() *common.ContainerdInstance {
	instance := &common.ContainerdInstance{Driver: common.ContainerDriver_CRI, Namespace: common.ContainerdNamespace_NS_SYSTEM}
	if store == CRIImages {
		instance.Namespace = common.ContainerdNamespace_NS_CRI
	}
	return instance
}

// PullImage pulls an image unless the machine has it, and returns the name to pass to Install. It
// may be repeated. A missing image is ErrImageNotFound.
func (s *Session) PullImage(ctx context.Context, store ImageStore, image string) (string, error) {
	doing := "pulling " + s.scrubber.Text(image)
	instance, err := s.locate(ctx, store)
	if err != nil {
		return "", s.failed(doing, err)
	}
	name, err := s.pull(ctx, instance, image)
	if from := status.Convert(err); strings.Contains(from.Message(), image) { // Otherwise the limit on a node's text cuts out the cause.
		err = status.Error(from.Code(), WithoutImage(s.scrubber.Text(from.Message()), s.scrubber.Text(image)))
	}
	if status.Code(err) == codes.NotFound {
		return "", s.refused(doing, err, true)
	}
	return name, s.failed(doing, err)
}

// RefreshImage is PullImage for the image that the registry has under that name now. Talos does
// not ask the registry for a name that it has, so the name is removed first. The layers stay,
// because Talos also stores each image under its digest. Before Talos 1.13, nothing can be removed.
func (s *Session) RefreshImage(ctx context.Context, store ImageStore, image string) (string, error) {
	version, err := s.version(ctx)
	if err == nil && !s.maintenance && talosrelease.AtLeast(version, "v1.13") {
		err = s.removeImage(ctx, store, image)
	}
	if err != nil && status.Code(err) != codes.NotFound {
		return "", s.failed("removing the cached "+s.scrubber.Text(image), err)
	}
	return s.PullImage(ctx, store, image)
}

func (s *Session) removeImage(ctx context.Context, store ImageStore, image string) error {
	instance, err := s.locate(ctx, store)
	if err != nil {
		return err
	}
	_, err = machineapi.NewImageServiceClient(s.channel).Remove(ctx, &machineapi.ImageServiceRemoveRequest{Containerd: instance, ImageRef: storedName(image)})
	return err
}

// storedName returns the name under which Talos keeps an image, because a removal accepts no other.
// It has the registry's host, and no tag beside a digest.
func storedName(image string) string {
	if name, digest, pinned := strings.Cut(image, "@"); pinned {
		image = imagename.Repository(name) + "@" + digest
	}
	switch host, _, found := strings.Cut(image, "/"); {
	case !found:
		return "docker.io/library/" + image
	case host != "localhost" && !strings.ContainsAny(host, ".:"):
		return "docker.io/" + image
	}
	return image
}

func (s *Session) pull(ctx context.Context, into *common.ContainerdInstance, image string) (string, error) {
	if err := s.configuredOnly(); err != nil {
		return "", err
	}
	version, err := s.version(ctx)
	if err != nil {
		return "", err
	}
	if !talosrelease.AtLeast(version, "v1.13") {
		reply, err := s.machine.ImagePull(ctx, &machineapi.ImagePullRequest{Namespace: into.GetNamespace(), Reference: image})
		_, err = single(reply.GetMessages(), err)
		return image, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := machineapi.NewImageServiceClient(s.channel).Pull(ctx, &machineapi.ImageServicePullRequest{Containerd: into, ImageRef: image})
	for err == nil {
		var reply *machineapi.ImageServicePullResponse
		if reply, err = stream.Recv(); reply.GetName() != "" {
			return s.fact(reply.GetName()), nil
		}
	}
	return "", err
}

// InstallResult is how an installer ended.
type InstallResult struct {
	ExitCode int
	// Output is the last line that it printed, redacted.
	Output string
}

// maxInstallOutput is how much of the installer's output is kept for redaction, in bytes.
const maxInstallOutput = 64 << 10

// Install writes the boot files of an installer in InstallerImages, on Talos 1.13 and later. It does
// not reboot. A failed installer is a nonzero ExitCode and no error.
//
// Unless Classify returns OutcomeRefused, the installer may have started, and it outlives the
// call. A second install on the same boot can destroy the running version's boot entry.
func (s *Session) Install(ctx context.Context, image string) (InstallResult, error) {
	const doing = "installing"
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.startInstall(ctx, image)
	var output []byte
	for err == nil {
		var reply *machineapi.LifecycleServiceUpgradeResponse
		reply, err = stream.Recv()
		if exit, ok := reply.GetProgress().GetResponse().(*machineapi.LifecycleServiceInstallProgress_ExitCode); ok {
			return InstallResult{ExitCode: int(exit.ExitCode), Output: s.lastLine(output)}, nil
		}
		// A message can end in the middle of a secret, so they are redacted together.
		output = append(output, reply.GetProgress().GetMessage()...)
		output = output[max(0, len(output)-maxInstallOutput):]
	}
	switch {
	case len(output) > 0 && Classify(err) == OutcomeRefused:
		err = status.Error(codes.Unknown, status.Convert(err).Message())
	case len(output) == 0 && answerStartsWith(err, fmt.Sprintf("upgrade failed: installer image %q not found", image)):
		return InstallResult{}, s.refused(doing, err, true)
	}
	return InstallResult{}, s.failed(doing, err)
}

func (s *Session) lastLine(output []byte) string {
	output = bytes.TrimSpace(output)
	return sane(s.scrubber, string(output[bytes.LastIndexByte(output, '\n')+1:]))
}

func (s *Session) startInstall(ctx context.Context, image string) (machineapi.LifecycleService_UpgradeClient, error) {
	if err := s.configuredOnly(); err != nil {
		return nil, err
	}
	instance, err := s.locate(ctx, InstallerImages)
	if err != nil {
		return nil, fmt.Errorf("cannot tell where it runs installers: %w: %w", err, connection.ErrNotSent)
	}
	return machineapi.NewLifecycleServiceClient(s.channel).Upgrade(ctx, &machineapi.LifecycleServiceUpgradeRequest{
		Containerd: instance, Source: &machineapi.InstallArtifactsSource{ImageName: image},
	})
}

// InstallerRunning reports whether the installer of an earlier Install still runs. It changes
// nothing: Talos tries the installer's lock before it rejects the empty image name.
func (s *Session) InstallerRunning(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.startInstall(ctx, "")
	if err == nil {
		_, err = stream.Recv()
	}
	switch {
	case errors.Is(err, connection.ErrNotSent):
	case status.Code(err) == codes.InvalidArgument:
		return false, nil
	case status.Code(err) == codes.FailedPrecondition:
		return true, nil
	case err == nil:
		err = errors.New("it accepted an empty image name")
	}
	return false, s.failed("checking for a running installer", err)
}

// LegacyUpgrade makes the machine pull an installer, check etcd, drain, install and reboot. It
// returns after the checks, whose failures are OutcomeRefused. As with Reboot, OK proves nothing.
func (s *Session) LegacyUpgrade(ctx context.Context, image string, mode RebootMode) error {
	_, err := s.startLegacyUpgrade(ctx, image, mode)
	return err
}

// LegacyUpgradeAndWait is LegacyUpgrade, but returns nil only once the installer has succeeded. If
// Talos reports a failure, the error is ErrInstallFailed. The machine reboots in both cases.
func (s *Session) LegacyUpgradeAndWait(ctx context.Context, image string, mode RebootMode) error {
	actor, err := s.startLegacyUpgrade(ctx, image, mode)
	if err != nil {
		return err
	}
	return s.awaitInstaller(ctx, "upgrade", actor)
}

// startLegacyUpgrade returns the actor ID that the upgrade's events have.
func (s *Session) startLegacyUpgrade(ctx context.Context, image string, mode RebootMode) (string, error) {
	const doing = "upgrading"
	if err := errors.Join(mode.check(), s.configuredOnly()); err != nil {
		return "", s.failed(doing, err)
	}
	request := &machineapi.UpgradeRequest{Image: image}
	if mode == RebootPowercycle {
		request.RebootMode = machineapi.UpgradeRequest_POWERCYCLE
	}
	reply, err := s.machine.Upgrade(ctx, request)
	accepted, err := single(reply.GetMessages(), err)
	switch {
	case answerStartsWith(err, "error validating installer image"):
		return "", s.refused(doing, err, strings.Contains(err.Error(), "not found"))
	case answerStartsWith(err, "failed to create etcd client", "failed to acquire upgrade mutex", "error validating etcd for upgrade"):
		return "", s.refused(doing, err, false)
	}
	return accepted.GetActorId(), s.failed(doing, err)
}

// WithoutImage shortens an error of containerd, which repeats the image at each level.
func WithoutImage(failure, image string) string {
	return strings.NewReplacer(` "`+image+`"`, "", ": "+image, "", " "+image, "").Replace(failure)
}
