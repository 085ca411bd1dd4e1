package effect

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// AddedToNode returns the labels and taints that only the second config sets, as in kube.Node.Metadata.
func AddedToNode(from, to config.Provider) []string {
	before := nodeMetadata(from)
	return slices.DeleteFunc(nodeMetadata(to), func(entry string) bool { return slices.Contains(before, entry) })
}

func nodeMetadata(c config.Provider) (entries []string) {
	node := c.K8sNodeConfig()
	if node == nil {
		return nil
	}
	for key, value := range node.Labels() {
		entries = append(entries, key+"="+value)
	}
	for key, taint := range node.Taints() {
		taint = strings.TrimPrefix(taint, ":")
		if hasValue := strings.Contains(taint, ":"); hasValue {
			entries = append(entries, key+"="+taint)
		} else {
			entries = append(entries, key+":"+taint)
		}
	}
	slices.Sort(entries)
	return entries
}
