package scaffold

import (
	"encoding/json"
	"fmt"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
)

func KindSchema(kind string) ([]byte, error) {
	text, err := schema.JSONSchema(kind)
	if err != nil {
		return nil, failure.New(err, "")
	}
	return text, nil
}

// CombinedSchema gives one schema that asks of each document what its kind asks.
func CombinedSchema(kinds []string) ([]byte, error) {
	if len(kinds) == 1 {
		return KindSchema(kinds[0])
	}
	var choices []any
	for _, kind := range kinds {
		text, err := KindSchema(kind)
		if err != nil {
			return nil, err
		}
		isKind := map[string]any{"properties": map[string]any{"kind": map[string]any{"const": kind}}, "required": []string{"kind"}}
		choices = append(choices, map[string]any{"if": isKind, "then": json.RawMessage(text)})
	}
	text, err := json.MarshalIndent(map[string]any{
		"$schema":    "https://json-schema.org/draft/2020-12/schema",
		"title":      "A document of a fleet repository",
		"type":       "object",
		"required":   []string{"apiVersion", "kind"},
		"properties": map[string]any{"kind": map[string]any{"enum": kinds}},
		"allOf":      choices,
	}, "", "  ")
	if err != nil {
		return nil, failure.New(fmt.Errorf("write the schema: %w", err), "")
	}
	return text, nil
}
