package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
)

// What is noted at a flag -o: the forms that the command has, and the flag without which, or with which, it has none but the first.
const (
	formsNote    = "forms"
	onlyWithNote = "forms-only-with"
	notWithNote  = "forms-not-with"
)

// addOutput adds the flag -o. The first form is the one that is printed where none is asked for.
func addOutput(flags *pflag.FlagSet, to *string, forms ...string) {
	flags.StringVarP(to, "output", "o", forms[0], "output format: "+plural.Join(offered(forms), "or"))
	flags.Lookup("output").Annotations = map[string][]string{formsNote: forms}
}

// outputOnlyWith says that -o means something only where another flag is given, outputNotWith that it means nothing there.
func outputOnlyWith(flags *pflag.FlagSet, other string) {
	flag := flags.Lookup("output")
	flag.Usage += "; requires --" + other
	flag.Annotations[onlyWithNote] = []string{other}
}

func outputNotWith(flags *pflag.FlagSet, other string) {
	flags.Lookup("output").Annotations[notWithNote] = []string{other}
}

// offered returns the forms to list for a command. Each takes text, table, json and yaml.
func offered(forms []string) []string {
	if slices.Contains(forms, "yaml") {
		return forms
	}
	return slices.Insert(slices.Clone(forms), slices.Index(forms, "json")+1, "yaml")
}

// checkOutput gives a command one of its own forms, and refuses a word that no command would take.
func (a *app) checkOutput(cmd *cobra.Command) error {
	flag := cmd.Flags().Lookup("output")
	explain, _ := cmd.Flags().GetString("explain") // 'validate --explain' ignores the format.
	if flag == nil || explain != "" {
		return nil
	}
	if asked := flag.Value.String(); asked != "text" && asked != "table" {
		a.out = a.data()
	}
	switch forms, asked := flag.Annotations[formsNote], flag.Value.String(); {
	case slices.Contains(forms, asked):
		return nil
	case asked == "text" || asked == "table":
		return flag.Value.Set(forms[0])
	case asked == "yaml":
		a.convertToYAML(cmd)
		return flag.Value.Set("json")
	default:
		return failure.New(fmt.Errorf("unknown output format %s", asked), "use "+plural.Join(offered(forms), "or"))
	}
}

// convertToYAML makes a command that prints JSON print YAML, once it has ended.
func (a *app) convertToYAML(cmd *cobra.Command) {
	run := cmd.RunE
	a.asYAML = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		out, printed := a.out, &bytes.Buffer{}
		a.out = printed
		result := run(cmd, args)
		a.out = out
		return cmp.Or(result, writeAsYAML(out, printed))
	}
}

func writeAsYAML(out io.Writer, values io.Reader) error {
	for decoder, separator := json.NewDecoder(values), ""; ; separator = "---\n" {
		var value json.RawMessage
		if err := decoder.Decode(&value); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return failure.New(fmt.Errorf("cannot convert the output to YAML: %w", err), "use -o json")
		}
		text, err := yaml.JSONToYAML(value)
		if err == nil {
			_, err = fmt.Fprintf(out, "%s%s", separator, text)
		}
		if err != nil {
			return failure.New(err, "")
		}
	}
}
