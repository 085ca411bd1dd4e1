package machined

import (
	"context"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/redactable"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/test/talossim/apid"
)

// The machinery describes only its own release. These are the differences of Talos 1.15 from earlier ones.
var (
	typesSince115     = []resource.Type{etcd.MembershipStatusType, etcd.ServiceSpecType}
	sensitiveSince115 = []resource.Type{k8s.StaticPodType, k8s.ManifestType, k8s.ControllerManagerConfigType, k8s.SchedulerConfigType, runtime.MetaKeyType}
)

// checkAccess decides who may read what through the API (Talos: internal/app/resources/access.go).
func (m *Machine) checkAccess(ctx context.Context, access state.Access) error {
	if !access.Verb.Readonly() {
		return status.Error(codes.PermissionDenied, "write access is not allowed")
	}
	rd, err := safe.StateGet[*meta.ResourceDefinition](ctx, m.st,
		resource.NewMetadata(meta.NamespaceName, meta.ResourceDefinitionType, strings.ToLower(access.ResourceType), resource.VersionUndefined))
	if state.IsNotFoundError(err) || !m.atLeast("v1.15") && slices.Contains(typesSince115, access.ResourceType) {
		return status.Errorf(codes.PermissionDenied, "resource type %q is not supported", access.ResourceType)
	}
	if err != nil {
		return err
	}
	if !m.mayRead(ctx, rd.TypedSpec()) {
		return apid.NotAuthorized()
	}
	_, err = safe.StateGet[*meta.Namespace](ctx, m.st,
		resource.NewMetadata(meta.NamespaceName, meta.NamespaceType, access.ResourceNamespace, resource.VersionUndefined))
	if state.IsNotFoundError(err) {
		return status.Errorf(codes.PermissionDenied, "namespace %q is not supported", access.ResourceNamespace)
	}
	return err
}

func (m *Machine) mayRead(ctx context.Context, definition *meta.ResourceDefinitionSpec) bool {
	if definition.Sensitivity != meta.Sensitive || apid.IsAdmin(ctx) {
		return true
	}
	if !m.atLeast("v1.15") {
		return slices.Contains(sensitiveSince115, definition.Type)
	}
	mode, err := redactable.ModeFromIncomingContext(ctx)
	return err == nil && mode == redactable.ModeAccept && redactable.IsRedactable(definition.Type)
}

// redacting hides the secrets of what a caller without the admin role gets or lists, from Talos 1.15.
type redacting struct {
	state.CoreState
	m *Machine
}

func (s redacting) Get(ctx context.Context, pointer resource.Pointer, options ...state.GetOption) (resource.Resource, error) {
	r, err := s.CoreState.Get(ctx, pointer, options...)
	if err != nil {
		return nil, err
	}
	return s.redact(ctx, r), nil
}

func (s redacting) List(ctx context.Context, kind resource.Kind, options ...state.ListOption) (resource.List, error) {
	list, err := s.CoreState.List(ctx, kind, options...)
	for n, r := range list.Items {
		list.Items[n] = s.redact(ctx, r)
	}
	return list, err
}

func (s redacting) redact(ctx context.Context, r resource.Resource) resource.Resource {
	if !s.m.atLeast("v1.15") || apid.IsAdmin(ctx) {
		return r
	}
	redacted := r.DeepCopy()
	if spec, can := redacted.Spec().(redactable.Spec); can && spec.HasSecrets(*r.Metadata()) {
		spec.RedactSecrets(*r.Metadata())
		redacted.Metadata().Annotations().Set(constants.AnnotationRedacted, constants.AnnotationRedactedValue)
	}
	return redacted
}
