package talos

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// Manifest is one of a control plane's bootstrap manifests. Its objects can hold secrets.
type Manifest struct {
	// ID is Talos's name for it, such as 10-kube-proxy.
	ID      string
	Objects []*unstructured.Unstructured
}

// Manifests reads the bootstrap manifests, in the order in which Talos applies them.
func (s *Session) Manifests(ctx context.Context) ([]Manifest, error) {
	const doing = "reading its manifests"
	resources, err := list[*k8s.Manifest](ctx, s.state, k8s.ControlPlaneNamespaceName, k8s.ManifestType)
	if err != nil {
		return nil, s.failed(doing, err)
	}
	var manifests []Manifest
	for _, resource := range resources {
		manifest := Manifest{ID: s.fact(resource.Metadata().ID())}
		for _, item := range resource.TypedSpec().Items {
			// Protobuf turns integers into floats, and this round trip turns them back.
			object := &unstructured.Unstructured{}
			if data, err := json.Marshal(item.Object); err != nil || object.UnmarshalJSON(data) != nil {
				return nil, s.failed(doing, fmt.Errorf("%s contains an invalid object", manifest.ID))
			}
			manifest.Objects = append(manifest.Objects, object)
		}
		manifests = append(manifests, manifest)
	}
	slices.SortFunc(manifests, func(a, b Manifest) int { return strings.Compare(a.ID, b.ID) })
	return manifests, nil
}

// proxyImage reads the image in the kube-proxy manifest.
func (s *Session) proxyImage(ctx context.Context) (string, error) {
	manifest, err := get[*k8s.Manifest](ctx, s.state, k8s.ControlPlaneNamespaceName, k8s.ManifestType, "10-kube-proxy")
	if err != nil {
		return "", err
	}
	for _, item := range manifest.TypedSpec().Items {
		if image, ok := firstContainer(yamlnode.NestedMap(yamlnode.NestedMap(item.Object, "spec"), "template"))["image"].(string); ok {
			return s.fact(image), nil
		}
	}
	return "", nil
}

// firstContainer returns the first container of a pod or pod template, or nil.
func firstContainer(pod map[string]any) map[string]any {
	containers, _ := yamlnode.NestedMap(pod, "spec")["containers"].([]any)
	if len(containers) == 0 {
		return nil
	}
	container, _ := containers[0].(map[string]any)
	return container
}
