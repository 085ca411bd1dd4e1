package validatecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/agent/forge"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/retry"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/plan"
)

// commentFlags say where plan posts its comment.
type commentFlags struct {
	enabled     bool
	pullRequest int
	forge       cli.ForgeFlags
	// cluster is set if the plan covers only that one.
	cluster string
}

func (f *commentFlags) add(flags *pflag.FlagSet) {
	flags.BoolVar(&f.enabled, "comment", false, "keep the plan in one comment on the pull request")
	flags.IntVar(&f.pullRequest, "pull-request", 0, "number of the pull request (default: that of the CI job)")
	f.forge.Add(flags, "forge to comment on, if it is not that of the CI job")
}

// commenter returns a function that posts a plan as the flags and the CI job specify.
func commenter(a *cli.App, f *commentFlags, path string, scrubber *scrub.Scrubber) (func(context.Context, *plan.Report) error, error) {
	skip := func(why string) (func(context.Context, *plan.Report) error, error) {
		return func(context.Context, *plan.Report) error {
			fmt.Fprintln(a.Err, "warning: the plan was not posted: "+why)
			return nil
		}, nil
	}
	if !f.enabled {
		return func(context.Context, *plan.Report) error { return nil }, nil
	}
	job := forge.DetectJob(a.Getenv)
	config, number := f.locate(job, path), cmp.Or(f.pullRequest, job.PullRequest)
	switch {
	case config.Kind == "" || number < 0 || number == 0 && job.Kind == "":
		return nil, failure.New(errors.New("--comment cannot tell the pull request"), "outside a CI job, set --forge and --pull-request")
	case number == 0:
		return skip("this job does not run for a pull request")
	}
	var token string
	client, err := forge.New(config, func() (string, error) { return token, nil }, scrubber)
	if err != nil {
		return nil, failure.New(err, "")
	}
	token = strings.TrimSpace(a.Getenv(client.TokenVariable()))
	if f.forge.TokenFile != "" {
		if token, err = f.forge.ReadToken(scrubber); err != nil {
			return nil, failure.New(err, "")
		}
	}
	switch scrubber.Add(token); {
	case token == "" && job.Kind != "": // The jobs of forks get no secrets.
		return skip(client.TokenVariable() + " is not set")
	case token == "":
		return nil, failure.New(errors.New("--comment needs a token"), "set --forge-token-file or "+client.TokenVariable())
	}
	marker := plan.Marker
	if f.cluster != "" { // With a job for each cluster, none may replace the plan of another.
		marker = strings.Replace(marker, " -->", " for "+f.cluster+" -->", 1)
	}
	return func(ctx context.Context, report *plan.Report) error {
		return postPlan(ctx, a, client, number, marker, report)
	}, nil
}

// locate prefers the flags, then the CI job, then the checkout's remote.
func (f *commentFlags) locate(job forge.Job, path string) forge.Config {
	config := f.forge.Config
	if config.Kind == "" || config.Kind == job.Kind {
		config = forge.Config{Kind: job.Kind, URL: cmp.Or(config.URL, job.URL), Repo: cmp.Or(config.Repo, job.Repo)}
	}
	if checkout, err := gitsource.OpenCheckout(path); err == nil {
		config.Remote, _ = checkout.RemoteURL("") // Without one, the forge package asks for the flags.
	}
	return config
}

func postPlan(ctx context.Context, a *cli.App, client *forge.Client, number int, marker string, report *plan.Report) error {
	var body strings.Builder
	if err := report.WriteMarkdown(&body); err != nil {
		return failure.New(err, "")
	}
	var delay backoff.ConstantBackOff
	err := retry.Do(ctx, 3, &delay, func(err error) bool {
		wait, again := forge.Retry(err)
		delay.Interval = max(wait, time.Second)
		return again && wait <= time.Minute
	}, func() error {
		done, err := client.Comment(ctx, number, marker, strings.Replace(body.String(), plan.Marker, marker, 1))
		if err == nil {
			fmt.Fprintf(a.Err, "comment on pull request %d: %s\n", number, done)
		}
		return err
	})
	if forge.Forbidden(err) { // The token of a fork's job is read-only.
		fmt.Fprintln(a.Err, "warning: the plan was not posted: "+a.Clean(err.Error()))
	} else if err != nil {
		return failure.New(fmt.Errorf("cannot comment on pull request %d: %w", number, err), "")
	}
	return nil
}
