package talhelper

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func numbered(count int, format string) string {
	var text strings.Builder
	for n := range count {
		fmt.Fprintf(&text, format, n, n+1)
	}
	return text.String()
}

func TestRead_Limits(t *testing.T) {
	const uses = minimal + "patches: ['@patch.yaml']\n"
	aliases := "x0: &a0 [a,a,a,a,a,a,a,a,a]\n" + numbered(9, "x%[2]d: &a%[2]d ["+strings.Repeat("*a%[1]d,", 9)+"]\n")
	large := strings.Repeat("y", 200_000)
	for name, c := range map[string]struct{ talconfig, patch, talenv, want string }{
		"comments":            {talconfig: strings.Repeat("# "+large+"\n", 80) + minimal, want: "talconfig.yaml: the file is larger than 8 MiB"},
		"comments in a patch": {talconfig: uses, patch: strings.Repeat("# "+large+"\n", 80), want: "patch.yaml: the file is larger than 8 MiB"},
		"aliases":             {talconfig: uses, patch: aliases, want: "patch.yaml:6: aliases expand"},
		"inline aliases":      {talconfig: minimal + "patches:\n- |\n  " + strings.ReplaceAll(aliases, "\n", "\n  "), want: "talconfig.yaml:17: aliases expand"},
		"included aliases":    {talconfig: minimal + "inlineManifests: [{name: a, contents: '@patch.yaml'}]", patch: aliases, want: "patch.yaml:6: aliases expand"},
		"aliased text":        {talconfig: minimal + "a: &a " + large + "\nb: [" + strings.Repeat("*a,", 5000) + "]", want: "talconfig.yaml:11: the YAML expands"},
		"aliased variable":    {talconfig: minimal + "a: &a ${A}\nb: [" + strings.Repeat("*a,", 5000) + "]", talenv: "A: " + large, want: "talconfig.yaml:11: the YAML expands"},
		"repeated variable":   {talconfig: minimal + "a: " + strings.Repeat("${A}", 5000), talenv: "A: " + large, want: "talconfig.yaml:10: variables expand"},
		"nested variables":    {talconfig: minimal, talenv: "V0: ab\n" + numbered(60, "V%[2]d: ${V%[1]d}${V%[1]d}\n"), want: "talenv.yaml:19: variables expand"},
		"YAML in a variable":  {talconfig: minimal + "a: ${A}", talenv: "A: '{" + strings.ReplaceAll(aliases, "\n", ",") + "}'", want: "talconfig.yaml:10: aliases expand"},
		"repeated include":    {talconfig: minimal + "inlineManifests: [" + strings.Repeat("{name: a, contents: '@patch.yaml', skipEnvsubst: true},", 100) + "]", patch: large, want: "talconfig.yaml:10: the YAML expands"},
		"depth":               {talconfig: uses, patch: "#\na: " + strings.Repeat("{a: ", 9000) + strings.Repeat("}", 9000), want: "patch.yaml:2: the YAML is nested"},
		"JSON path":           {talconfig: uses, patch: "#\n- {op: add, value: 1, path: " + strings.Repeat("/a", 9000) + "}", want: "patch.yaml:2: the path is more"},
		"JSON copies":         {talconfig: uses, patch: numbered(60, "- {op: copy, from: /machine, path: /machine/a%d-%d}\n"), want: "patch.yaml:21: the machine's JSON patches copy"},
		"JSON copy size":      {talconfig: uses, patch: numbered(20, "- {op: copy, from: /machine, path: /machine/a%d-%d}\n"), want: "patch.yaml:1: cannot apply the patch to cp: it copies more"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Read(t.Context(), inMemory(t, map[string]string{"talconfig.yaml": c.talconfig, "patch.yaml": c.patch, "talenv.yaml": c.talenv}))
			require.ErrorContains(t, err, c.want)
		})
	}
}

func TestExecute_Limits(t *testing.T) {
	const steps, output, data = "takes more than 100000 steps", "produces more than 8 MiB", "handles more than 64 MiB"
	for text, want := range map[string]string{
		`{{ range 100000000000 }}{{ end }}`:                                               steps,
		`{{ define "a" }}{{ template "a" }}{{ template "a" }}{{ end }}{{ template "a" }}`: steps,
		`{{ range until 100000 }}{{ repeat 100000 "#" }}{{ end }}`:                        output,
		`{{ repeat 100000000000 "#" }}`:                                                   data,
		`{{ until 100000000000 }}`:                                                        data,
		`{{ untilStep 0 100000000000 2 }}`:                                                data,
		`{{ seq 100000000000 }}`:                                                          data,
		`{{ randAlpha 100000000000 }}`:                                                    data,
		`{{ indent 100000000000 "a" }}`:                                                   data,
		`{{ $a := repeat 1000000 "a" }}{{ replace "a" $a $a }}`:                           data,
		`{{ $a := repeat 200000 "a" }}{{ regexReplaceAll "a" $a $a }}`:                    data,
		`{{ join (repeat 1000000 "a") (until 100000) }}`:                                  data,
		`{{ printf (repeat 100000 "%999999[1]d") 1 }}`:                                    data,
		`{{ $a := "a" }}{{ range 99 }}{{ $a = print $a $a }}{{ end }}`:                    data,
		`{{ $a := list }}{{ range 99 }}{{ $a = list $a $a }}{{ end }}`:                    data,
		`{{ $a := dict }}{{ set $a "a" $a }}`:                                             data,
		`{{ $top := dict }}{{ $a := $top }}{{ range 60 }}{{ $b := dict }}{{ $_ := set (set $a "l" $b) "r" $b }}{{ $a = $b }}{{ end }}{{ $top }}`: data,
	} {
		r := &reader{}
		r.execute(file{name: "patch.yaml", text: []byte("machine: {}\n" + text)}, nil, nil)
		require.ErrorContains(t, r.err, "patch.yaml:2: the template "+want, text)
	}
}

func TestExecute_KeepsResults(t *testing.T) {
	const text = `{{- range $i := until 3 }}{{ if $i }},{{ else }}[{{ end }}{{ printf "%02d" $i }}{{ end -}} ] {{ .a | upper }} {{ .none }} {{ .none | default 7 }}`
	r, data := &reader{}, object{"a": "b"}
	result := r.execute(file{text: []byte(text)}, data, data)
	require.NoError(t, r.err)
	require.Equal(t, file{text: []byte("[00,01,02] B <no value> 7")}, result)
}
