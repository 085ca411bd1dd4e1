package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
)

// NewObject is an object to create.
type NewObject struct {
	Object *unstructured.Unstructured
	// Namespace is used if the kind is namespaced.
	Namespace    string
	FieldManager string
	// Confidential keeps the API's messages, which quote values, out of errors.
	Confidential bool
}

// RejectedError means that the API refuses an object as it is written.
type RejectedError struct{ Message string }

func (e *RejectedError) Error() string { return e.Message }

// staleVersion makes an apply fail on an existing object. It is ignored when the apply creates one.
const staleVersion = "1"

// CreateObject creates an object unless it exists, and never changes an existing one. The error is
// a [*RejectedError], wraps [ErrUnavailable], or describes something that the object must wait for.
//
// It uses server-side apply, because fields that a POST sets conflict with every later apply.
func (c *Client) CreateObject(ctx context.Context, o NewObject) (created bool, err error) {
	query := Query{APIVersion: o.Object.GetAPIVersion(), Kind: o.Object.GetKind(), Namespace: o.Namespace}
	collection, err := c.collection(ctx, query)
	if errors.Is(err, errNotNamespaced) {
		query.Namespace = ""
		collection, err = c.collection(ctx, query)
	}
	if errors.Is(err, ErrNotFound) || apierrors.IsNotFound(err) {
		return false, fmt.Errorf("the API does not serve this kind in %s", clean(query.APIVersion))
	}
	if err != nil {
		return false, o.explain(err)
	}
	ctx, cancel := c.call(ctx)
	defer cancel()
	object := o.Object.DeepCopy()
	object.SetNamespace(query.Namespace)
	object.SetResourceVersion(staleVersion)
	object.SetUID("") // An exported object has these two, which an apply refuses.
	object.SetManagedFields(nil)
	body, err := json.Marshal(object)
	if err != nil {
		return false, &RejectedError{"it cannot be encoded as JSON"}
	}
	request := func(verb *rest.Request) *rest.Request {
		return verb.AbsPath(collection).Name(object.GetName()).SetHeader("Accept", kindJSON)
	}
	api := c.api.CoreV1().RESTClient()
	err = request(api.Patch(types.ApplyPatchType)).Param("fieldManager", o.FieldManager).Param("fieldValidation", "Strict").Body(body).Do(ctx).Error()
	switch {
	case err == nil:
		return true, nil
	case apierrors.IsNotFound(err):
		return false, fmt.Errorf("the namespace %s does not exist", clean(query.Namespace))
	case request(api.Get()).Do(ctx).Error() == nil: // Admission may refuse before the version is compared.
		return false, nil
	}
	return false, o.explain(err)
}

// explain classifies the API's answer.
func (o NewObject) explain(err error) error {
	answer, answered := errors.AsType[*apierrors.StatusError](err)
	if !answered {
		return failure("creating it", err)
	}
	status := answer.ErrStatus
	message := clean(status.Message)
	if o.Confidential {
		message = fmt.Sprintf("%d %s", status.Code, http.StatusText(int(status.Code)))
		if status.Details != nil {
			for _, cause := range status.Details.Causes {
				if cause.Field != "" {
					message += clean(fmt.Sprintf(", %s: %s", cause.Field, cause.Type))
				}
			}
		}
	}
	switch {
	case strings.Contains(status.Message, "failed to create typed patch object"): // The API reports this as an internal error.
		if o.Confidential {
			message = "it has an unknown field, or a value of the wrong type"
		}
		return &RejectedError{message}
	case apierrors.IsBadRequest(err), apierrors.IsInvalid(err), apierrors.IsRequestEntityTooLargeError(err), apierrors.IsMethodNotSupported(err):
		return &RejectedError{message}
	}
	// Admission refuses objects until their service account, quota or webhook is ready.
	return errors.New(message)
}
