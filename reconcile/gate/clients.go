package gate

import (
	"context"
	"time"

	"k8s.io/client-go/rest"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/secretbundle"
)

// The released interfaces Session, Nodes and Kubernetes cannot gain methods. The agent uses the
// wider ones below, and adapt.go converts. Their parts are what a released client may lack.

// TalosSession is everything that the agent needs from a connection to one machine.
type TalosSession interface {
	Session
	alarms
	installs
	installWatches
	installLogs
	stages
	disks
	resources
}

// TalosNodes is everything that the agent needs from a cluster's machines.
type TalosNodes interface {
	Nodes
	caProbes
	logs
	timeServers
	registries
	sandboxImages
	kernels
}

// KubernetesAPI is everything that the agent needs from Kubernetes.
type KubernetesAPI interface {
	Kubernetes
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
	kubeletPaths
}

var (
	_ TalosSession  = (*talos.Session)(nil)
	_ KubernetesAPI = (*kube.Client)(nil)
)

type (
	alarms interface {
		AlarmList(ctx context.Context) ([]talos.EtcdAlarm, error)
		DisarmAlarms(ctx context.Context) error
	}
	installs interface {
		PullImage(ctx context.Context, store talos.ImageStore, image string) (string, error)
		Install(ctx context.Context, image string) (talos.InstallResult, error)
		InstallerRunning(ctx context.Context) (bool, error)
		LegacyUpgrade(ctx context.Context, image string, mode talos.RebootMode) error
	}
	installWatches interface {
		RefreshImage(ctx context.Context, store talos.ImageStore, image string) (string, error)
		LegacyUpgradeAndWait(ctx context.Context, image string, mode talos.RebootMode) error
		AwaitFirstInstall(ctx context.Context) error
	}
	installLogs interface {
		MarkLog(ctx context.Context, mark string) error
		InstallLog(ctx context.Context, mark string) (talos.InstallLog, error)
	}
	stages interface {
		Stage(ctx context.Context) (talos.Stage, error)
	}
	disks interface {
		Disks(ctx context.Context) ([]talos.Disk, error)
		WipeDevices(ctx context.Context, devices []talos.DeviceWipe) error
	}
	resources interface {
		Manifests(ctx context.Context) ([]talos.Manifest, error)
	}

	caProbes interface {
		ProbeCAs(ctx context.Context, target talos.Target, apiPort int) (secretbundle.CAStage, error)
	}
	timeServers interface {
		CheckTimeServers(ctx context.Context, target talos.Target) (problem string, err error)
	}
	registries interface {
		CheckRegistry(ctx context.Context, target talos.Target, image string) (problem string, err error)
	}
	sandboxImages interface {
		SandboxImage(ctx context.Context, target talos.Target) (string, error)
	}
	kernels interface {
		KernelValues(ctx context.Context, target talos.Target, names []string) (map[string]string, error)
	}
	logs interface {
		LastLines(ctx context.Context, target talos.Target, log health.Log, count int) ([]string, error)
	}

	healthGates = healthgate.API
	nodeUpdates interface {
		UpdateNode(ctx context.Context, node kube.Node, set, remove []string) error
	}
	objects interface {
		CreateObject(ctx context.Context, o kube.NewObject) (created bool, err error)
	}
	kubeProxy interface {
		KubeProxy(ctx context.Context) (kube.KubeProxy, error)
		DeleteKubeProxy(ctx context.Context, uid string) error
	}
	manifestSyncs interface {
		RESTConfig() *rest.Config
		SyncManifests(ctx context.Context, manifests kube.Manifests) (kube.ManifestReport, error)
	}
	manifestPreviews interface {
		PreviewManifests(ctx context.Context, manifests kube.Manifests) (kube.ManifestReport, error)
	}
	kubeletPaths interface {
		ReachKubelet(ctx context.Context, node string) (problem string, err error)
	}
	drainPreviews interface {
		PreviewDrain(ctx context.Context, node kube.Node, force bool) (kube.Drain, error)
	}
	podRestarts interface {
		RestartSystemPods(ctx context.Context, caFingerprint string) (older []string, err error)
	}
	clientCAs interface {
		PruneClientCAs(ctx context.Context, current, dropped string) error
	}
	workloads interface {
		Workloads(ctx context.Context, q workload.Query) (workload.View, error)
		ReleaseManagerLease(ctx context.Context, holder string) error
	}
	podProbes interface {
		ProbePod(ctx context.Context, node, image string) error
	}
	managerLease interface {
		ControllerManagerRenewed(ctx context.Context) (time.Time, error)
	}
)
