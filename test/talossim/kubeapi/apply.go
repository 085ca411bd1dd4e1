package kubeapi

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"k8s.io/client-go/applyconfigurations"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"
)

var typeConverter = sync.OnceValue(func() managedfields.TypeConverter { return applyconfigurations.NewTypeConverter(scheme.Scheme) })

// apply is server-side apply. Other writes do not record a field manager.
func (s *Server) apply(ctx context.Context, req *request, query url.Values, body []byte, dry bool) (object, int, error) {
	patch, kind := &unstructured.Unstructured{}, req.resource.groupVersionKind()
	if err := yaml.Unmarshal(body, patch); err != nil || patch.GetName() != req.name || query.Get("fieldManager") == "" {
		return nil, 0, apierrors.NewBadRequest("apply needs a field manager and an object with the name in the URL")
	}
	manager, err := managedfields.NewDefaultFieldManager(typeConverter(), scheme.Scheme, scheme.Scheme, scheme.Scheme, kind, kind.GroupVersion(), req.part, nil)
	if err != nil {
		return nil, 0, apierrors.NewInternalError(err)
	}
	merge := func(live object) ([]byte, error) {
		if !scheme.Scheme.Recognizes(kind) { // There is no schema to merge by.
			return json.Marshal(patch)
		}
		live.GetObjectKind().SetGroupVersionKind(kind)
		live.SetResourceVersion("")
		merged, err := manager.Apply(live, patch, query.Get("fieldManager"), query.Get("force") == "true")
		if err != nil {
			return nil, err
		}
		return json.Marshal(merged)
	}
	o, err := s.change(ctx, req, dry, func(live object) (object, error) {
		merged, err := merge(live)
		if err != nil {
			return nil, err
		}
		return s.parseObject(req.resource, merged)
	})
	if !apierrors.IsNotFound(err) {
		return o, http.StatusOK, err
	}
	patch.SetResourceVersion("") // As in Kubernetes, it is compared only with an existing object.
	merged, err := merge(req.resource.empty())
	if err != nil {
		return nil, 0, err
	}
	o, err = s.create(ctx, req, merged, dry)
	return o, http.StatusCreated, err
}
