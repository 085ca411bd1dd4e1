package render

import (
	"errors"
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// CheckPatch parses a secret patch on its own, as Talos would. The error has a position and a cause,
// and quotes neither keys nor values.
func CheckPatch(text []byte) error {
	patch := &loadedPatch{text: text}
	mistake, failed := userfile.Read(text, yamllimit.ForPatches(), func(document *yaml.Node) { patch.nodes = append(patch.nodes, document) })
	if failed != nil {
		return failed
	}
	if mistake != nil {
		return fmt.Errorf("line %d has a repeated key, a YAML tag or an invisible character", mistake.Line)
	}
	_, err := configloader.NewFromBytes(text, configloader.WithAllowPatchDelete())
	if err == nil || errors.Is(err, configloader.ErrNoConfig) {
		return nil
	}
	cause := "a value has the wrong type or format"
	switch said := yamlErrorText(err); {
	case strings.Contains(said, unknownKeys):
		cause = "unknown field; check its spelling and indentation"
	case unregistered.MatchString(said), strings.Contains(said, "missing apiVersion"), strings.Contains(said, "missing kind"):
		cause = "a document's kind or apiVersion is missing or unknown"
	case strings.Contains(said, "duplicate document"):
		cause = "two documents have the same kind and name"
	}
	if where, _ := loaderProblem(patch, err); where.line > 0 {
		cause = fmt.Sprintf("line %d: %s", where.line, cause)
	}
	return fmt.Errorf("the patch is not a valid Talos config: %s", cause)
}
