package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/secretbundle"
)

// adaptSession completes a released Session. A call that it lacks fails with errors.ErrUnsupported,
// unless an older call can replace it.
func adaptSession(s Session) TalosSession {
	if complete, ok := s.(TalosSession); ok {
		return complete
	}
	installer := partOf[installs](s, missing{})
	return struct {
		Session
		alarms
		installs
		installWatches
		installLogs
		stages
		disks
		resources
	}{s, partOf[alarms](s, missing{}), installer, partOf[installWatches](s, unwatched{installer}),
		partOf[installLogs](s, missing{}), partOf[stages](s, missing{}), partOf[disks](s, missing{}), partOf[resources](s, missing{})}
}

// AdaptNodes completes released Nodes in the same way.
func AdaptNodes(n Nodes) TalosNodes {
	if complete, ok := n.(TalosNodes); ok {
		return complete
	}
	return struct {
		Nodes
		caProbes
		logs
		timeServers
		registries
		sandboxImages
		kernels
	}{n, partOf[caProbes](n, missing{}), partOf[logs](n, missing{}), partOf[timeServers](n, missing{}), partOf[registries](n, missing{}),
		partOf[sandboxImages](n, missing{}), partOf[kernels](n, missing{})}
}

// AdaptKubernetes completes a released Kubernetes in the same way. It returns nil for nil.
func AdaptKubernetes(k Kubernetes) KubernetesAPI {
	if complete, ok := k.(KubernetesAPI); ok || k == nil {
		return complete
	}
	return struct {
		Kubernetes
		kubeletPaths
		healthGates
		nodeUpdates
		objects
		kubeProxy
		manifestSyncs
		manifestPreviews
		drainPreviews
		podRestarts
		clientCAs
		managerLease
		workloads
		podProbes
	}{k, partOf[kubeletPaths](k, missing{}), partOf[healthGates](k, missing{}), partOf[nodeUpdates](k, missing{}), partOf[objects](k, missing{}),
		partOf[kubeProxy](k, missing{}), partOf[manifestSyncs](k, missing{}), partOf[manifestPreviews](k, missing{}),
		partOf[drainPreviews](k, missing{}),
		partOf[podRestarts](k, missing{}), partOf[clientCAs](k, missing{}), partOf[managerLease](k, missing{}),
		partOf[workloads](k, missing{}), partOf[podProbes](k, missing{})}
}

func partOf[Part any](client any, fallback Part) Part {
	if part, ok := client.(Part); ok {
		return part
	}
	return fallback
}

// unwatched serves a session that can install but cannot follow an installer.
type unwatched struct{ installs installs }

func (u unwatched) RefreshImage(ctx context.Context, store talos.ImageStore, image string) (string, error) {
	return u.installs.PullImage(ctx, store, image)
}

// LegacyUpgradeAndWait leaves the outcome of a call that was sent unknown.
func (u unwatched) LegacyUpgradeAndWait(ctx context.Context, image string, mode talos.RebootMode) error {
	return cmp.Or(u.installs.LegacyUpgrade(ctx, image, mode), errors.New("this Talos client cannot read the installer's result"))
}

func (unwatched) AwaitFirstInstall(context.Context) error { return nil }

// missing implements every other part by sending nothing.
type missing struct{}

var errMissing = fmt.Errorf("%w by this agent's Talos or Kubernetes client (%w)", errors.ErrUnsupported, connection.ErrNotSent)

func (missing) AlarmList(context.Context) ([]talos.EtcdAlarm, error)            { return nil, errMissing }
func (missing) DisarmAlarms(context.Context) error                              { return errMissing }
func (missing) InstallerRunning(context.Context) (bool, error)                  { return false, errMissing }
func (missing) LegacyUpgrade(context.Context, string, talos.RebootMode) error   { return errMissing }
func (missing) Disks(context.Context) ([]talos.Disk, error)                     { return nil, errMissing }
func (missing) WipeDevices(context.Context, []talos.DeviceWipe) error           { return errMissing }
func (missing) Manifests(context.Context) ([]talos.Manifest, error)             { return nil, errMissing }
func (missing) PatchSpec(context.Context, kube.SpecPatch) error                 { return errMissing }
func (missing) UpdateNode(context.Context, kube.Node, []string, []string) error { return errMissing }
func (missing) CreateObject(context.Context, kube.NewObject) (bool, error)      { return false, errMissing }
func (missing) KubeProxy(context.Context) (kube.KubeProxy, error) {
	return kube.KubeProxy{}, errMissing
}
func (missing) DeleteKubeProxy(context.Context, string) error               { return errMissing }
func (missing) RestartSystemPods(context.Context, string) ([]string, error) { return nil, errMissing }
func (missing) PruneClientCAs(context.Context, string, string) error        { return errMissing }

func (missing) PullImage(context.Context, talos.ImageStore, string) (string, error) {
	return "", errMissing
}

func (missing) Install(context.Context, string) (talos.InstallResult, error) {
	return talos.InstallResult{}, errMissing
}

func (missing) Stage(context.Context) (talos.Stage, error) { return talos.Stage{}, errMissing }
func (missing) MarkLog(context.Context, string) error      { return errMissing }

func (missing) InstallLog(context.Context, string) (talos.InstallLog, error) {
	return talos.InstallLog{}, errMissing
}

func (missing) ProbeCAs(context.Context, talos.Target, int) (secretbundle.CAStage, error) {
	return 0, errMissing
}

func (missing) CheckTimeServers(context.Context, talos.Target) (string, error) {
	return "", errMissing
}

func (missing) CheckRegistry(context.Context, talos.Target, string) (string, error) {
	return "", errMissing
}

func (missing) SandboxImage(context.Context, talos.Target) (string, error) { return "", errMissing }

func (missing) KernelValues(context.Context, talos.Target, []string) (map[string]string, error) {
	return nil, errMissing
}

func (missing) ProbePod(context.Context, string, string) error { return errMissing }

func (missing) LastLines(context.Context, talos.Target, health.Log, int) ([]string, error) {
	return nil, errMissing
}

func (missing) Objects(context.Context, kube.Query) ([]unstructured.Unstructured, error) {
	return nil, errMissing
}

func (missing) SyncManifests(context.Context, kube.Manifests) (kube.ManifestReport, error) {
	return kube.ManifestReport{}, errMissing
}

func (missing) PreviewManifests(context.Context, kube.Manifests) (kube.ManifestReport, error) {
	return kube.ManifestReport{}, errMissing
}

func (missing) ReachKubelet(context.Context, string) (string, error) { return "", errMissing }

func (missing) PreviewDrain(context.Context, kube.Node, bool) (kube.Drain, error) {
	return kube.Drain{}, errMissing
}

func (missing) ControllerManagerRenewed(context.Context) (time.Time, error) {
	return time.Time{}, errMissing
}

func (missing) Workloads(context.Context, workload.Query) (workload.View, error) {
	return workload.View{}, errMissing
}

func (missing) ReleaseManagerLease(context.Context, string) error { return errMissing }

// RESTConfig fails every request. With nil, the check for removed APIs would be skipped.
func (missing) RESTConfig() *rest.Config {
	return &rest.Config{Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errMissing }}
}
