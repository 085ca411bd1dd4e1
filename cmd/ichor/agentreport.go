package main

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
	"ichor.maesh.dev/internal/file/fileloader"
	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
)

const (
	maxTokenFile = 1 << 16
	notifyHint   = "write one URL per line, as in docs/monitoring.md#notifications"
)

// forgeFlags locate the repository on a forge.
type forgeFlags struct {
	config    forge.Config
	tokenFile string
}

func (f *forgeFlags) add(flags *pflag.FlagSet, purpose string) {
	flags.StringVar(&f.config.Kind, "forge", "", purpose+": github, gitlab, gitea or forgejo")
	flags.StringVar(&f.config.URL, "forge-url", "", "URL of the forge (default: from the repository's URL)")
	flags.StringVar(&f.config.Repo, "forge-repo", "", "OWNER/NAME on the forge (default: from the repository's URL)")
	flags.StringVar(&f.tokenFile, "forge-token-file", "", "file with the token for the forge's API")
}

func (f *forgeFlags) readToken(scrubber *scrub.Scrubber) (string, error) {
	text, err := readAtMost(f.tokenFile, maxTokenFile)
	if err != nil {
		return "", fmt.Errorf("--forge-token-file: %w", err)
	}
	tokens, err := userfile.Tokens(text)
	if err != nil {
		return "", fmt.Errorf("--forge-token-file: %s: %w", f.tokenFile, err)
	}
	words := strings.Fields(strings.Join(tokens, " "))
	if scrubber.Add(words...); len(words) != 1 {
		return "", fmt.Errorf("--forge-token-file: %s must contain one token and nothing else", f.tokenFile)
	}
	return words[0], nil
}

// reportFlags say where an agent reports outcomes.
type reportFlags struct {
	forge         forgeFlags
	urlFile       string
	problemsOnly  bool
	externalURL   string
	heartbeatFile string
}

func (f *reportFlags) add(flags *pflag.FlagSet) {
	f.forge.add(flags, "set commit statuses on this forge")
	flags.StringVar(&f.urlFile, "notify-url-file", "", "file with the URLs to notify, one per line")
	flags.BoolVar(&f.problemsOnly, "notify-problems-only", false, "do not notify of commits and upgrades that succeed")
}

// readHeartbeatURL returns errors that do not quote the file.
func (f *reportFlags) readHeartbeatURL(scrubber *scrub.Scrubber) (string, error) {
	const hint = "write the monitor's URL to a file, because it is a secret"
	if userconfig.HasURL(f.heartbeatFile) {
		return "", failure.New(errors.New("--heartbeat-url-file takes a file, not a URL"), hint)
	}
	text, err := readAtMost(f.heartbeatFile, maxTokenFile)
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
func (f *agentFlags) externalURL() (string, error) {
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
func (f *agentFlags) commitURL() string {
	config := f.report.forge.config
	config.Remote = f.git.URL
	return config.CommitURL()
}

// openForge returns nil if no forge is configured.
func (f *agentFlags) openForge(scrubber *scrub.Scrubber) (*forge.Client, error) {
	flags := &f.report.forge
	if *flags == (forgeFlags{}) {
		return nil, nil
	}
	if flags.config.Kind == "" || flags.tokenFile == "" {
		return nil, failure.New(errors.New("commit statuses need --forge and --forge-token-file"), "set both, or no --forge flag")
	}
	token := func() (string, error) { return flags.readToken(scrubber) }
	if _, err := token(); err != nil {
		return nil, failure.New(err, "")
	}
	config := flags.config
	config.Remote, config.Branch, config.CAFile = f.git.URL, f.git.Branch, f.git.CAFile
	client, err := forge.New(config, token, scrubber)
	if err != nil {
		return nil, failure.New(err, "")
	}
	return client, nil
}

func (f *reportFlags) readReceivers(scrubber *scrub.Scrubber) ([]*notify.Receiver, error) {
	if userconfig.HasURL(f.urlFile) {
		return nil, failure.New(errors.New("--notify-url-file takes a file, not a URL"), "write the URL to a file, because it is a secret")
	}
	text, err := readAtMost(f.urlFile, maxTokenFile)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--notify-url-file: %w", err), notifyHint)
	}
	receivers, err := notify.Parse(string(text), scrubber)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--notify-url-file %s: %w", f.urlFile, err), notifyHint)
	}
	return receivers, nil
}

// newReporter returns nil if no forge, receiver or monitor is configured.
func (f *agentFlags) newReporter(clock clock.Clock, log *slog.Logger, scrubber *scrub.Scrubber) (*reporter.Reporter, error) {
	link, err := f.externalURL()
	if err != nil {
		return nil, err
	}
	config := reporter.Config{URL: link, ProblemsOnly: f.report.problemsOnly, Clock: clock, Log: log, Scrubber: scrubber}
	client, err := f.openForge(scrubber)
	if err != nil || client == nil && f.report.urlFile+f.report.heartbeatFile == "" {
		return nil, err
	}
	if client != nil {
		config.Forge, config.Token = client, func() (string, error) { return f.report.forge.readToken(scrubber) }
	}
	if f.report.urlFile != "" {
		read := func() ([]*notify.Receiver, error) { return f.report.readReceivers(scrubber) }
		if _, err := read(); err != nil {
			return nil, err
		}
		config.Receivers = (&fileloader.Loader[[]*notify.Receiver]{What: "--notify-url-file", Files: []string{f.report.urlFile}, Read: read}).Load
	}
	if f.report.heartbeatFile != "" {
		config.Heartbeat, config.Once = func() (string, error) { return f.report.readHeartbeatURL(scrubber) }, f.once
		if _, err := config.Heartbeat(); err != nil {
			return nil, err
		}
	}
	r := reporter.New(config)
	f.web.config.Deliveries = r.Deliveries
	return r, nil
}

// connectReporter gives the agent its way to the receivers and the forge. r may be nil.
func (f *agentFlags) connectReporter(r *reporter.Reporter, config *reconcile.Config) {
	if r == nil {
		return
	}
	config.ForgeProblem = r.ForgeProblem
	if f.report.urlFile != "" {
		config.Notify = r.Notify
	}
}

// startReporter returns a function that sends what is left and stops.
func (f *agentFlags) startReporter(ctx context.Context, r *reporter.Reporter, report func() reconcile.Report) func() {
	if r == nil {
		return func() {}
	}
	timeout := 5 * time.Second
	if f.once {
		timeout = time.Minute // No later poll repairs what is dropped.
	}
	stop := r.Start(ctx, report)
	return func() { stop(timeout) }
}
