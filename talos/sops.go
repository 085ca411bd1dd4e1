package talos

import (
	"errors"
	"slices"

	"go.yaml.in/yaml/v4"
)

var (
	errSOPSPatch = errors.New("the patch is encrypted with SOPS; decrypt it outside the repository with 'sops decrypt', " +
		"encrypt the result with 'ichor secrets seal', and list the .age file instead")
	errSOPSBundle = errors.New("the file is encrypted with SOPS; convert it with 'sops decrypt FILE | ichor secrets import -'")
)

// hasSOPSMetadata reports whether SOPS has encrypted any of the documents.
func hasSOPSMetadata(documents []*yaml.Node) bool {
	return slices.ContainsFunc(documents, func(document *yaml.Node) bool {
		return lookUp(content(document), []string{"sops", "version"}) != nil
	})
}
