package runop

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/schema"
)

// encode returns an operation's file. A YAML library would not keep to the subset that signed
// files are limited to.
func encode(name string, spec schema.OperationSpec) []byte {
	var out bytes.Buffer
	encodeStruct(&out, "", reflect.ValueOf(schema.TalosOperation{
		APIVersion: schema.APIVersion, Kind: schema.KindOperation, Metadata: schema.ObjectMeta{Name: name}, Spec: spec,
	}))
	return out.Bytes()
}

// encodeStruct writes the fields that are set, in the order of their declaration.
func encodeStruct(out *bytes.Buffer, indent string, v reflect.Value) {
	for i := range v.NumField() {
		if v.Field(i).IsZero() {
			continue
		}
		key, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
		out.WriteString(indent + key + ":")
		field := reflect.Indirect(v.Field(i))
		switch value := field.Interface().(type) {
		case time.Time:
			fmt.Fprintf(out, " %s\n", value.Format(time.RFC3339))
		case bool, int:
			fmt.Fprintf(out, " %v\n", value)
		case string, schema.OperationKind:
			fmt.Fprintf(out, " %s\n", scalar(field.String()))
		case map[string]string:
			out.WriteByte('\n')
			for _, name := range slices.Sorted(maps.Keys(value)) {
				fmt.Fprintf(out, "%s  %s: %s\n", indent, scalar(name), scalar(value[name]))
			}
		case []string:
			out.WriteByte('\n')
			for _, item := range value {
				fmt.Fprintf(out, "%s- %s\n", indent, scalar(item))
			}
		case []schema.ReclaimDisk:
			out.WriteByte('\n')
			for _, disk := range value {
				var item bytes.Buffer
				encodeStruct(&item, indent+"  ", reflect.ValueOf(disk))
				fmt.Fprintf(out, "%s- %s", indent, item.Bytes()[len(indent)+2:])
			}
		default:
			out.WriteByte('\n')
			encodeStruct(out, indent+"  ", field)
		}
	}
}

var (
	// safe is a text that every reader of YAML takes for one: it begins with a letter, and is none of the words below.
	safe  = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9./-]*$`)
	words = []string{"y", "n", "yes", "no", "on", "off", "true", "false", "null", "nan", "inf"}
)

func scalar(value string) string {
	if safe.MatchString(value) && !slices.Contains(words, strings.ToLower(value)) {
		return value
	}
	return strconv.QuoteToASCII(value) // YAML has all of Go's escapes.
}
