package agentcmd

import (
	"context"
	"errors"

	"ichor.maesh.dev/cmd/ichor/internal/agent/notify"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/preflight"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/notice"
)

// checkReporting checks the forge, the heartbeat file and the receivers, if they are configured.
func (f *checkFlags) checkReporting(ctx context.Context, scrubber *scrub.Scrubber, emit func(preflight.Result)) {
	report := func(check, success string, err error) {
		result := preflight.Result{Check: check, Status: preflight.OK, Message: success}
		if err != nil {
			result.Status, result.Message, result.Fix = preflight.Fail, scrubber.Text(err.Error()), cli.AsExit(err).Hint
		}
		emit(result)
	}
	limited := func(call func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, f.timeout)
		defer cancel()
		return call(ctx)
	}
	if client, err := f.agent.openForge(scrubber); err != nil {
		report("forge", "", err)
	} else if client != nil {
		report("forge", "the token can read the repository; writing a status was not tested", limited(client.Check))
	}
	if f.agent.report.heartbeatFile != "" {
		_, err := f.agent.report.readHeartbeatURL(scrubber)
		report("monitor", "the heartbeat URL is valid; it was not requested", err)
	}
	if f.agent.report.URLFile == "" {
		if f.notifyTest {
			report("notify", "", failure.New(errors.New("no receiver is configured"), "set --notify-url-file"))
		}
		return
	}
	receivers, err := f.agent.report.ReadReceivers(scrubber)
	if err != nil {
		report("notify", "", err)
	}
	test := notify.Message{Title: "Ichor test message", Priority: notice.Normal, Lines: []string{"Sent by 'ichor check --notify-test'. Notifications reach this receiver."}}
	for _, r := range receivers {
		if !f.notifyTest {
			report("notify", r.Name+": the URL is valid; --notify-test sends a message", nil)
			continue
		}
		err := limited(func(ctx context.Context) error { return r.Send(ctx, test) })
		if err != nil {
			err = failure.New(errors.New(r.Name+": "+err.Error()), "check the receiver and its URL")
		}
		report("notify", r.Name+": sent a test message", err)
	}
}
