package operationcmd

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/command/applycmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// opShowFlags are the command line of 'ichor operation get'.
type opShowFlags struct {
	opLookFlags
	follow followFlags
}

func opShowCommand(a *cli.App) *cobra.Command {
	f := &opShowFlags{}
	cmd := &cobra.Command{
		Use:   "get NAME",
		Short: "Show the details and progress of an operation",
		Long: `Shows an operation's signer, steps and calls. For a paused operation, shows the cause and the
commands that resume or cancel it.`,
		Example:           "  ichor operation get 20261129-reboot-w-1 --state s3://ichor/prod --follow",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteOperations(&f.workspace),
		RunE:              func(cmd *cobra.Command, args []string) error { return opShow(cmd.Context(), a, f, args[0]) },
	}
	f.add(cmd)
	f.follow.add(cmd)
	cli.OutputNotWith(cmd.Flags(), "follow")
	return cmd
}

func opShow(ctx context.Context, a *cli.App, f *opShowFlags, name string) error {
	if f.follow.Follow && f.state.URL == "" && f.follow.Agent == "" {
		return failure.New(fmt.Errorf("--follow requires --state or --agent"), "set --state URL, or --agent to a "+
			"running agent such as http://127.0.0.1:4246")
	}
	if f.follow.Follow && f.output != "text" {
		return failure.New(fmt.Errorf("--follow cannot be used with -o %s", f.output), "omit --follow or -o")
	}
	l, err := lookAtOperations(ctx, a, &f.opLookFlags, func([]status.OperationStatus) func(statefile.InboxFile) bool {
		return func(file statefile.InboxFile) bool { return file.Name == name }
	})
	if err != nil {
		return err
	}
	defer l.close()
	entry, err := l.find(a, &f.opLookFlags, name)
	if err != nil {
		return err
	}
	var current *status.ClusterStatus
	if n := slices.IndexFunc(l.clusters, func(c status.ClusterStatus) bool { return c.Name == entry.Cluster }); n >= 0 {
		current = &l.clusters[n]
	}
	var events []statefile.Event
	if entry.Seen {
		sealer, _ := l.sealer(&f.state)(entry.Cluster)            // without one it is not checked, as for the state
		firstSeen, _ := time.Parse(time.RFC3339, entry.FirstSeen) // With the zero time, the whole log is read.
		events, err = statefile.OperationEvents(ctx, l.store, sealer, entry.Cluster, entry.Digest, firstSeen)
		if err != nil {
			fmt.Fprintf(a.Err, "cannot read the audit log: %s\n", a.Clean(l.scrubber.Error(err).Error()))
		}
	}
	detail := runop.Describe(entry, current, events)
	if f.output != "text" {
		return a.Encode(f.output, detail)
	}
	printOperation(a, detail)
	if !f.follow.Follow {
		return nil
	}
	look := f.follow.askAgent(entry.Cluster)
	if f.follow.Agent == "" {
		look = foreground.LookInState(status.StatusReader{Store: l.store, Sealer: l.sealer(&f.state), ProtectedBranch: a.BranchIsProtected}, entry.Cluster, l.scrubber.Error)
	}
	fmt.Fprintln(a.Out)
	err = applycmd.Console(a).Follow(ctx, look, entry.Cluster, entry.Name, entry.Digest)
	if err != nil && cli.AsExit(err).Code == cli.ExitNo && l.store != nil {
		recordFollowedRefusal(ctx, a, l.store, look, entry.Digest)
	}
	return err
}

// recordFollowedRefusal takes a refused operation out of the status, unless someone else has signed it.
func recordFollowedRefusal(ctx context.Context, a *cli.App, store objectstore.Store, look runop.Look, digest string) {
	current, err := look(ctx)
	if err != nil {
		return
	}
	op := xslices.Find(current.Operations, func(op status.OperationStatus) bool { return op.Digest == digest })
	if op != nil && a.MayBeSigner(op.Signer) {
		// A user who cannot write to the inbox leaves the refusal in the status for a day.
		_ = submit.RecordReported(ctx, store, current, digest)
	}
}

