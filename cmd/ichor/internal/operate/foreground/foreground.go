// Package foreground applies commits and runs operations without an agent, and follows the
// operations that an agent runs. It plans, asks, shows progress and reports the outcome.
package foreground

import (
	"context"
	"io"
	"strings"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/operate/progress"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
)

// Console is where a command prints and asks.
type Console struct {
	Out, Err io.Writer
	// Interactive is set if a person can answer a question.
	Interactive bool
	Verbose     bool
	Clock       clock.WithTickerAndDelayedExecution
	// ReadLine returns an answer, or an error if the context ends first.
	ReadLine func(context.Context) (string, error)
	// StartDisplay shows progress on out until stop is called.
	StartDisplay func(out io.Writer) (d *progress.Display, stop func())
}

func (c Console) answeredYes(ctx context.Context) bool {
	answer, _ := c.ReadLine(ctx)
	return strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes")
}

// Host provides what a run shares with other commands, configured from the command line.
type Host interface {
	// PrepareState selects the state backend, and creates it if it is a directory.
	PrepareState() error
	// OpenState opens the state backend for reading, and adds its keys to the scrubber.
	OpenState(context.Context, *scrub.Scrubber) (objectstore.Store, error)
	// Status returns a cluster's stored status and its queued operations, or [objectstore.ErrNotFound].
	Status(ctx context.Context, cluster string) (status.ClusterStatus, error)
	// Plan returns the live plan of one cluster. It changes nothing.
	Plan(context.Context, PlanRequest) (*plan.Report, error)
	WritePlan(*plan.Report, io.Writer) error
	// WithAgent builds a reconciler, passes it to run, and releases it.
	WithAgent(ctx context.Context, options AgentOptions, run func(context.Context, *reconcile.Agent) error) error
	// AwaitCommit waits for the outcome of a commit that an agent applies.
	AwaitCommit(ctx context.Context, commit string, clusters []string) error
	// PrintStatus prints the status with which a run ends.
	PrintStatus(status.ClusterStatus)
	// NextCommand completes a command line, so that it works where the current one did.
	NextCommand(line string) string
}

// PlanRequest describes the run that a plan precedes.
type PlanRequest struct {
	plan.Foreground
	Cluster  *schema.TalosCluster
	Checkout *gitsource.Checkout
	// Commit is the commit to run, and Base the one that the cluster is on, if any.
	Commit, Base string
	// Existing names the operations that run although they are older than the state.
	Existing []string
	// Fleet is set if the cluster stays on Base. It replaces the working tree, and Operations
	// supplies the operation files.
	Fleet, Operations *schema.Fleet
	// Only is as in [plan.Submissions].
	Only []string
	// Draft, if set, is an operation to plan as if it were signed.
	Draft *Draft
}

// AgentOptions are the settings of a reconciler that a run decides.
type AgentOptions struct {
	Checkout *gitsource.Checkout
	// Clone is an empty directory for the reconciler's copy of the repository.
	Clone       string
	AllowRewind bool
	Existing    []string
	// Log, if set, also receives the redacted log, from the info level up.
	Log io.Writer
}

// Runner does the work of one command. It is not safe for concurrent use.
type Runner struct {
	Console
	Host Host
	// Dir is in the checkout, and Paths are the checkout's directories that contain the fleet.
	Dir                      string
	Paths                    []string
	Yes, DryRun, AllowRewind bool
	// Timeout is zero for no limit.
	Timeout time.Duration
	Timing  core.Timing
	// Existing is as in [PlanRequest].
	Existing []string
	// LogDir keeps the log of each run. If it is empty, none is kept.
	LogDir string

	// operations, if set, are what the command has signed: an operation, then the one that it controls.
	operations []signedOperation
	// draft stands in for the first of them until it is delivered.
	draft *Draft
}

// WaitError ends a command whose work has no outcome yet.
type WaitError struct {
	Err  error
	Hint string
}

func (e *WaitError) Error() string { return e.Err.Error() }
func (e *WaitError) Unwrap() error { return e.Err }
