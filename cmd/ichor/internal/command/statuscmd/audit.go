package statuscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

func AuditCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "audit [CLUSTER...]",
		Short:   "Print and verify the audit log",
		Long:    "Prints every event, and then checks the log like 'ichor audit verify'.",
		Example: "  ichor audit prod",
		Args:    cobra.ArbitraryArgs,
	}
	runAudit(a, cmd, &AuditFlags{events: true})
	cmd.AddCommand(auditVerifyCommand(a))
	return cmd
}

// AuditFlags are the command line of audit verify.
type AuditFlags struct {
	StatusFlags
	unsealed, events bool
}

// AuditAnswer is audit verify's answer in JSON.
type AuditAnswer struct {
	Clusters []ClusterAudit `json:"clusters"`
}

type ClusterAudit struct {
	Name     string            `json:"name"`
	Events   int               `json:"events"`
	Waiting  int               `json:"waiting"`
	Seal     string            `json:"seal"`
	Problems []string          `json:"problems"`
	Log      []statefile.Event `json:"log,omitempty"`
}

func auditVerifyCommand(a *cli.App) *cobra.Command {
	f := &AuditFlags{}
	cmd := &cobra.Command{
		Use:   "verify --state URL --age-identity FILE [CLUSTER...]",
		Short: "Verify the integrity of the audit log",
		Long: `Detects audit events that are missing, modified, out of order, or not authenticated by the cluster's
secrets. Exits 1 if it finds any.`,
		Example: "  ichor audit verify --state s3://ichor/prod --age-identity agent.key\n  ichor audit verify prod -o json",
	}
	runAudit(a, cmd, f)
	cmd.Flags().BoolVar(&f.events, "events", false, "also print the events")
	return cmd
}

// runAudit makes a command verify the audit log, and adds the flags that it needs for that.
func runAudit(a *cli.App, cmd *cobra.Command, f *AuditFlags) {
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return verifyAudits(cmd.Context(), a, f, args) }
	f.State.Add(cmd)
	flags := cmd.Flags()
	cli.AddOutput(flags, &f.Output, "text", "json")
	flags.StringVar(&f.Fleet, "fleet", ".", "checkout of the fleet repository")
	flags.BoolVar(&f.unsealed, "without-seals", false, "check only the sequence and hash chain; needs no identity, but cannot detect a fully rewritten log")
}

func verifyAudits(ctx context.Context, a *cli.App, f *AuditFlags, clusters []string) error {
	f.Paths = a.Paths
	scrubber := scrub.New()
	store, err := f.State.Open(ctx, scrubber)
	if err != nil {
		return err
	}
	defer store.Close()
	if len(clusters) == 0 {
		if clusters, err = statefile.Clusters(ctx, store); err != nil {
			return failure.New(scrubber.Error(err), "")
		}
	}
	if len(clusters) == 0 {
		return failure.Refuse(errors.New("the state contains no cluster"), "specify a cluster name to verify its remaining audit log")
	}
	answer := AuditAnswer{Clusters: []ClusterAudit{}}
	problems := 0
	sealers := f.sealers(clusters)
	for _, name := range clusters {
		one, err := f.Verify(ctx, store, name, sealers, newAuditReader(a, f))
		if err != nil {
			return failure.New(scrubber.Error(fmt.Errorf("%s: %w", name, err)), "")
		}
		problems += len(one.Problems)
		answer.Clusters = append(answer.Clusters, *one)
		if f.Output != "json" {
			printAuditVerdict(a, one)
		}
	}
	if f.Output == "json" {
		if err := status.WriteJSON(a.Out, answer); err != nil {
			return err
		}
	}
	if problems > 0 {
		return cli.ErrNo
	}
	return nil
}

func (f *AuditFlags) Verify(ctx context.Context, store objectstore.Store, name string, sealers sealerMaker, read auditReader) (*ClusterAudit, error) {
	var sealer *statefile.Sealer
	if !f.unsealed {
		var err error
		if sealer, err = sealers(name); err != nil {
			return nil, fmt.Errorf("cannot authenticate the audit log: %w (use --without-seals to check only the hash chain)", err)
		}
	}
	report, err := read(ctx, store, sealer, name)
	if err != nil {
		return nil, err
	}
	one := &ClusterAudit{Name: name, Events: report.Count, Waiting: report.Waiting, Seal: "not checked", Problems: report.Problems, Log: report.Events}
	if report.Checked {
		one.Seal = "checked"
	}
	if one.Problems == nil {
		one.Problems = []string{}
	}
	return one, nil
}

// auditReader verifies a log, and decides which of its events the report keeps.
type auditReader func(context.Context, objectstore.Store, *statefile.Sealer, string) (*statefile.AuditReport, error)

// newAuditReader keeps the events only for JSON, in which they follow their count. As text, each is printed when it is read.
func newAuditReader(a *cli.App, f *AuditFlags) auditReader {
	if f.events && f.Output == "json" {
		return statefile.VerifyAudit
	}
	return func(ctx context.Context, store objectstore.Store, sealer *statefile.Sealer, name string) (*statefile.AuditReport, error) {
		return statefile.WalkAudit(ctx, store, sealer, name, func(event statefile.Event) {
			if f.events {
				fmt.Fprintf(a.Out, "%6d  %s  %s  %s  %s\n", event.Sequence, event.At.UTC().Format(time.RFC3339), a.Clean(event.Action),
					a.Clean(event.Machine), a.Clean(EventText(event.Message, event.Details)))
			}
		})
	}
}

func printAuditVerdict(a *cli.App, one *ClusterAudit) {
	verdict := "intact"
	if len(one.Problems) > 0 {
		verdict = "NOT intact"
	}
	fmt.Fprintf(a.Out, "%s: %s, %s; authenticity %s\n", a.Clean(one.Name), plural.Count(one.Events, "event"), verdict, one.Seal)
	for _, problem := range one.Problems {
		fmt.Fprintf(a.Out, "  %s\n", a.Clean(problem))
	}
}

// EventText is what an event of the audit says: its message, else the outcome of its call, which has no more to say.
func EventText(message string, details map[string]string) string {
	return cmp.Or(message, strings.TrimSpace(details["call"]+" "+details["outcome"]))
}
