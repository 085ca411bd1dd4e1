package validatecmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

func PolicyCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Work with custom validation policies",
	}
	cmd.AddCommand(policyTestCommand(a))
	return cmd
}

// policyTestFlags are the command line of policy test.
type policyTestFlags struct {
	output string
	strict bool
}

func policyTestCommand(a *cli.App) *cobra.Command {
	f := &policyTestFlags{}
	cmd := &cobra.Command{
		Use:   "test PATH...",
		Short: "Run policy tests",
		Long: `Runs the PolicyTest cases for each PATH, which is a test file, a policy file or a directory. A case
is a small fleet and its expected findings.

Exits 1 if a case fails, and 2 if a path is unreadable or a named file has no cases.`,
		Example: "  ichor policy test policies\n  ichor policy test policies/house.yaml",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			engine, err := a.Engine()
			if err != nil {
				return err
			}
			report := &policyReport{Cases: []validate.CaseResult{}, Findings: []validate.Finding{}}
			for _, arg := range args {
				if err := runPolicyTests(a, report, engine, arg); err != nil {
					return err
				}
			}
			return printPolicyReport(a, f, report)
		},
	}
	cli.AddOutput(cmd.Flags(), &f.output, "text", "json")
	cmd.Flags().BoolVar(&f.strict, "strict", false, "treat warnings as errors")
	return cmd
}

// policyReport is the answer of policy test.
type policyReport struct {
	Cases    []validate.CaseResult `json:"cases"`
	Findings []validate.Finding    `json:"findings"`
}

// runPolicyTests runs the tests at a path.
func runPolicyTests(a *cli.App, r *policyReport, engine *validate.Engine, at string) error {
	repo, err := change.OpenRepository(at)
	if err != nil {
		return err
	}
	defer func() { _ = repo.Close() }()
	wanted, folder := repo.Roots[0], repo.Roots[0]
	if ext := filepath.Ext(wanted); ext == ".yaml" || ext == ".yml" {
		folder = path.Dir(wanted)
	}
	fleet, problems := schema.Load(repo.Tree, []string{folder})
	within := func(file string) bool { return folder == wanted || file == wanted }
	for _, p := range problems {
		if within(p.File) && (p.Kind == "" || p.Kind == schema.KindPolicy || p.Kind == schema.KindPolicyTest) {
			r.Findings = append(r.Findings, validate.FromProblems([]schema.Problem{p})...)
		}
	}
	tested, ran := map[string]bool{}, 0
	named := map[string]bool{}
	for _, p := range fleet.Policies {
		named[p.Metadata.Name] = named[p.Metadata.Name] || within(p.Source.File)
	}
	for _, test := range fleet.PolicyTests {
		if !within(test.Source.File) && !named[test.Spec.PolicyRef.Name] {
			continue
		}
		result := engine.RunTest(fleet, test)
		r.Cases = append(r.Cases, result.Cases...)
		r.Findings = append(r.Findings, result.Findings...)
		tested[test.Spec.PolicyRef.Name] = true
		ran++
	}
	switch isFolder := folder == wanted; {
	case ran > 0 || len(r.Findings) > 0:
	case isFolder:
		fmt.Fprintf(a.Err, "%s contains no PolicyTest; no cases were run (see docs/fields.md#policytest)\n", a.Clean(at))
	default:
		return failure.New(fmt.Errorf("%s contains no PolicyTest", at), "see docs/fields.md#policytest for an example")
	}
	for _, p := range fleet.Policies {
		if within(p.Source.File) && !tested[p.Metadata.Name] {
			r.Findings = append(r.Findings, validate.Finding{Rule: validate.RulePolicy, Severity: validate.Warning, Position: p.Source.Position,
				Kind: schema.KindPolicy, Name: p.Metadata.Name, Message: fmt.Sprintf("no PolicyTest covers the policy %s; add "+
					"one next to it", p.Metadata.Name)})
		}
	}
	return nil
}

func printPolicyReport(a *cli.App, f *policyTestFlags, r *policyReport) error {
	failed := xslices.Count(r.Cases, func(c validate.CaseResult) bool { return !c.OK })
	errorCount, warnings := 0, 0
	for i := range r.Findings {
		if f.strict {
			r.Findings[i].Severity = validate.Error
		}
		if r.Findings[i].Severity == validate.Error {
			errorCount++
		} else {
			warnings++
		}
	}
	if f.output == "json" {
		text, err := json.MarshalIndent(r, "", "  ")
		if err != nil {
			return failure.New(fmt.Errorf("write the results: %w", err), "")
		}
		fmt.Fprintln(a.Out, printable.Lines(string(text)))
	} else {
		printCases(a, r)
	}
	fmt.Fprintf(a.Err, "%s, %d failed; %s, %s\n", plural.Count(len(r.Cases), "case"), failed, plural.Count(errorCount, "error"), plural.Count(warnings, "warning"))
	if failed > 0 || errorCount > 0 {
		return cli.ErrNo
	}
	return nil
}

func printCases(a *cli.App, r *policyReport) {
	line := func(format string, args ...any) { fmt.Fprintln(a.Out, printable.Text(fmt.Sprintf(format, args...))) }
	for _, c := range r.Cases {
		if c.OK {
			line("ok    %s", c.Name)
			continue
		}
		line("FAIL  %s (%s:%d)", c.Name, c.File, c.Line)
		for _, m := range c.Missing {
			line("      expected: %s", expectation(m))
		}
		for _, u := range c.Unexpected {
			line("      got:      %s on %s %s: %s", u.Rule, u.Kind, u.Name, u.Message)
		}
		if len(c.Unexpected) == 0 {
			line("      got:      nothing")
		}
		if len(c.Missing) == 0 {
			line("      expected: nothing")
		}
		if len(c.NotAsked) > 0 {
			line("      skipped, because they use old and the case has none: %s", strings.Join(c.NotAsked, ", "))
		}
	}
	for _, f := range r.Findings {
		line("%s", f.String())
	}
}

// expectation says what a case expects.
func expectation(e schema.ExpectedFinding) string {
	text := e.Rule
	if e.Name != "" {
		text += " on " + e.Name
	}
	if e.Message != "" {
		text += fmt.Sprintf(", with %q in its message", e.Message)
	}
	return text
}

// explainRule prints a built-in rule, or one of the policies under a path.
func explainRule(a *cli.App, engine *validate.Engine, rule, at string) error {
	if text, ok := engine.Explain(rule); ok {
		fmt.Fprint(a.Data(), text)
		return nil
	}
	known := engine.Rules()
	fleet := &schema.Fleet{}
	if at != "" {
		repo, err := change.OpenRepository(at, a.Paths...)
		if err != nil {
			return err
		}
		defer func() { _ = repo.Close() }()
		fleet, _ = schema.Load(repo.Tree, repo.Roots)
	}
	if text, ok := validate.ExplainPolicy(fleet, rule); ok {
		fmt.Fprintln(a.Data(), strings.TrimRight(printable.Lines(text), "\n"))
		return nil
	}
	if own := validate.PolicyRules(fleet); len(own) > 0 {
		known = append(own, known...)
	}
	return failure.New(errors.New("unknown rule "+printable.Text(rule)), "known rules: "+printable.Text(strings.Join(known, ", "))+
		"; policy rules are read from PATH")
}
