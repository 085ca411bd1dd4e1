package validate_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

func TestNeededWithout(t *testing.T) {
	cluster := &schema.TalosCluster{}
	cluster.Spec.ControlPlane.Count = 3
	machine := func(annotations map[string]string) *schema.TalosMachine {
		m := &schema.TalosMachine{}
		m.Metadata.Name, m.Metadata.Annotations = "cp-1", annotations
		return m
	}
	for name, c := range map[string]struct {
		machine *schema.TalosMachine
		want    int
	}{
		"no annotation":           {machine(nil), 3},
		"its own name":            {machine(map[string]string{schema.AnnotationAllowDelete: "cp-1"}), 2},
		"another machine's name":  {machine(map[string]string{schema.AnnotationAllowDelete: "cp-2"}), 3},
		"a file that was deleted": {nil, 2},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, c.want, validate.ControlPlanesNeededWithout(cluster, c.machine))
		})
	}
}
