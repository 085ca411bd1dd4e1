package operationcmd

import (
	"errors"
	"fmt"
	"regexp"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/schema"
)

// readOperation reads the file of an operation.
func readOperation(file string) ([]byte, error) {
	data, err := cli.ReadAtMost(file, cli.MaxOperation)
	if err != nil {
		return nil, failure.New(err, "specify an operation file, such as operations/20261129-reboot-w1.yaml")
	}
	return data, nil
}

// describeOperation says what an operation is, in lines for a person.
func describeOperation(a *cli.App, op *schema.TalosOperation, now time.Time) []string {
	lines := []string{op.Metadata.Name + " " + sentence(a, op.Spec.Summary())}
	expires := fmt.Sprintf("  expires: %s (%s)", op.Spec.ExpiresAt.UTC().Format(time.RFC3339), untilThen(op.Spec.ExpiresAt.Sub(now)))
	if a.Verbose {
		lines = append(lines,
			fmt.Sprintf("  cluster: %s (id %s)", op.Spec.ClusterRef.Name, op.Spec.ClusterRef.ID),
			"  kind: "+kindOf(op.Spec),
			expires,
			fmt.Sprintf("  digest: %s", operation.Digest(op.Raw)))
	} else {
		lines = append(lines, expires)
	}
	if op.Spec.Reason != "" {
		lines = append(lines, "  reason: "+op.Spec.Reason)
	}
	return lines
}

// parenthesizedID matches the UUID or digest that follows a name in an operation's summary.
var parenthesizedID = regexp.MustCompile(` \(((sha256|digest) [0-9a-z:]+|[0-9a-fA-F-]{36})\)`)

// sentence returns an operation's summary, with its UUIDs and digests only for --verbose.
func sentence(a *cli.App, summary string) string {
	if a.Verbose {
		return summary
	}
	return parenthesizedID.ReplaceAllString(summary, "")
}

func kindOf(spec schema.OperationSpec) string {
	if spec.Node != nil {
		return string(spec.Kind) + "/" + spec.Node.Action
	}
	return string(spec.Kind)
}

func untilThen(d time.Duration) string {
	switch {
	case d <= 0:
		return "expired"
	case d < time.Minute:
		return "in less than a minute"
	}
	return "in " + duration.Format(d.Round(time.Minute))
}

// refusedError is a refusal as an error with its way out.
func refusedError(file string, refusal *operation.Refusal) error {
	return failure.Refuse(fmt.Errorf("%s would be refused (%s): %w", file, refusal.Reason, errors.New(refusal.Message)), refusalRemedy(refusal.Reason))
}

// refusalRemedy returns the remedy for a refusal, or "".
func refusalRemedy(refusal operation.Reason) string {
	return reason.Refusal.Of(string(refusal)).RemedyFor("", "")
}