// find gives the operation of a name: the accepted one where several files bore it.
func (l *opLook) find(a *cli.App, f *opLookFlags, name string) (runop.Entry, error) {
	found := xslices.Filter(l.entries(a, f, true), func(entry runop.Entry) bool { return entry.Name == name })
	if accepted := slices.DeleteFunc(slices.Clone(found), func(e runop.Entry) bool { return !e.Seen || e.Phase == string(clusterstate.OperationRefused) }); len(accepted) > 0 {
		found = accepted
	}
	switch len(found) {
	case 0:
		return runop.Entry{}, failure.Refuse(fmt.Errorf("operation %s not found", a.Clean(name)), "run 'ichor operation list' to see the operations")
	case 1:
		return found[0], nil
	}
	var clusters []string
	for _, entry := range found {
		clusters = append(clusters, entry.Cluster+" (digest "+statuscmd.ShortCommit(entry.Digest)+")")
	}
	if !slices.ContainsFunc(found, func(e runop.Entry) bool { return e.Cluster != found[0].Cluster }) {
		return found[len(found)-1], nil // the newest file of that name
	}
	return runop.Entry{}, failure.New(fmt.Errorf("%d operations are named %s: %s", len(found), a.Clean(name), a.Clean(strings.Join(clusters, ", "))), "select one with --cluster")
}

func printOperation(a *cli.App, d runop.Detail) {
	line := func(title, text string) {
		if text != "" {
			fmt.Fprintf(a.Out, "  %-9s %s\n", title+":", a.Clean(text))
		}
	}
	kind := d.Kind
	if d.Action != "" {
		kind += "/" + d.Action
	}
	title := d.Name + " of " + d.Cluster
	if kind != "" { // of a file that was refused as it stood nothing is known
		title += ": " + kind + " " + d.Target
	}
	fmt.Fprintln(a.Out, a.Clean(title))
	line("action", sentence(a, d.Does))
	line("reason", d.Reason)
	if d.Seen {
		line("status", runop.Sentence(d.OperationStatus))
		if d.Phase == string(clusterstate.OperationRefused) {
			line("fix", refusalRemedy(operation.Reason(d.FailureReason)))
		}
	} else if expires, err := time.Parse(time.RFC3339, d.ExpiresAt); err == nil && operation.Forgotten(expires, a.Clock.Now()) {
		line("status", "it expired more than 30 days ago, so the state has no record of it")
	} else {
		line("status", "no agent has seen it yet")
	}
	if d.WayOut != "" {
		cli.PrintCommand(a.Out, "  manual:   stop the agent and run: %s", a.Clean(d.WayOut))
	}
	line("file", strings.TrimSpace(d.Source+" "+d.File))
	if a.Verbose {
		line("digest", d.Digest)
	}
	line("signer", signedBy(a, d.Signer))
	line("expires", d.ExpiresAt)
	line("seen", d.FirstSeen)
	line("started", d.StartedAt)
	line("finished", d.FinishedAt)
	if d.Pause > 0 {
		line("pauses", fmt.Sprint(d.Pause))
	}
	printCourse(a, d)
	if len(d.Next) > 0 {
		fmt.Fprintln(a.Out, "next:")
		for _, command := range d.Next {
			cli.PrintCommand(a.Out, "  %s", a.Clean(forTyping(command)))
		}
	}
}

// printCourse prints what has been done of an operation, and what is under way.
func printCourse(a *cli.App, d runop.Detail) {
	if len(d.Steps) > 0 {
		fmt.Fprintln(a.Out, "steps:")
		for _, step := range d.Steps {
			fmt.Fprintf(a.Out, "  %s  %s\n", a.Clean(step.At), a.Clean(clusterstate.StepName(step.Name)))
		}
	}
	if len(d.Events) > 0 {
		fmt.Fprintln(a.Out, "events:")
		for _, event := range d.Events {
			text := event.Action + " " + event.Machine + " " + statuscmd.EventText(event.Message, event.Details)
			fmt.Fprintf(a.Out, "  %s  %s\n", a.Clean(event.At), a.Clean(strings.Join(strings.Fields(text), " ")))
		}
	}
	if d.Intent != nil {
		fmt.Fprintf(a.Out, "in progress: %s on %s since %s\n", a.Clean(d.Intent.Action), a.Clean(d.Intent.Machine), a.Clean(d.Intent.Since))
	}
}

var digestFlag = regexp.MustCompile(` --digest \w+`)

// forTyping drops the digest, which the command finds in Git or the state. JSON keeps it, so that a
// program can run the command with neither.
func forTyping(command string) string { return digestFlag.ReplaceAllString(command, "") }
