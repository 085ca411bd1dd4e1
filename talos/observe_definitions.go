package talos

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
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
func (s *Session) podOutdated(ctx context.Context, definition *k8s.StaticPod) (bool, error) {
	source := componentConfigs[definition.Metadata().ID()]
	current, err := get[resource.Resource](ctx, s.state, source.Namespace(), source.Type(), source.ID())
	if err != nil {
		return false, err
	}
	annotations := nested(nested(definition.TypedSpec().Pod, "metadata"), "annotations")
	return annotations[constants.AnnotationStaticPodConfigVersion] != current.Metadata().Version().String(), nil
}

// kubelet checks that the kubelet's definition has the extra settings of the active config.
func (l *look) kubelet(ctx context.Context) {
	active := l.observation.Active
	if active == nil || active.K8sKubeletConfig() == nil {
		return
	}
	settings := active.K8sKubeletConfig()
	if len(settings.ExtraArgs())+len(settings.ExtraConfig()) == 0 {
		return
	}
	l.observation.KubeletOutdated = true // until the read shows otherwise
	l.read(ctx, "reading its kubelet's definition", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		admin, _, err := l.client.observeLink(ctx, l.target, RoleAdmin, false)
		if err != nil {
			return nil, err
		}
		spec, err := get[*k8s.KubeletSpec](ctx, admin.state, k8s.NamespaceName, k8s.KubeletSpecType, k8s.KubeletID)
		if errors.Is(err, errMissing) {
			return func(*Observation) {}, nil
		}
		return func(o *Observation) { o.KubeletOutdated = kubeletOutdated(settings, spec.TypedSpec()) }, err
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
