package secretbundle

import (
	"errors"
	"slices"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
)

var errSOPSBundle = errors.New("the file is encrypted with SOPS; convert it with 'sops decrypt FILE | ichor secrets import -'")

// HasSOPSMetadata reports whether SOPS has encrypted any of the documents.
func HasSOPSMetadata(documents []*yaml.Node) bool {
	return slices.ContainsFunc(documents, func(document *yaml.Node) bool {
		return len(document.Content) > 0 && yamlnode.Child(document.Content[0], "sops", "version") != nil
	})
}
