package talos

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
	text, err := canonical(provider)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:]), nil
}

// canonical gives a config's text without comments, its documents sorted by kind and name after the machine config itself.
func canonical(provider config.Provider) ([]byte, error) {
	text, err := ordered(provider)
	if err != nil {
		return nil, err
	}
	encoded, err := text.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return nil, errors.New("cannot encode the config")
	}
	return stableyaml.NormalizeQuotes(encoded), nil
}

func ordered(provider config.Provider) (config.Provider, error) {
	documents := slices.Clone(provider.Documents())
	slices.SortStableFunc(documents, func(a, b coreconfig.Document) int { return strings.Compare(documentID(a), documentID(b)) })
	sorted, err := container.New(documents...)
	if err != nil {
		return nil, errors.New("the config contains a duplicate document")
	}
	return sorted, nil
}

// documentID names a document; the machine config itself has no name and comes first.
func documentID(document coreconfig.Document) string {
	if _, ok := document.(*v1alpha1.Config); ok {
		return ""
	}
	id := document.Kind()
	if named, ok := document.(coreconfig.NamedDocument); ok {
		id += "/" + named.Name()
	}
	return id
}
