package kube

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
)

// RESTConfig returns a configuration for libraries that create their own clients. They share this
// client's failover and reply limits.
func (c *Client) RESTConfig() *rest.Config {
	return &rest.Config{
		Host: "https://" + c.transport.servers[0], Transport: withoutValues{c.transport},
		Timeout: c.timeout, QPS: -1, WarningHandler: rest.NoWarnings{}, UserAgent: "ichor",
	}
}

// withoutValues replaces the API server's error messages, which quote the values of a rejected
// object. It works in the transport because go-kubernetes logs some errors itself.
type withoutValues struct{ http.RoundTripper }

func (t withoutValues) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(request)
	if err != nil || response.StatusCode < http.StatusMultipleChoices || response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusConflict {
		return response, err
	}
	defer drop(response)
	message := fmt.Sprintf("%d %s", response.StatusCode, http.StatusText(response.StatusCode))
	var status metav1.Status
	if json.NewDecoder(response.Body).Decode(&status) == nil && status.Details != nil {
		for _, cause := range status.Details.Causes {
			if cause.Field != "" {
				message += fmt.Sprintf(", %s: %s", cause.Field, cause.Type)
			}
		}
	}
	return nil, errors.New(message)
}
