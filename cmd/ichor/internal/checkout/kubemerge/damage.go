package kubemerge

import (
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"

	"go.yaml.in/yaml/v4"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

const notAConfig = "it must be a mapping with apiVersion: v1 and kind: Config"

// damageOf says where and why a text is not a kubeconfig. The errors of clientcmd have no line, and can quote credentials.
func damageOf(text []byte) string {
	roots, failed := rootsOf(text)
	if failed != nil {
		return failed.Error()
	}
	if len(roots) == 0 || roots[0].Kind != yaml.MappingNode {
		return notAConfig
	}
	starts := beginnings(roots[0])
	n := sort.Search(len(starts), func(n int) bool { return starts[n].load() != nil })
	if n == len(starts) {
		return notAConfig
	}
	return fmt.Sprintf("line %d: %s", starts[n].line, causeOf(starts[n].load()))
}

func rootsOf(text []byte) (roots []*yaml.Node, failed *yamllimit.Error) {
	_, failed = userfile.Read(text, &yamllimit.Usage{}, func(document *yaml.Node) { roots = append(roots, document.Content...) })
	return roots, failed
}

// topFields are the fields of a kubeconfig.
var topFields = []string{"apiVersion", "kind", "preferences", "clusters", "users", "contexts", "current-context", "extensions"}

// lossIn says what writing a loaded config would drop from its text, or returns "". clientcmd reads only
// the first document and the last of two equal keys, and takes any other mapping for an empty config.
func lossIn(text []byte, config *clientcmdapi.Config) string {
	roots, failed := rootsOf(text)
	switch {
	case failed != nil && len(roots) > 0: // clientcmd has read the first document, even if it exceeds a limit.
		return failed.Error()
	case clientcmdapi.IsConfigEmpty(config) && (len(roots) == 0 || roots[0].Kind != yaml.MappingNode):
		return notAConfig
	}
	for n, root := range roots {
		if n > 0 && root.ShortTag() != "!!null" {
			return fmt.Sprintf("line %d: kubectl ignores a second YAML document", root.Line)
		}
		seen := map[string]bool{}
		for i := 0; i < len(root.Content); i += 2 {
			key := root.Content[i]
			if seen[key.Value] {
				return fmt.Sprintf("line %d: the key is repeated, perhaps from joining two files", key.Line)
			}
			if clientcmdapi.IsConfigEmpty(config) && !slices.Contains(topFields, key.Value) {
				return notAConfig
			}
			seen[key.Value] = true
		}
	}
	return ""
}

// beginning is a kubeconfig up to the field or list entry that starts on a line.
type beginning struct {
	fields []*yaml.Node
	line   int
}

func beginnings(root *yaml.Node) (all []beginning) {
	for n := 1; n < len(root.Content); n += 2 {
		value := root.Content[n]
		if value.Kind == yaml.SequenceNode {
			for i, entry := range value.Content {
				list := *value
				list.Content = value.Content[:i+1]
				all = append(all, beginning{append(slices.Clone(root.Content[:n]), &list), entry.Line})
			}
		}
		all = append(all, beginning{root.Content[:n+1], root.Content[n-1].Line})
	}
	return all
}

func (b beginning) load() error {
	text, err := yaml.Marshal(&yaml.Node{Kind: yaml.MappingNode, Content: b.fields})
	if err == nil {
		_, err = clientcmd.Load(text)
	}
	return err
}

var mistypedField = regexp.MustCompile(`into Go struct field \w*\.([\w.-]+) of type`)

func causeOf(err error) string {
	said := err.Error()
	switch field := mistypedField.FindStringSubmatch(said); {
	case strings.Contains(said, "duplicate name"):
		return "the entry repeats a name"
	case strings.Contains(said, "illegal base64"):
		return "a -data field of the entry is not valid base64"
	case field != nil:
		return field[1] + " has the wrong type"
	case strings.Contains(said, "is registered"):
		return notAConfig
	}
	return "a value has the wrong type"
}
