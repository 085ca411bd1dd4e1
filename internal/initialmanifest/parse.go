// Package initialmanifest reads the files that spec.initialManifests lists.
package initialmanifest

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/internal/printable"
	"ichor.maesh.dev/internal/yamllimit"
	"ichor.maesh.dev/schema"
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
	if exceeded, ok := errors.AsType[*yamllimit.Error](yamllimit.Check(data)); ok {
		return nil, &Problem{schema.Position{File: file, Line: exceeded.Line}, exceeded.Message}
	}
	var objects []Object
	for _, document := range split(data) {
		at := schema.Position{File: file, Line: document.firstValue()}
		// The check above ends at the first document that its parser refuses.
		if _, err := yamllimit.Parse(document.text); err != nil {
			return nil, &Problem{schema.Position{File: file, Line: document.lineOf(err)}, notYAML}
		}
		var value any
		encoded, err := yaml.YAMLToJSON(document.text)
		if err == nil {
			err = json.Unmarshal(encoded, &value)
		}
		if err != nil {
			return nil, &Problem{schema.Position{File: file, Line: document.lineOf(err)}, notYAML}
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

const notYAML = "this is not valid YAML; check the indentation and quotes"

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
		return nil, &Problem{at, problem}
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

// document is one YAML document and the number of its first line.
type document struct {
	text []byte
	line int
}

var separator = regexp.MustCompile(`^---(\s|$)`)

func split(data []byte) []document {
	documents, start, offset, number := []document{{line: 1}}, 0, 0, 0
	for line := range bytes.Lines(data) {
		if number++; separator.Match(line) {
			documents, start = append(documents, document{line: number}), offset
		}
		offset += len(line)
		documents[len(documents)-1].text = data[start:offset]
	}
	return documents
}

// firstValue returns the first line that is not a separator, a comment or empty.
func (d document) firstValue() int {
	number := d.line
	for line := range bytes.Lines(d.text) {
		if line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("---"))); len(line) > 0 && line[0] != '#' {
			return number
		}
		number++
	}
	return d.line
}

var errorLine = regexp.MustCompile(`(?:line |L)(\d{1,9})\b`)

// lineOf returns the file's line for a parser's error about the document.
func (d document) lineOf(err error) int {
	found := errorLine.FindAllStringSubmatch(err.Error(), 2)
	if found == nil {
		return d.firstValue()
	}
	n, _ := strconv.Atoi(found[len(found)-1][1])
	return d.line + max(n, 1) - 1
}
