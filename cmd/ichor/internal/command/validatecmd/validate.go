package validatecmd

import (
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/plaintext"
	"ichor.maesh.dev/validate/report"
)

// validateFlags are the command line of validate.
type validateFlags struct {
	base       string
	output     string
	outputFile string
	explain    string
	strict     bool
	noRender   bool
	// only, if set, is the one cluster whose findings are reported.
	only string
	// identities are files of age identities.
	identities []string
	signers    cli.SignerFlags
}

func ValidateCommand(a *cli.App) *cobra.Command {
	f := &validateFlags{}
	cmd := &cobra.Command{
		Use:   "validate [PATH | CLUSTER]",
		Short: "Validate a fleet repository or a proposed change",
		Long: `Validates every document under PATH (default: the fleet), including uncommitted files.
With --base, it also validates the branch's changes against the tip of that revision. On GitHub,
Gitea and GitLab CI, the base is detected automatically.

Exits 1 if there are errors, and 2 if validation cannot run.`,
		Example: "  ichor validate\n  ichor validate clusters/prod --base origin/main\n  ichor validate --explain approval-cap",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			a.OnlyReads()
			rules := cli.Async(a.Engine)
			if cli.NamesCluster(cmd, args) {
				f.only = args[0]
			}
			if f.explain == "" {
				return runValidate(a, rules, f, a.Fleet.Dir)
			}
			engine, err := rules()
			if err != nil {
				return err
			}
			return explainRule(a, engine, f.explain, a.Fleet.Dir)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.base, "base", "", "branch, tag or commit to compare with")
	cli.AddOutput(flags, &f.output, ReportFormats()...)
	flags.StringVar(&f.outputFile, "output-file", "", "write findings to this file instead of standard output")
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(ReportFormats(), cobra.ShellCompDirectiveNoFileComp))
	cli.AddClusterFilter(flags, &f.only)
	flags.BoolVar(&f.strict, "strict", false, "treat warnings as errors")
	flags.BoolVar(&f.noRender, "no-render", false, "skip rendering Talos configs; faster, but may miss invalid patches")
	flags.StringSliceVar(&f.identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	f.signers.Add(flags)
	flags.StringVar(&f.explain, "explain", "", "print a built-in or policy rule and exit")
	return cmd
}

func runValidate(a *cli.App, rules func() (*validate.Engine, error), f *validateFlags, path string) error {
	// The command lives for a moment and keeps most of what it reads: collecting half as often saves more than it costs.
	defer debug.SetGCPercent(debug.SetGCPercent(200))
	search := plaintext.NewSecretSearch()
	c, err := change.Load(path, a.Paths, f.base, a.Getenv, schema.Watched(search.File))
	if err != nil {
		return err
	}
	defer c.Close()
	if err := cli.RequireCluster(c, f.only); err != nil {
		return err
	}
	engine, err := rules()
	if err != nil {
		return err
	}
	base, old, proposal := c.Base, c.Old, c.Proposal
	report := report.Report{}
	if base != nil {
		report.Checked.Base = base.Tip.Commit
	}
	report.Findings = slices.Concat(validate.FromProblems(proposal.Problems), proposal.Findings, c.Uncompared)
	searched := make(chan plaintext.Secrets, 1)
	go func() { // while the rules are asked, since both only read
		searched <- search.Finish(c.Repo.Tree, c.Repo.Roots, proposal.Fleet)
	}()
	report.Findings = append(report.Findings, engine.Check(old, proposal.Fleet, validate.WithProblems(proposal.Problems), validate.WithHistory(c.History), validate.WithInherited())...)
	secrets, err := judgeSecrets(a, c, <-searched)
	if err != nil {
		return err
	}
	report.Findings = append(report.Findings, secrets...)
	report.Findings = append(report.Findings, plaintext.CheckRecipients(old, proposal.Fleet)...)
	operations, err := a.CheckOperations(engine, &f.signers, old, proposal)
	if err != nil {
		return err
	}
	report.Findings = append(report.Findings, operations...)
	identities, err := sealed.LoadIdentities(f.identities...)
	if err != nil && !f.noRender {
		return failure.New(fmt.Errorf("--age-identity: %w", err), "use age identity files, as written by age-keygen, or SSH keys")
	}
	configs, err := renderConfigs(a, f, c, identities)
	if err != nil {
		return err
	}
	report.Findings = append(report.Findings, configs.Findings...)
	engine.TolerateReverts(report.Findings, proposal.Fleet, identities, c.History)
	if err := c.CheckBase(); err != nil {
		return err
	}
	report.Findings = xslices.Filter(report.Findings, func(found validate.Finding) bool {
		return f.only == "" || found.Cluster == "" || found.Cluster == f.only
	})
	validate.Sort(report.Findings)
	report.Checked.Rendered, report.Checked.Renderings = configs.Rendered, configs.Distinct
	report.Checked.Files, report.Checked.Objects = proposal.Fleet.Files, validate.Objects(proposal.Fleet)
	report.Checked.Rules = engine.RulesEvaluated(proposal.Fleet, old != nil && len(c.Uncompared) == 0)
	return printReport(a, engine, proposal.Fleet, f, report, c)
}

