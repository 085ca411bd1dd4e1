// Package canonical gives a machine config one text, whatever its comments, formatting and order of documents.
package canonical

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"ichor.maesh.dev/internal/yaml/stableyaml"
)

// Digest returns the hex SHA-256 of a config's canonical form, which is independent of comments,
// document order and formatting.
func Digest(provider config.Provider) (string, error) {
	text, err := Text(provider)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:]), nil
}

// Text gives a config's text without comments, its documents sorted by kind and name after the machine config itself.
func Text(provider config.Provider) ([]byte, error) {
	text, err := Ordered(provider)
	if err != nil {
		return nil, err
	}
	encoded, err := text.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return nil, errors.New("cannot encode the config")
	}
	return stableyaml.NormalizeQuotes(encoded), nil
}

func Ordered(provider config.Provider) (config.Provider, error) {
	documents := slices.Clone(provider.Documents())
	slices.SortStableFunc(documents, func(a, b coreconfig.Document) int { return strings.Compare(DocumentID(a), DocumentID(b)) })
	sorted, err := container.New(documents...)
	if err != nil {
		return nil, errors.New("the config contains a duplicate document")
	}
	return sorted, nil
}

// DocumentID names a document; the machine config itself has no name and comes first.
func DocumentID(document coreconfig.Document) string {
	if _, ok := document.(*v1alpha1.Config); ok {
		return ""
	}
	id := document.Kind()
	if named, ok := document.(coreconfig.NamedDocument); ok {
		id += "/" + named.Name()
	}
	return id
}
