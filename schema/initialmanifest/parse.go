// Package initialmanifest reads the files that spec.initialManifests lists.
package initialmanifest

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"strings"

	nodes "go.yaml.in/yaml/v4"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/schema"
)

// These limits keep the agent within the chart's memory limit.
const (
	// MaxSize and MaxValues limit all files of a cluster, whose objects are in memory together.
	MaxSize   = 4 << 20
	MaxValues = 150_000
	// MaxDocumentValues limits one document, which is copied several times while it is decoded.
	MaxDocumentValues = 75_000
)

// Object is a Kubernetes object and the place where it is declared.
type Object struct {
	*unstructured.Unstructured
	At schema.Position
	// Encrypted is set if its values must not be shown.
	Encrypted bool
}

// String names the object, such as "DaemonSet kube-system/cilium".
func (o Object) String() string {
	return printable.Text(o.GetKind() + " " + strings.TrimPrefix(o.GetNamespace()+"/"+o.GetName(), "/"))
}

// Problem is a mistake in a file. Its message quotes no value.
type Problem struct {
	At      schema.Position
	Message string
	// Tolerated is set if a running cluster may have the mistake.
	Tolerated bool
}

func (p *Problem) Error() string { return Where(p.At) + ": " + p.Message }

// Where formats a position as FILE:LINE.
func Where(at schema.Position) string {
	if at.Line == 0 {
		return printable.Text(at.File)
	}
	return fmt.Sprintf("%s:%d", printable.Text(at.File), at.Line)
}

// Parse decodes a file as kubectl does: YAML 1.1, with each List replaced by its items. The error
// is a [*Problem].
func Parse(file string, data []byte) ([]Object, error) {
	return parse(file, data, new(yamllimit.Usage))
}

// parse is Parse for files that share their limits.
func parse(file string, data []byte, total *yamllimit.Usage) (objects []Object, err error) {
	// Each document has the line of its separator, and that of its content.
	type document struct{ start, content, values int }
	var documents []document
	var usage yamllimit.Usage
	counted := 0
	mistake, failed := userfile.Read(data, &usage, func(n *nodes.Node) {
		documents, counted = append(documents, document{n.Line, n.Content[0].Line, usage.Values - counted}), usage.Values
	})
	if refused := cmp.Or(mistake, failed); refused != nil {
		return nil, &Problem{schema.Position{File: file, Line: refused.Line}, refused.Message, mistake != nil}
	}
	total.Values, total.Size = total.Values+usage.Values, total.Size+max(usage.Size, len(data))
	if tooLarge(total) {
		return nil, &Problem{schema.Position{File: file}, tooLargeMessage, true}
	}
	line := 1
	for n, d := range documents {
		text := data
		for ; len(data) > 0 && (n+1 == len(documents) || line < documents[n+1].start); line++ {
			_, data, _ = bytes.Cut(data, []byte("\n"))
		}
		at := schema.Position{File: file, Line: d.content}
		if d.values > MaxDocumentValues {
			return nil, &Problem{at, fmt.Sprintf("the document has more than %d keys and values; if it is a List, give each item its own document", MaxDocumentValues), true}
		}
		var value any
		encoded, err := yaml.YAMLToJSON(text[:len(text)-len(data)])
		if err != nil || json.Unmarshal(encoded, &value) != nil {
			return nil, &Problem{At: at, Message: "the document cannot be converted to JSON; use only string keys, finite numbers and anchors of the same document"}
		}
		if value == nil {
			continue
		}
		if objects, err = appendObjects(objects, value, at); err != nil {
			return nil, err
		}
	}
	return objects, nil
}

func tooLarge(total *yamllimit.Usage) bool {
	return total.Values > MaxValues || total.Size > MaxSize
}

var tooLargeMessage = fmt.Sprintf("with this file, the cluster's initial manifests exceed %d MiB or %d keys and values; "+
	"keep the CNI and a tool such as Flux or Argo CD, and let that tool install the rest", MaxSize>>20, MaxValues)

func appendObjects(objects []Object, value any, at schema.Position) (_ []Object, err error) {
	fields, _ := value.(map[string]any)
	o := Object{Unstructured: &unstructured.Unstructured{Object: fields}, At: at}
	if items, isList := fields["items"].([]any); isList && strings.HasSuffix(o.GetKind(), "List") {
		for _, item := range items {
			if objects, err = appendObjects(objects, item, at); err != nil {
				return nil, err
			}
		}
		return objects, nil
	}
	if problem := o.problem(); problem != "" {
		return nil, &Problem{At: at, Message: problem}
	}
	return append(objects, o), nil
}

var (
	apiVersionPattern = regexp.MustCompile(`^([a-z0-9][-a-z0-9.]*/)?[a-z][-a-z0-9]*$`)
	// namePattern is what a URL's path segment allows. The API checks the rules of each kind.
	namePattern = regexp.MustCompile(`^[^/%]*[^/%.][^/%]*$`)
)

func (o Object) problem() string {
	switch {
	case o.GetAPIVersion() == "" || o.GetKind() == "":
		return "the document is not a Kubernetes object; it needs apiVersion and kind"
	case !apiVersionPattern.MatchString(o.GetAPIVersion()):
		return "apiVersion must have the form v1 or apps/v1"
	case o.GetAPIVersion() == "v1alpha1":
		return "this is a Talos document; list its file in spec.patches instead"
	case strings.HasPrefix(o.GetAPIVersion(), "kustomize.config.k8s.io/"):
		return "Ichor does not run Kustomize; list the output of 'kubectl kustomize' instead"
	case o.Object["sops"] != nil:
		return "Ichor does not decrypt SOPS here; pipe the output of 'sops decrypt' to 'ichor manifests add'"
	case !namePattern.MatchString(o.GetName()):
		return "the object needs a metadata.name without / or %; generateName cannot be created only once"
	case o.GetNamespace() != "" && !namePattern.MatchString(o.GetNamespace()):
		return "metadata.namespace is not the name of a namespace"
	}
	return ""
}
