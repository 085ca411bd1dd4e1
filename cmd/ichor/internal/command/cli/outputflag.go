package cli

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
	"ichor.maesh.dev/reconcile/report/status"
)

// What is noted at a flag -o: the forms that the command has, and the flag without which, or with which, it has none but the first.
const (
	FormsNote    = "forms"
	onlyWithNote = "forms-only-with"
	notWithNote  = "forms-not-with"
)

// AddOutput adds the flag -o. The first form is the one that is printed where none is asked for.
func AddOutput(flags *pflag.FlagSet, to *string, forms ...string) {
	flags.StringVarP(to, "output", "o", forms[0], "output format: "+plural.Join(offered(forms), "or"))
	flags.Lookup("output").Annotations = map[string][]string{FormsNote: forms}
}

// OutputOnlyWith says that -o means something only where another flag is given, outputNotWith that it means nothing there.
func OutputOnlyWith(flags *pflag.FlagSet, other string) {
	flag := flags.Lookup("output")
	flag.Usage += "; requires --" + other
	flag.Annotations[onlyWithNote] = []string{other}
}

func OutputNotWith(flags *pflag.FlagSet, other string) {
	flags.Lookup("output").Annotations[notWithNote] = []string{other}
}

// offered returns the forms to list for a command. Each takes text, table, json and yaml.
func offered(forms []string) []string {
	if slices.Contains(forms, "yaml") {
		return forms
	}
	return slices.Insert(slices.Clone(forms), slices.Index(forms, "json")+1, "yaml")
}

// CheckOutput gives a command one of its own forms, and refuses a word that no command would take.
func (a *App) CheckOutput(cmd *cobra.Command) error {
	flag := cmd.Flags().Lookup("output")
	explain, _ := cmd.Flags().GetString("explain") // 'validate --explain' ignores the format.
	if flag == nil || explain != "" {
		return nil
	}
	if asked := flag.Value.String(); asked != "text" && asked != "table" {
		a.Out = a.Data()
	}
	switch forms, asked := flag.Annotations[FormsNote], flag.Value.String(); {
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
func (a *App) convertToYAML(cmd *cobra.Command) {
	run := cmd.RunE
	a.AsYAML = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		out, printed := a.Out, &bytes.Buffer{}
		a.Out = printed
		result := run(cmd, args)
		a.Out = out
		return cmp.Or(result, WriteAsYAML(out, printed))
	}
}

func WriteAsYAML(out io.Writer, values io.Reader) error {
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

// Encode prints an answer as JSON or YAML.
func (a *App) Encode(output string, answer any) error {
	if output == "json" {
		return status.WriteJSON(a.Out, answer)
	}
	text, err := yaml.Marshal(answer)
	if err == nil {
		_, err = a.Out.Write(text)
	}
	return err
}
