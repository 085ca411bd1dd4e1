//go:build !unit

package healthgate

import (
	"fmt"
	"regexp"
	"testing"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/kube/harness"
)

func TestObserve_SelectsOnAPIServer(t *testing.T) {
	client := harness.Standalone(t, "127.0.76.42")
	for want, resource := range map[string]schema.GateResource{
		"false for Namespace default$":       {APIVersion: "v1", Kind: "Namespace", Name: "default"},
		"false for Namespace kube-system$":   {APIVersion: "v1", Kind: "Namespace", Selector: map[string]string{"kubernetes.io/metadata.name": "kube-system"}},
		"no Deployment matches":              {APIVersion: "apps/v1", Kind: "Deployment", Namespace: "kube-system"},
		"not namespaced":                     {APIVersion: "v1", Kind: "Node", Namespace: "default"},
		"no kind Database in example.com/v2": {APIVersion: "example.com/v2", Kind: "Database"},
		"no kind Scale in apps/v1":           {APIVersion: "apps/v1", Kind: "Scale"},
	} {
		spec := schema.RolloutSpec{Gates: []schema.HealthGate{{Name: "g", Resource: resource, Expr: "self.kind == ''"}}}
		// The server creates its namespaces in the background.
		harness.Eventually(t, want, func() error {
			got := Observe(t.Context(), client, Request{Spec: spec}).Results["g"].Message
			if !regexp.MustCompile(want).MatchString(got) {
				return fmt.Errorf("the gate says %q", got)
			}
			return nil
		})
	}
}
