package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

func (a *app) auditCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "audit [CLUSTER...]",
		Short:   "Print and verify the audit log",
		Long:    "Prints every event, and then checks the log like 'ichor audit verify'.",
		Example: "  ichor audit prod",
		Args:    cobra.ArbitraryArgs,
	}
	a.runAudit(cmd, &auditFlags{events: true})
	cmd.AddCommand(a.auditVerifyCommand())
	return cmd
}

// auditFlags are the command line of audit verify.
type auditFlags struct {
	statusFlags
	unsealed, events bool
}

// auditAnswer is audit verify's answer in JSON.
type auditAnswer struct {
	Clusters []clusterAudit `json:"clusters"`
}

type clusterAudit struct {
	Name     string            `json:"name"`
	Events   int               `json:"events"`
	Waiting  int               `json:"waiting"`
	Seal     string            `json:"seal"`
	Problems []string          `json:"problems"`
	Log      []statefile.Event `json:"log,omitempty"`
}

func (a *app) auditVerifyCommand() *cobra.Command {
	f := &auditFlags{}
	cmd := &cobra.Command{
		Use:   "verify --state URL --age-identity FILE [CLUSTER...]",
		Short: "Verify the integrity of the audit log",
		Long: `Detects audit events that are missing, modified, out of order, or not authenticated by the cluster's
secrets. Exits 1 if it finds any.`,
		Example: "  ichor audit verify --state s3://ichor/prod --age-identity agent.key\n  ichor audit verify prod -o json",
	}
	a.runAudit(cmd, f)
	cmd.Flags().BoolVar(&f.events, "events", false, "also print the events")
	return cmd
}

// runAudit makes a command verify the audit log, and adds the flags that it needs for that.
func (a *app) runAudit(cmd *cobra.Command, f *auditFlags) {
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return a.verifyAudits(cmd.Context(), f, args) }
	f.state.add(cmd)
	flags := cmd.Flags()
	addOutput(flags, &f.output, "text", "json")
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.BoolVar(&f.unsealed, "without-seals", false, "check only the sequence and hash chain; needs no identity, but cannot detect a fully rewritten log")
}

func (a *app) verifyAudits(ctx context.Context, f *auditFlags, clusters []string) error {
	f.paths = a.paths
	scrubber := scrub.New()
	store, err := f.state.open(ctx, scrubber)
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
	answer := auditAnswer{Clusters: []clusterAudit{}}
	problems := 0
	sealers := f.sealers(clusters)
	for _, name := range clusters {
		one, err := f.verify(ctx, store, name, sealers, a.auditReader(f))
		if err != nil {
			return failure.New(scrubber.Error(fmt.Errorf("%s: %w", name, err)), "")
		}
		problems += len(one.Problems)
		answer.Clusters = append(answer.Clusters, *one)
		if f.output != "json" {
			a.printAuditVerdict(one)
		}
	}
	if f.output == "json" {
		if err := status.WriteJSON(a.out, answer); err != nil {
			return err
		}
	}
	if problems > 0 {
		return errNo
	}
	return nil
}

func (f *auditFlags) verify(ctx context.Context, store objectstore.Store, name string, sealers sealerMaker, read auditReader) (*clusterAudit, error) {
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
	one := &clusterAudit{Name: name, Events: report.Count, Waiting: report.Waiting, Seal: "not checked", Problems: report.Problems, Log: report.Events}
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

// auditReader keeps the events only for JSON, in which they follow their count. As text, each is printed when it is read.
func (a *app) auditReader(f *auditFlags) auditReader {
	if f.events && f.output == "json" {
		return statefile.VerifyAudit
	}
	return func(ctx context.Context, store objectstore.Store, sealer *statefile.Sealer, name string) (*statefile.AuditReport, error) {
		return statefile.WalkAudit(ctx, store, sealer, name, func(event statefile.Event) {
			if f.events {
				fmt.Fprintf(a.out, "%6d  %s  %s  %s  %s\n", event.Sequence, event.At.UTC().Format(time.RFC3339), a.clean(event.Action),
					a.clean(event.Machine), a.clean(eventText(event.Message, event.Details)))
			}
		})
	}
}

func (a *app) printAuditVerdict(one *clusterAudit) {
	verdict := "intact"
	if len(one.Problems) > 0 {
		verdict = "NOT intact"
	}
	fmt.Fprintf(a.out, "%s: %s, %s; authenticity %s\n", a.clean(one.Name), plural.Count(one.Events, "event"), verdict, one.Seal)
	for _, problem := range one.Problems {
		fmt.Fprintf(a.out, "  %s\n", a.clean(problem))
	}
}

// eventText is what an event of the audit says: its message, else the outcome of its call, which has no more to say.
func eventText(message string, details map[string]string) string {
	return cmp.Or(message, strings.TrimSpace(details["call"]+" "+details["outcome"]))
}
