// Package preflight checks what an agent, or a user's commands, depend on. It neither prints nor
// prompts. Its only writes are the probe objects that an agent also writes when it starts.
package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"time"

	"golang.org/x/crypto/ssh"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate"
)

// Status is the outcome of a check.
type Status string

// A check is skipped if something that it needs is unavailable.
const (
	OK   Status = "ok"
	Warn Status = "warn"
	Fail Status = "fail"
	Skip Status = "skip"
)

// Result is one check of one subject. It contains no secrets.
type Result struct {
	Check   string `json:"check"`
	Status  Status `json:"status"`
	Message string `json:"message"`
	Fix     string `json:"fix,omitempty"`
}

// Environment is the setup to check. All functions are required.
type Environment struct {
	// Personal is set if there are no agent settings. What only an agent needs is then not required.
	Personal bool
	// HasIdentity and HasBackupRoot report whether those are set. A user may have neither.
	HasIdentity, HasBackupRoot bool

	// Revision returns the tip of the watched branch. Its tree must stay readable until Run returns.
	Revision func(context.Context) (*gitsource.Revision, error)
	// Checkout, if set, supplies the fleet when Revision fails.
	Checkout fs.FS
	Paths    []string
	// Cluster, if set, limits the checks to one cluster.
	Cluster string
	Rules   *validate.Engine

	// OpenState opens the state backend. Run closes it.
	OpenState   func(context.Context) (objectstore.Store, error)
	SingleAgent bool
	// Backups returns the opener for backup buckets. The state's location is empty if unknown.
	Backups func(stateLocation string) keeper.Opener

	Identities func() (*sealed.Identities, error)
	// Signers returns nil if none are configured.
	Signers func() (*operation.AllowedSigners, error)
	// SigningKey is the user's key, if known.
	SigningKey ssh.PublicKey

	// Observe contacts a machine. The bundle is nil if it could not be decrypted.
	Observe func(context.Context, *secretbundle.Bundle, talos.Target) talos.Observation
	Trusted []netip.Prefix

	// Timeout limits each check that uses the network.
	Timeout  time.Duration
	Clock    clock.PassiveClock
	Scrubber *scrub.Scrubber
}

type checker struct {
	Environment
	emit          func(Result)
	fleet         *schema.Fleet
	stateLocation string
	// store is open until Run returns, or nil.
	store objectstore.Store
	// skews are the differences between the local clock and each S3 server's.
	skews []time.Duration
}

// Run passes each result to emit, in a stable order and from the calling goroutine.
func Run(ctx context.Context, env Environment, emit func(Result)) {
	c := &checker{Environment: env, emit: emit}
	clusters := c.checkFleet(c.checkGit(ctx))
	if len(clusters) > 0 {
		if err := access.CheckProxy(ctx, c.fleet); err != nil {
			c.report("node", failed(err, "correct or remove that entry"))
		}
	}
	c.report("state", c.checkState(ctx))
	if c.store != nil {
		defer c.store.Close()
	}
	if len(clusters) == 0 {
		for _, check := range []string{"identity", "signers", "backup", "node"} {
			c.report(check, skipped("no cluster to check"))
		}
	}
	for _, cluster := range clusters {
		if ctx.Err() != nil {
			return
		}
		bundle := c.checkIdentity(cluster)
		c.report("signers", c.checkSigners(cluster.Metadata.Name))
		c.checkBackups(ctx, cluster.Metadata.Name, bundle)
		c.checkNodes(ctx, cluster.Metadata.Name, bundle)
	}
	c.report("clock", checkClock(c.skews))
}

func (c *checker) report(check string, r Result) {
	r.Check, r.Message, r.Fix = check, c.Scrubber.Text(r.Message), c.Scrubber.Text(r.Fix)
	c.emit(r)
}

func passed(format string, args ...any) Result {
	return Result{Status: OK, Message: fmt.Sprintf(format, args...)}
}

func skipped(message string) Result { return Result{Status: Skip, Message: message} }

func warned(message, fix string) Result { return Result{Status: Warn, Message: message, Fix: fix} }

// failed prefers the error's own hint to the given fix.
func failed(err error, fix string) Result {
	if f, ok := errors.AsType[*failure.Error](err); ok {
		fix = cmp.Or(f.Hint, fix)
	}
	return Result{Status: Fail, Message: err.Error(), Fix: fix}
}
