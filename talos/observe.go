package talos

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/talos/secretbundle"
)

// limits bound the time of one look.
type limits struct {
	// dial is for making one connection, read for one call, etcd for one that asks etcd, which may hang, all for the whole.
	dial, read, etcd, all time.Duration
}

// defaultLimits make a machine that hangs cost 15 seconds at most.
var defaultLimits = limits{dial: 4 * time.Second, read: 5 * time.Second, etcd: 10 * time.Second, all: 15 * time.Second}

// Observe reads a machine's state concurrently, within 15 seconds, and modifies nothing. It uses
// the os:reader role except for configs, manifests, static pods and the boot ID, which require os:admin. Unreadable parts
// are left unknown and explained in Problem. Connections are reused between calls and dropped on
// any error. If a reply is lost, the observation has no UUID, so that nothing is decided from its other parts.
func (c *Client) Observe(ctx context.Context, target Target) (seen Observation) {
	ctx, cancel := context.WithTimeout(ctx, c.limits.all)
	defer cancel()
	observation := Observation{At: c.clock.Now()}
	defer c.scrubber.Recover(func(text string) {
		c.forget(target)
		seen = Observation{At: observation.At, Problem: unhandled(target, "observing the machine", text).Error()}
	})
	session, err := c.reach(ctx, target)
	if err != nil {
		observation.Problem = c.scrubber.Text(err.Error())
		if dial, ok := errors.AsType[*dialFailure](err); ok {
			observation.DialProblem = c.scrubber.Text(dial.text)
			observation.Unwitnessed = errors.Is(dial.err, nodeproxy.ErrProxy)
			observation.ClientCertificateRequired = isCertificateDemand(dial.err)
		}
		return observation
	}
	look := &look{client: c, target: target, session: session, observation: &observation}
	if session.maintenance {
		look.maintenance(ctx)
	} else {
		look.configured(ctx)
		look.dependent(ctx)
	}
	err = look.finish(ctx)
	if err != nil || look.broken {
		c.forget(target)
	}
	if errors.Is(err, errSlow) {
		return Observation{At: observation.At, Mode: observation.Mode, Problem: "reading its stage: timed out"}
	}
	if err != nil {
		return Observation{At: observation.At, Problem: "it became unreachable during the observation: " + err.Error()}
	}
	if look.incomplete {
		observation.UUID = ""
	}
	// Early in a boot, the platform's metadata can be that of the previous boot.
	observation.Installation.Platform = cmp.Or(look.platform, observation.Installation.Platform)
	observation.Installation.SDBoot = observation.BootEntries.SystemdBoot(observation.Installation.SDBoot)
	observation.Problem = strings.Join(look.problems, "; ")
	slices.Sort(look.refusals) // The reads end in any order.
	observation.Refused = strings.Join(slices.Compact(look.refusals), "; ")
	return observation
}

// dependent makes the reads that need the results of the others. It leaves time for finish, so
// that a hanging API server does not make the whole machine appear unreachable.
func (l *look) dependent(ctx context.Context) {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)*2/3)
	defer cancel()
	l.unattendedInstall(ctx)
	l.installation(ctx)
	l.volumes(ctx)
	l.keys(ctx)
	l.kernel(ctx)
	l.kubelet(ctx)
	l.etcdDefinition(ctx)
	l.servingCertificate(ctx)
	l.controlPlane(ctx)
	l.proxy(ctx)
	l.manifests(ctx)
	l.wg.Wait()
}

// errSlow means that a machine has answered earlier reads of an observation, and has not answered the last one in time.
var errSlow = errors.New("timed out")

// finish reads the stage, last of all. The connection that it is read over was there before everything else was read and
// never spans two boots, so with this answer all that was read, also over other connections, is of one boot. Without it the
// parts may be of two, and together say what never was.
func (l *look) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.client.limits.read)
	defer cancel()
	stage, err := l.session.stage(ctx)
	if errors.Is(err, errMissing) {
		return nil
	}
	if err != nil && ctx.Err() != nil && l.observation.UUID != "" {
		return errSlow
	}
	if err != nil {
		return l.session.failed("reading its stage", err)
	}
	l.observation.Stage, l.observation.Ready, l.observation.Unmet = stage.Name, stage.Ready, stage.Unmet
	return nil
}

