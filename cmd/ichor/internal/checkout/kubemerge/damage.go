package kubemerge

import (
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"

	"go.yaml.in/yaml/v4"
	"k8s.io/client-go/tools/clientcmd"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

const notAConfig = "it must be a mapping with apiVersion: v1 and kind: Config"

// damageOf says where and why a text is not a kubeconfig. The errors of clientcmd have no line, and can quote credentials.
func damageOf(text []byte) string {
	var roots []*yaml.Node
	if _, failed := userfile.Read(text, &yamllimit.Usage{}, func(document *yaml.Node) { roots = append(roots, document.Content...) }); failed != nil {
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
