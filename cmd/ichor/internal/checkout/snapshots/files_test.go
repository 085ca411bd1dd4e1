package snapshots

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup/clustercopy"
)

func TestSelectFiles(t *testing.T) {
	prod := &Files{key: "prod/copy", Copy: &clustercopy.Copy{Cluster: "prod"}}
	lab := &Files{key: "lab/copy", Copy: &clustercopy.Copy{Cluster: "lab"}}
	oldLab := &Files{key: "lab-old/copy", Copy: &clustercopy.Copy{Cluster: "lab"}}
	for name, c := range map[string]struct {
		cluster     string
		found, want []*Files
		refusal     string
	}{
		"every cluster":               {found: []*Files{lab, prod}, want: []*Files{lab, prod}},
		"beside an ambiguous cluster": {cluster: "prod", found: []*Files{lab, oldLab, prod}, want: []*Files{prod}},
		"two copies":                  {found: []*Files{lab, oldLab}, refusal: "cluster lab has several copies"},
		"unknown cluster":             {cluster: "edge", found: []*Files{prod, lab}, refusal: "has the files of lab, prod"},
	} {
		t.Run(name, func(t *testing.T) {
			source := &Source{Options: Options{Cluster: c.cluster}}
			selected, err := source.selectFiles(c.found)
			if c.refusal != "" {
				require.ErrorContains(t, err, c.refusal)
				return
			}
			require.NoError(t, err)
			require.Equal(t, c.want, selected)
		})
	}
}
