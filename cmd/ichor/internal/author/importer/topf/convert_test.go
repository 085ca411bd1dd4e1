package topf

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

func convertSample(text string) []importer.Part {
	r := &reader{source: &importer.Source{Values: map[string]any{}}, keys: map[string]string{}, taken: map[string]bool{}, secret: map[string]bool{"data.secret": true}}
	r.Data = map[string]any{"text": "a", "number": 1, "digits": "1", "on": true, "list": []any{"a"}, "map": map[string]any{"a-b": "c"},
		"a-b": "c", "quotes": `"`, "secret": "s"}
	users := []*node{{Node: &importer.Node{Endpoint: "a", Values: map[string]any{}}, settings: nodeSettings{Host: "A", Role: "worker", Data: map[string]any{"text": "b"}}}}
	return convert(text, func(names []string) (operand, int) {
		if len(names) > 1 && names[1] == "Host" {
			return operand{}, 0 // It needs a config.
		}
		return r.field(names, users)
	})
}

// conversions map a template to its parts, each after its condition. "" means that it is not converted.
var conversions = map[string]string{
	`a: {{ .Data.number }}`:                                   `a: ${{ values.number }}`,
	`a: "{{ .Data.number }}"`:                                 `a: "${{ string(values.number) }}"`,
	`a: {{ quote .Data.quotes }}`:                             `a: "${{ values.quotes }}"`,
	`a: {{ .Data.text }}-{{ $.Node.Data.text }}`:              `a: ${{ values.text }}-${{ values.nodeText }}`,
	`a: [{{ index .Data.list 0 }}]`:                           `a: ['${{ values.list[0] }}']`,
	`a: {{ index .Data.map "a-b" }}`:                          `a: ${{ values.map["a-b"] }}`,
	`a: {{ index .Data "a-b" }}`:                              `a: ${{ values.a_b }}`,
	"{{ $x := .Data.text }}a: b # {{ $x }}":                   `a: b # values.text`,
	"a:\n- 1\n{{- range .Data.list }}\n- x{{ . }}\n{{ end }}": `a: ${{ [1] + values.list.map(item, "x" + item) }}`,
	`{{ if hasKey .Node.Data "gpu" }}a: b{{ end }}`:           `if has(values.gpu) a: b`,
	`{{ if index .Data "on" }}a: b{{ end }}`:                  `if has(values.on) && values.on a: b`,
	`{{ if not (index .Node.Data "text") }}a: b{{ end }}`:     `if !(has(values.nodeText) && size(values.nodeText) > 0) a: b`,
	`{{ if ne (index .Data "text") "x" }}a: b{{ end }}`:       `if !(has(values.text) && values.text == "x") a: b`,
	`{{ if or (index .Data "on") .Data.on }}a: b{{ end }}`:    `if (has(values.on) && values.on || values.on) a: b`,
	`{{ if and .Data.on (not .Data.text) }}a: b{{ end }}`:     `if (values.on && !(size(values.text) > 0)) a: b`,
	"a: b\n{{ if .Data.number }}\n---\nc: d\n{{ end }}":       "a: b if values.number != 0 ---\nc: d",

	`{{ .Data.text }}: ichor{{/* */}}expression9x`:              "",
	`a: {{ .Data.secret }}`:                                     "",
	`a: {{ .Data.digits }}`:                                     "", // topf would read a number.
	`a: "{{ .Data.quotes }}"`:                                   "",
	`a: {{ .Data.list }}`:                                       "",
	`a: {{ .Node.Role }}`:                                       "",
	`a: {{ .Node.IP }}`:                                         "",
	`a: {{ .TalosVersion }}`:                                    "",
	`a: {{ .Data.text | upper }}`:                               "",
	`a: ${{ .Data.text }}`:                                      "",
	"a: b\n{{ if .Data.on }}\nc: d\n{{ end }}":                  "",
	"{{ if .Data.on }}a: b{{ else }}a: c{{ end }}":              "",
	"a:\n{{ range .Data.list }}\n- {{ . }}\n- b\n{{ end }}":     "",
	"{{ range .Data.list }}\n---\nname: {{ . }}\n{{ end }}":     "",
	"a: |\n{{- range .Data.list }}\n  - {{ . }}\n{{- end }}\n":  "",
	"a:\n{{ range .Data.list }}\n- {{ . }}\n{{ end }}\n  b: c ": "",
}

func TestConvert(t *testing.T) {
	for text, want := range conversions {
		var got []string
		for _, part := range convertSample(text) {
			if part.When != "" {
				got = append(got, "if", part.When)
			}
			got = append(got, strings.TrimSpace(string(part.Text)))
		}
		require.Equal(t, want, strings.Join(got, " "), text)
	}
}

func FuzzConvert(f *testing.F) {
	for text := range conversions {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, part := range convertSample(text) {
			require.NotContains(t, part.When, "values.secret")
			if strings.Contains(string(part.Text), "${{") {
				require.NoError(t, yamllimit.Check(part.Text))
			}
		}
	})
}
