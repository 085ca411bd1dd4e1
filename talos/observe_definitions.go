package talos

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	machineconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/secretbundle"
)

// Talos accepts some settings that its controllers then reject, such as a flag that it reserves.
// The component keeps running with its old definition, and does not start after the next boot.

// componentConfigs are the resources from which Talos builds the static pods.
var componentConfigs = map[string]*resource.Metadata{
	k8s.APIServerID:         k8s.NewAPIServerConfig(k8s.APIServerID).Metadata(),
	k8s.ControllerManagerID: k8s.NewControllerManagerConfig(k8s.ControllerManagerID).Metadata(),
	k8s.SchedulerID:         k8s.NewSchedulerConfig(k8s.SchedulerID).Metadata(),
}

// podOutdated reports whether a definition was built from an earlier config. It needs RoleAdmin.
func (s *Session) podOutdated(ctx context.Context, definition *k8s.StaticPod, version string, active machineconfig.Provider) (bool, error) {
	if lacks, err := s.lacksEtcdCAs(ctx, definition, version, active); lacks {
		return true, err
	}
	source, pod := componentConfigs[definition.Metadata().ID()], definition.TypedSpec().Pod
	request := &cosiv1alpha1.GetRequest{Namespace: source.Namespace(), Type: source.Type(), Id: source.ID(), Options: &cosiv1alpha1.GetOptions{}}
	if talosrelease.AtLeast(version, "v1.14") {
		// Pods are built from a second resource, which stays as it was if a flag is rejected.
		request.Id = k8s.FinalPrefix + request.Id
		if !hasArgs(pod, extraArgs(active, source.ID())) {
			return true, nil
		}
	}
	current, err := s.state.Get(ctx, request) // The spec is not decoded: it differs between releases.
	if err != nil {
		return false, err
	}
	annotations := yamlnode.NestedMap(yamlnode.NestedMap(pod, "metadata"), "annotations")
	return annotations[constants.AnnotationStaticPodConfigVersion] != current.GetResource().GetMetadata().GetVersion(), nil
}

func extraArgs(active machineconfig.Provider, name string) map[string][]string {
	switch {
	case active == nil || active.Machine() == nil:
		return nil
	case name == k8s.APIServerID:
		return active.K8sAPIServerConfig().ExtraArgs()
	case name == k8s.SchedulerID:
		return active.K8sSchedulerConfig().ExtraArgs()
	}
	return active.K8sControllerManagerConfig().ExtraArgs()
}

// hasArgs reports whether a pod's command has the given flags. Talos merges some lists with its own.
func hasArgs(pod map[string]any, args map[string][]string) bool {
	items := func(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }
	command, _ := firstContainer(pod)["command"].([]any)
	have := map[string][]string{}
	for _, arg := range command {
		name, value, _ := strings.Cut(fmt.Sprint(arg), "=")
		have[name] = append(have[name], items(value)...)
	}
	for name, values := range args {
		for _, item := range items(strings.Join(values, ",")) {
			if !slices.Contains(have["--"+name], item) {
				return false
			}
		}
	}
	return true
}

// proxy reads the kube-proxy image until it matches the active config.
func (l *look) proxy(ctx context.Context) {
	active := l.observation.Active
	if !l.target.ControlPlane || active == nil || active.K8sProxyConfig() == nil || !active.K8sProxyConfig().Enabled() {
		return
	}
	cache := l.cache()
	if image := active.K8sProxyConfig().Image(); cache.proxyImage.Load() == image {
		l.observation.ProxyImage = image
		return
	}
	l.read(ctx, "reading its kube-proxy manifest", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		admin, _, err := l.client.observeLink(ctx, l.target, secretbundle.RoleAdmin, false)
		if err != nil {
			return nil, err
		}
		image, err := admin.proxyImage(ctx)
		if errors.Is(err, errMissing) {
			err = nil
		}
		cache.proxyImage.Store(image)
		return func(o *Observation) { o.ProxyImage = image }, err
	})
}

// kubelet checks that the kubelet's definition has the extra settings of the active config,
// and reads its image until that matches.
func (l *look) kubelet(ctx context.Context) {
	active := l.observation.Active
	if active == nil || active.K8sKubeletConfig() == nil {
		return
	}
	settings := active.K8sKubeletConfig()
	cache, extras := l.cache(), len(settings.ExtraArgs())+len(settings.ExtraConfig()) > 0
	if !extras && cache.kubeletImage.Load() == settings.Image() {
		l.observation.KubeletImage = settings.Image()
		return
	}
	l.observation.KubeletOutdated = extras // until the read shows otherwise
	l.read(ctx, "reading its kubelet's definition", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		admin, _, err := l.client.observeLink(ctx, l.target, secretbundle.RoleAdmin, false)
		if err != nil {
			return nil, err
		}
		spec, err := get[*k8s.KubeletSpec](ctx, admin.state, k8s.NamespaceName, k8s.KubeletSpecType, k8s.KubeletID)
		if errors.Is(err, errMissing) {
			return func(*Observation) {}, nil
		}
		return func(o *Observation) {
			o.KubeletOutdated, o.KubeletImage = kubeletOutdated(settings, spec.TypedSpec()), admin.fact(spec.TypedSpec().Image)
			cache.kubeletImage.Store(o.KubeletImage)
		}, err
	})
}

// kubeletOutdated compares flags, and the names of config fields. Talos normalizes the values of
// those fields, and omits empty ones.
func kubeletOutdated(settings config.K8sKubeletConfig, spec *k8s.KubeletSpecSpec) bool {
	for name, values := range settings.ExtraArgs() {
		overwritten := strings.HasPrefix(name, "image-credential-provider-")
		for _, value := range values {
			if !overwritten && !slices.Contains(spec.Args, "--"+name+"="+value) {
				return true
			}
		}
	}
	for name, value := range settings.ExtraConfig() {
		v := reflect.ValueOf(value)
		empty := !v.IsValid() || v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0
		if _, found := spec.Config[name]; !found && !empty {
			return true
		}
	}
	return false
}
