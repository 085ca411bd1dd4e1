package validatecmd

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/report"
)

// ReportFormats are the forms in which validate prints its findings.
func ReportFormats() []string { return []string{"text", "json", "github", "sarif", "junit"} }

// printReport prints the findings to standard output or into a file, and to standard error how many they are and what they
// rest on.
func printReport(a *cli.App, engine *validate.Engine, fleet *schema.Fleet, f *validateFlags, report report.Report, c *change.Change) error {
	if f.strict {
		for i := range report.Findings {
			report.Findings[i].Severity = validate.Error
		}
	}
	if err := writeReport(a, engine, fleet, f, report, c); err != nil {
		return err
	}
	errorCount, warnings := report.Count()
	fmt.Fprintf(a.Err, "%s, %s; checked %s, %s, %s (%s), %d of %d rules\n", plural.Count(errorCount, "error"), plural.Count(warnings, "warning"),
		plural.Count(report.Checked.Files, "file"), plural.Count(report.Checked.Objects, "object"),
		plural.Count(report.Checked.Rendered, "config"), plural.Count(report.Checked.Renderings, "rendering"), report.Checked.Rules, engine.RulesEvaluated(fleet, true))
	if f.noRender {
		fmt.Fprintln(a.Err, "configs were not rendered (--no-render), so patches that Talos would reject may go undetected")
	}
	printAround(a, c.Repo)
	printBase(a, c.Base)
	if errorCount > 0 {
		return cli.ErrNo
	}
	return nil
}

func writeReport(a *cli.App, engine *validate.Engine, fleet *schema.Fleet, f *validateFlags, result report.Report, c *change.Change) error {
	write := func(w io.Writer) error {
		switch f.output {
		case "json":
			return result.WriteJSON(w)
		case "github":
			return result.WriteGitHub(w)
		case "sarif":
			return result.WriteSARIF(w, cli.ReadVersion().Version, append(engine.Rules(), validate.PolicyRules(fleet)...), engine.ExplainWith(fleet))
		case "junit":
			return result.WriteJUnit(w)
		default:
			source := func(file string) []byte { return changeSource(c, file) }
			caused := report.Report{Findings: slices.DeleteFunc(slices.Clone(result.Findings), validate.Finding.Inherited)}
			wrap := func(line string) string { return screen.Wrap(line, screen.Columns(w)) }
			err := caused.WriteText(screen.Verbatim(w), report.TextOptions{Source: source, Wrap: wrap, Colour: f.outputFile == "" && colours(a)})
			if inherited := len(result.Findings) - len(caused.Findings); inherited > 0 && err == nil {
				_, err = fmt.Fprintf(w, "not shown: %s that the base has too; --strict lists them\n", plural.Count(inherited, "warning"))
			}
			return err
		}
	}
	if f.outputFile == "" {
		if err := write(a.Out); err != nil {
			return failure.New(err, "")
		}
		return nil
	}
	var text bytes.Buffer
	err := write(&text)
	if encoded := text.String(); err == nil && a.AsYAML {
		text.Reset()
		err = cli.WriteAsYAML(&text, strings.NewReader(encoded))
	}
	if err == nil {
		err = wholefile.Save(f.outputFile, text.Bytes(), 0o644, true)
	}
	if err != nil {
		return failure.New(fmt.Errorf("cannot write the findings to %s: %w", f.outputFile, err), "choose another --output-file")
	}
	return nil
}

// changeSource gives a file as it was judged; nil when that is no one text. Where the branch and its base both changed a file,
// nobody knows in which of the two an object's line counts.
func changeSource(c *change.Change, file string) []byte {
	judged := readSource(c.Proposal.Fleet.Tree, file)
	if judged == nil || c.Base == nil {
		return judged
	}
	tip, fork := readSource(c.Base.Tip.Tree, file), readSource(c.Base.Fork.Tree, file)
	if tip == nil || bytes.Equal(tip, fork) || bytes.Equal(tip, judged) {
		return judged
	}
	return nil
}

// readSource reads a file of which lines are shown; nil when it can't be read, or is longer than any that is decoded.
func readSource(tree fs.FS, file string) []byte {
	if info, err := fs.Lstat(tree, file); err != nil || !info.Mode().IsRegular() || info.Size() > schema.MaxFileSize {
		return nil
	}
	data, err := boundedfile.ReadFS(tree, file)
	if err != nil {
		return nil
	}
	return data
}

// colours says whether what goes to standard output may be coloured.
func colours(a *cli.App) bool {
	return a.PrintsToTerminal() && a.Getenv("NO_COLOR") == "" && a.Getenv("TERM") != "dumb"
}