// reach gives a connection to read over, in the mode that the machine is in. The two modes are told apart by trying both
// ways: a configured machine shows a certificate of the bundle's authority, one in maintenance a self-signed one, and asks
// for none.
func (c *Client) reach(ctx context.Context, target Target) (*Session, error) {
	if c.bundle == nil {
		session, err := c.alive(ctx, target, secretbundle.RoleReader, true)
		return session, err
	}
	session, err := c.alive(ctx, target, secretbundle.RoleReader, false)
	if err == nil {
		return session, nil
	}
	var authority x509.UnknownAuthorityError
	if !errors.As(err, &authority) {
		return nil, err
	}
	// Not this cluster's certificate: in maintenance mode, or another cluster's, which asks for a certificate.
	return c.alive(ctx, target, secretbundle.RoleReader, true)
}

// alive gives a connection over which the machine has just answered: a kept one may have died unseen.
func (c *Client) alive(ctx context.Context, target Target, role secretbundle.Role, maintenance bool) (*Session, error) {
	for {
		session, fresh, err := c.observeLink(ctx, target, role, maintenance)
		if err != nil {
			return nil, err
		}
		probe, cancel := context.WithTimeout(ctx, c.limits.read)
		_, err = session.stage(probe)
		cancel()
		if err == nil || errors.Is(err, errMissing) {
			return session, nil
		}
		c.drop(linkKey{target.Address(), role, maintenance})
		if fresh || ctx.Err() != nil {
			return nil, session.failed("reading its stage", err)
		}
	}
}

// look is one observation under way.
type look struct {
	client  *Client
	target  Target
	session *Session

	mu          sync.Mutex
	observation *Observation
	problems    []string
	refusals    []string
	// platform is from the reply to Version.
	platform string
	// broken says that a connection may be at fault for a problem.
	broken bool
	// incomplete is set if the reply to a read was lost. The zero values that this leaves would pass for facts.
	incomplete bool
	wg         sync.WaitGroup
}

// read runs one read at the side of the others, with its own deadline. read returns what it found as a function, which is
// applied alone; on an error nothing is applied, so what was to be read stays unknown.
func (l *look) read(ctx context.Context, doing string, limit time.Duration, read func(context.Context) (func(*Observation), error)) {
	l.probe(ctx, doing, limit, func(ctx context.Context) (func(*Observation), error) {
		apply, err := read(ctx)
		l.noteLostReply(err)
		return apply, err
	})
}

// noteLostReply marks the observation as incomplete unless err is nil or the machine's own answer.
func (l *look) noteLostReply(err error) {
	if isLostReply(err) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.incomplete = true
	}
}

func isLostReply(err error) bool {
	_, notConnected := errors.AsType[*dialFailure](err)
	return notConnected || slices.Contains([]codes.Code{codes.DeadlineExceeded, codes.Unavailable, codes.Canceled}, status.Code(err))
}

// probe is like read, for what can hang on a machine that must still be repaired. Its result must have a value for unknown.
func (l *look) probe(ctx context.Context, doing string, limit time.Duration, read func(context.Context) (func(*Observation), error)) {
	l.wg.Go(func() {
		defer l.client.scrubber.Recover(l.unhandled(doing))
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		apply, err := read(ctx)
		if err != nil {
			l.problem(l.session.failed(doing, err))
			return
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		apply(l.observation)
	})
}

// addProblemsOf takes over the failures of a finished look. The caller holds l.mu.
func (l *look) addProblemsOf(other *look) {
	l.problems = append(l.problems, other.problems...)
	l.refusals = append(l.refusals, other.refusals...)
	l.broken = l.broken || other.broken
	l.incomplete = l.incomplete || other.incomplete
}

// unhandled notes a panic. A machine can send anything; nothing that it sends may take this process down.
func (l *look) unhandled(doing string) func(panicked string) {
	return func(panicked string) { l.problem(unhandled(l.target, doing, panicked)) }
}

func unhandled(target Target, doing, panicked string) error {
	line, _, _ := strings.Cut(panicked, "\n")
	return fmt.Errorf("%s: %s: cannot process the response (%s)", target.Name, doing, line)
}

// problem notes why something could not be read, and whether the connection may be at fault.
func (l *look) problem(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.problems = append(l.problems, err.Error())
	switch status.Code(err) {
	case codes.Unavailable, codes.Canceled:
		l.broken = true
	case codes.PermissionDenied:
		l.refusals = append(l.refusals, status.Convert(err).Message())
	}
}

// forget drops every kept connection to a machine.
func (c *Client) forget(target Target) {
	for _, maintenance := range []bool{true, false} {
		for _, role := range []secretbundle.Role{secretbundle.RoleReader, secretbundle.RoleAdmin} {
			c.drop(linkKey{target.Address(), role, maintenance})
		}
	}
}
