package manual

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

var yamlExample = regexp.MustCompile("(?s)```yaml\n(.*?)```")

// fieldsSection returns a second-level section of fields.md, with its subsections.
func fieldsSection(t *testing.T, title string) string {
	t.Helper()
	_, rest, found := strings.Cut(pages(t, "fields.md")["fields.md"], "\n## "+title+"\n")
	require.True(t, found, "fields.md has no section %s", title)
	section, _, _ := strings.Cut(rest, "\n## ")
	return section
}

func TestFields_ExamplesLoad(t *testing.T) {
	for _, kind := range schema.Kinds() {
		assert.Contains(t, fieldsSection(t, kind), "\nkind: "+kind+"\n", "%s has no example", kind)
	}
	examples := yamlExample.FindAllStringSubmatch(pages(t, "fields.md")["fields.md"], -1)
	require.GreaterOrEqual(t, len(examples), len(schema.Kinds()))
	for _, example := range examples {
		_, problems := schema.Load(fstest.MapFS{"example.yaml": {Data: []byte(example[1])}}, []string{"."})
		assert.Empty(t, problems, example[1])
	}
}

// A field of spec needs a heading or a table row in its kind's section. A nested field must appear there as code.
// An example does not count as documentation.
func TestFields_DocumentsEveryField(t *testing.T) {
	for _, kind := range schema.Kinds() {
		section := fenced.ReplaceAllString(fieldsSection(t, kind), "")
		spec, fieldsByType := schemaFields(t, kind)
		require.NotEmpty(t, fieldsByType[spec], kind)
		for name, fields := range fieldsByType {
			for _, field := range fields {
				documented := namedAsCode(section, field)
				if name == spec {
					documented = hasHeadingOrRow(section, field)
				}
				assert.True(t, documented, "the section %s does not document %s.%s", kind, name, field)
			}
		}
	}
}

func TestFields_DocumentsMetadata(t *testing.T) {
	section := fieldsSection(t, "Metadata")
	for _, field := range []string{"apiVersion", "kind", "metadata.name", "metadata.labels", "metadata.annotations"} {
		assert.Contains(t, section, "`"+field+"`")
	}
	for _, annotation := range []string{schema.AnnotationPaused, schema.AnnotationAllowDelete} {
		assert.Contains(t, section, "`"+annotation)
	}
}

// schemaFields returns the name of a kind's spec type, and the fields of each of its types except the metadata.
func schemaFields(t *testing.T, kind string) (spec string, fieldsByType map[string][]string) {
	t.Helper()
	text, err := schema.JSONSchema(kind)
	require.NoError(t, err)
	var document struct {
		Defs       map[string]struct{ Properties map[string]any } `json:"$defs"`
		Properties map[string]struct {
			Ref string `json:"$ref"`
		}
	}
	require.NoError(t, json.Unmarshal(text, &document))
	delete(document.Defs, "ObjectMeta")
	fieldsByType = map[string][]string{}
	for name, definition := range document.Defs {
		for field := range definition.Properties {
			fieldsByType[name] = append(fieldsByType[name], field)
		}
	}
	return strings.TrimPrefix(document.Properties["spec"].Ref, "#/$defs/"), fieldsByType
}

func hasHeadingOrRow(section, field string) bool {
	return regexp.MustCompile(`(?m)^### spec\.` + field + `$|^\| [^|\n]*\x60` + field + `\x60`).MatchString(section)
}

func namedAsCode(section, field string) bool {
	name := regexp.MustCompile(`(^|\.)` + field + `\b`)
	for _, code := range regexp.MustCompile("`([^`\n]+)`").FindAllStringSubmatch(section, -1) {
		if name.MatchString(code[1]) {
			return true
		}
	}
	return false
}
