package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
)

// Query selects objects of one kind. Namespace, Name and Labels are optional.
type Query struct {
	APIVersion, Kind, Namespace, Name string
	Labels                            map[string]string
}

// Objects lists the selected objects, which may be custom resources. It returns ErrNotFound if the
// API does not serve the kind. The objects are not sanitized for display.
func (c *Client) Objects(ctx context.Context, q Query) ([]unstructured.Unstructured, error) {
	doing := fmt.Sprintf("listing %s (%s)", q.Kind, q.APIVersion)
	collection, err := c.collection(ctx, q)
	if err != nil {
		return nil, failure(doing, err)
	}
	options := metav1.ListOptions{LabelSelector: labels.Set(q.Labels).String()}
	if q.Name != "" {
		options.FieldSelector = fields.OneTermEqualSelector("metadata.name", q.Name).String()
	}
	list := func(ctx context.Context, options metav1.ListOptions) (*unstructured.UnstructuredList, error) {
		var page unstructured.UnstructuredList
		return &page, readJSON(ctx, c.api.CoreV1().RESTClient().Get().AbsPath(collection).VersionedParams(&options, scheme.ParameterCodec), &page)
	}
	objects, err := pages(ctx, c, list, options, func(page *unstructured.UnstructuredList) []unstructured.Unstructured { return page.Items })
	return objects, failure(doing, err)
}

// SpecPatch sets fields in the spec of one version of an object.
type SpecPatch struct {
	Object          Query
	ResourceVersion string
	Spec            map[string]any
}

// PatchSpec applies a patch. It returns ErrChanged if the object has another version by now.
func (c *Client) PatchSpec(ctx context.Context, p SpecPatch) error {
	doing := fmt.Sprintf("patching %s %s (%s)", p.Object.Kind, clean(p.Object.Name), p.Object.APIVersion)
	collection, err := c.collection(ctx, p.Object)
	if err != nil {
		return failure(doing, err)
	}
	body, err := json.Marshal(map[string]any{"metadata": map[string]any{"resourceVersion": p.ResourceVersion}, "spec": p.Spec})
	if err != nil {
		return failure(doing, err)
	}
	ctx, cancel := c.call(ctx)
	defer cancel()
	return failure(doing, c.api.CoreV1().RESTClient().Patch(types.MergePatchType).AbsPath(collection).Name(p.Object.Name).Body(body).Do(ctx).Error())
}

var errNotNamespaced = errors.New("the kind is not namespaced; remove the namespace")

// collection discovers the path of a kind. It is not cached, because definitions come and go.
func (c *Client) collection(ctx context.Context, q Query) (string, error) {
	root := "/apis/" + q.APIVersion
	if !strings.Contains(q.APIVersion, "/") {
		root = "/api/" + q.APIVersion
	}
	ctx, cancel := c.call(ctx)
	defer cancel()
	var served metav1.APIResourceList
	if err := readJSON(ctx, c.api.CoreV1().RESTClient().Get().AbsPath(root), &served); err != nil {
		return "", err
	}
	for _, r := range served.APIResources {
		switch {
		case r.Kind != q.Kind || strings.Contains(r.Name, "/"): // A subresource has its parent's kind.
		case q.Namespace == "":
			return path.Join(root, r.Name), nil
		case !r.Namespaced:
			return "", errNotNamespaced
		default:
			return path.Join(root, "namespaces", q.Namespace, r.Name), nil
		}
	}
	return "", ErrNotFound
}

func readJSON(ctx context.Context, request *rest.Request, into any) error {
	result := request.SetHeader("Accept", kindJSON).Do(ctx)
	var kind string
	data, err := result.ContentType(&kind).Raw()
	if err != nil {
		return result.Error() // This one has the server's message.
	}
	if !strings.HasPrefix(kind, kindJSON) { // The transport limits only replies that are declared as JSON.
		return errors.New("the reply is not JSON")
	}
	return json.Unmarshal(data, into)
}
