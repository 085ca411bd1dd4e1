package render

import (
	"reflect"

	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/talos/machineconfig/canonical"
)

// parsedDocuments has the documents that one diff has encoded, by documentID. The configs of a diff
// have most of their documents in common.
type parsedDocuments map[string][]parsedDocument

type parsedDocument struct {
	document     coreconfig.Document
	root, shadow *yaml.Node
}

// nodesOf returns a document's nodes, which the caller may modify, and its shadow. Both are nil if it is empty.
func (p parsedDocuments) nodesOf(document coreconfig.Document) (root, shadow *yaml.Node, err error) {
	id := canonical.DocumentID(document)
	for _, known := range p[id] {
		if reflect.DeepEqual(known.document, document) {
			return cloneNode(known.root), known.shadow, nil
		}
	}
	root, err = nodeOf(document)
	if err != nil || root == nil {
		return nil, nil, err
	}
	shadow, err = shadowOf(document, root)
	if err != nil {
		return nil, nil, err
	}
	p[id] = append(p[id], parsedDocument{document, root, shadow})
	return cloneNode(root), shadow, nil
}

// shadowOf returns a document as the machinery redacts it. That is root itself, the encoded document,
// if its kind has no secrets.
func shadowOf(document coreconfig.Document, root *yaml.Node) (*yaml.Node, error) {
	if _, hasSecrets := document.(coreconfig.SecretDocument); !hasSecrets {
		return root, nil
	}
	redacted := document.Clone()
	redacted.(coreconfig.SecretDocument).Redact(redactedMark)
	return nodeOf(redacted)
}