// renderConfigs renders the configs, unless that isn't wanted, and says what could not be opened for it.
func renderConfigs(a *cli.App, f *validateFlags, c *change.Change, identities *sealed.Identities) (validate.Rendering, error) {
	if f.noRender {
		return validate.Rendering{}, nil
	}
	fleet, rendered := c.Proposal.Fleet, c.Proposal.Only(f.only)
	configs, err := validate.RenderChange(c.Old, rendered, identities, c.History)
	if err != nil {
		return configs, failure.New(err, "this is a bug in ichor; please report it")
	}
	configs.Findings = append(configs.Findings, validate.CheckBundles(c.Old, rendered, identities, c.History)...)
	configs.Findings = append(configs.Findings, validate.CheckCredentials(fleet, identities)...)
	configs.Findings = append(configs.Findings, validate.CheckEncryptedManifests(fleet, identities)...)
	if configs.Sealed > 0 {
		fmt.Fprintf(a.Err, "%s checked without encrypted patches; set --age-identity FILE to decrypt them\n", plural.Count(configs.Sealed, "config"))
	}
	if len(configs.Locked) > 0 && identities.Len() > 0 {
		fmt.Fprintf(a.Err, "%s rendered with placeholder secrets, because no identity decrypts the real ones\n", plural.Count(len(configs.Locked), "cluster"))
	}
	return configs, nil
}

// judgeSecrets gives the findings of the search for secrets in the clear. What Git leaves out can't be pushed, and is said alone.
func judgeSecrets(a *cli.App, c *change.Change, found plaintext.Secrets) ([]validate.Finding, error) {
	for _, name := range found.Partly {
		fmt.Fprintf(a.Err, "%s is too large; only its beginning was scanned for secrets\n", a.Clean(name))
	}
	for _, name := range found.Unread {
		fmt.Fprintf(a.Err, "cannot read %s; it was not scanned for secrets\n", a.Clean(name))
	}
	if c.Repo.Checkout == nil || len(found.Findings) == 0 {
		return found.Findings, nil
	}
	names := xslices.Map(found.Findings, func(finding validate.Finding) string { return finding.File })
	leftOut, err := c.Repo.Checkout.LeftOut(names)
	if err != nil {
		return nil, failure.New(err, "check the repository with 'git status'")
	}
	var kept []validate.Finding
	for _, finding := range found.Findings {
		if leftOut[finding.File] {
			fmt.Fprintf(a.Err, "%s contains a plaintext secret, and Git ignores it; keep it ignored, or "+
				"move it out of the repository\n", a.Clean(finding.File))
			continue
		}
		kept = append(kept, finding)
	}
	return kept, nil
}
