package agentcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/agent/forge"
	"ichor.maesh.dev/cmd/ichor/internal/agent/notify"
	"ichor.maesh.dev/cmd/ichor/internal/agent/reporter"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/file/fileloader"
	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
)

// ReportFlags say where an agent reports outcomes.
type ReportFlags struct {
	forge         cli.ForgeFlags
	URLFile       string
	problemsOnly  bool
	externalURL   string
	heartbeatFile string
}

func (f *ReportFlags) add(flags *pflag.FlagSet) {
	f.forge.Add(flags, "set commit statuses on this forge")
	flags.StringVar(&f.URLFile, "notify-url-file", "", "file with the URLs to notify, one per line")
	flags.BoolVar(&f.problemsOnly, "notify-problems-only", false, "do not notify of commits and upgrades that succeed")
}

// readHeartbeatURL returns errors that do not quote the file.
func (f *ReportFlags) readHeartbeatURL(scrubber *scrub.Scrubber) (string, error) {
	const hint = "write the monitor's URL to a file, because it is a secret"
	if userconfig.HasURL(f.heartbeatFile) {
		return "", failure.New(errors.New("--heartbeat-url-file takes a file, not a URL"), hint)
	}
	text, err := cli.ReadAtMost(f.heartbeatFile, cli.MaxTokenFile)
	if err != nil {
		return "", failure.New(fmt.Errorf("--heartbeat-url-file: %w", err), hint)
	}
	lines, err := userfile.Tokens(text)
	if words := strings.Fields(strings.Join(lines, " ")); err == nil && len(words) == 1 {
		scrubber.Add(words[0])
		if u, err := url.Parse(words[0]); err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" {
			return words[0], nil
		}
	}
	return "", failure.New(fmt.Errorf("--heartbeat-url-file: %s must contain one HTTP or HTTPS URL and nothing else", f.heartbeatFile), hint)
}

// maxExternalURL keeps a message with a link within the limits of chat services.
const maxExternalURL = 150

// externalURL returns where people reach the web UI, or "". A sign-in through OIDC implies it.
func (f *AgentFlags) externalURL() (string, error) {
	text := cmp.Or(f.report.externalURL, strings.TrimSuffix(f.web.config.OIDC.RedirectURL, "/auth/callback"))
	u, err := url.Parse(text)
	valid := err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" && u.User == nil && !strings.ContainsAny(text, "?# ") && len(text) <= maxExternalURL
	switch {
	case valid:
		return strings.TrimSuffix(u.String(), "/"), nil
	case f.report.externalURL == "":
		return "", nil
	}
	return "", failure.New(fmt.Errorf("--external-url must be an HTTP or HTTPS URL of at most %d characters, without credentials or a query", maxExternalURL),
		"use a URL such as https://ichor.example.com")
}

// commitURL returns where the web UI links commits to.
func (f *AgentFlags) commitURL() string {
	config := f.report.forge.Config
	config.Remote = f.Git.URL
	return config.CommitURL()
}

// openForge returns nil if no forge is configured.
func (f *AgentFlags) openForge(scrubber *scrub.Scrubber) (*forge.Client, error) {
	flags := &f.report.forge
	if *flags == (cli.ForgeFlags{}) {
		return nil, nil
	}
	if flags.Config.Kind == "" || flags.TokenFile == "" {
		return nil, failure.New(errors.New("commit statuses need --forge and --forge-token-file"), "set both, or no --forge flag")
	}
	token := func() (string, error) { return flags.ReadToken(scrubber) }
	if _, err := token(); err != nil {
		return nil, failure.New(err, "")
	}
	config := flags.Config
	config.Remote, config.Branch, config.CAFile = f.Git.URL, f.Git.Branch, f.Git.CAFile
	client, err := forge.New(config, token, scrubber)
	if err != nil {
		return nil, failure.New(err, "")
	}
	return client, nil
}

func (f *ReportFlags) ReadReceivers(scrubber *scrub.Scrubber) ([]*notify.Receiver, error) {
	if userconfig.HasURL(f.URLFile) {
		return nil, failure.New(errors.New("--notify-url-file takes a file, not a URL"), "write the URL to a file, because it is a secret")
	}
	text, err := cli.ReadAtMost(f.URLFile, cli.MaxTokenFile)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--notify-url-file: %w", err), cli.NotifyHint)
	}
	receivers, err := notify.Parse(string(text), scrubber)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--notify-url-file %s: %w", f.URLFile, err), cli.NotifyHint)
	}
	return receivers, nil
}

// newReporter returns nil if no forge, receiver or monitor is configured.
func (f *AgentFlags) newReporter(clock clock.Clock, log *slog.Logger, scrubber *scrub.Scrubber) (*reporter.Reporter, error) {
	link, err := f.externalURL()
	if err != nil {
		return nil, err
	}
	config := reporter.Config{URL: link, ProblemsOnly: f.report.problemsOnly, Clock: clock, Log: log, Scrubber: scrubber}
	client, err := f.openForge(scrubber)
	if err != nil || client == nil && f.report.URLFile+f.report.heartbeatFile == "" {
		return nil, err
	}
	if client != nil {
		config.Forge, config.Token = client, func() (string, error) { return f.report.forge.ReadToken(scrubber) }
	}
	if f.report.URLFile != "" {
		read := func() ([]*notify.Receiver, error) { return f.report.ReadReceivers(scrubber) }
		if _, err := read(); err != nil {
			return nil, err
		}
		config.Receivers = (&fileloader.Loader[[]*notify.Receiver]{What: "--notify-url-file", Files: []string{f.report.URLFile}, Read: read}).Load
	}
	if f.report.heartbeatFile != "" {
		config.Heartbeat, config.Once = func() (string, error) { return f.report.readHeartbeatURL(scrubber) }, f.Once
		if _, err := config.Heartbeat(); err != nil {
			return nil, err
		}
	}
	r := reporter.New(config)
	f.web.config.Deliveries = r.Deliveries
	return r, nil
}

// connectReporter gives the agent its way to the receivers and the forge. r may be nil.
func (f *AgentFlags) connectReporter(r *reporter.Reporter, config *reconcile.Config) {
	if r == nil {
		return
	}
	config.ForgeProblem = r.ForgeProblem
	if f.report.URLFile != "" {
		config.Notify = r.Notify
	}
}

// startReporter returns a function that sends what is left and stops.
func (f *AgentFlags) startReporter(ctx context.Context, r *reporter.Reporter, report func() reconcile.Report) func() {
	if r == nil {
		return func() {}
	}
	timeout := 5 * time.Second
	if f.Once {
		timeout = time.Minute // No later poll repairs what is dropped.
	}
	stop := r.Start(ctx, report)
	return func() { stop(timeout) }
}
