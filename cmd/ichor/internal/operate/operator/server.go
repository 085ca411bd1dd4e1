package operator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localhead"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/web/ui"
)

// Config configures a [Server].
type Config struct {
	// Address is a loopback host and a port, which may be 0.
	Address string
	// Announce receives each login URL. A new one follows every login.
	Announce func(url string)

	Store         objectstore.Store
	IdentityFiles []string
	Workspace     submit.WorkspaceOptions
	// Destination is submit.Git or submit.Inbox. Branch replaces the watched branch.
	Destination submit.Destination
	Branch      string
	Restore     submit.RestoreSources

	// Key signs operations and commits. Without it the pages are read-only.
	Key ssh.Signer
	// AllowedSigners returns nil if they are not known. Only the agent then checks the key.
	AllowedSigners func() (*operation.AllowedSigners, error)
	// Approver is recorded in approvals, and Observe contacts a machine in maintenance mode.
	Approver string
	Observe  func(ctx context.Context, address string) talos.Observation

	// Head, if set, is the checkout to compare the clusters with.
	Head localhead.Options
	// Foreground, if set, acts for the clusters that have no agent.
	Foreground Foreground

	// Kubeconfig and Support create the downloads.
	Kubeconfig, Support Download

	Rules    func() (*validate.Engine, error)
	Scrubber *scrub.Scrubber
	Clock    clock.WithTicker
	Log      *slog.Logger
	Version  string
	// CommitURL is as in [ui.Site].
	CommitURL string
	// ProtectedBranch is as in [status.StatusReader].
	ProtectedBranch bool
}

// Server serves the pages to one operator.
type Server struct {
	config   Config
	listener net.Listener
	site     *ui.Site
	sessions *sessions
	source   *source
	// turn admits one review or submission at a time, and guards reviews.
	turn    chan struct{}
	reviews map[string]*review
	// runs are the operations that this process runs itself, one at a time, until life ends.
	runs    sync.WaitGroup
	running sync.Mutex
	life    context.Context
}

// Listen binds the address. No requests are served until Run.
func Listen(config Config) (*Server, error) {
	if host, _, err := net.SplitHostPort(config.Address); err != nil || !isLoopback(host) {
		return nil, failure.New(fmt.Errorf("--listen %s is not a loopback address with a port", config.Address),
			"use an address such as 127.0.0.1:4247, and forward it with SSH to reach it from another machine")
	}
	listener, err := net.Listen("tcp", config.Address)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--listen: %w", err), "choose another port, or use port 0")
	}
	s := &Server{config: config, listener: listener, turn: make(chan struct{}, 1), reviews: map[string]*review{}, life: context.Background()}
	s.sessions = newSessions(listener.Addr(), config.Announce)
	s.source = newSource(config)
	s.site = &ui.Site{Read: s.source.read, History: s.source.history, Inspect: true, Now: config.Clock.Now, Scrubber: config.Scrubber, Version: config.Version,
		CommitURL: config.CommitURL}
	if config.Key != nil {
		s.site.Signer = &ui.Signer{Key: fingerprint(config.Key), Destination: describeDestination(config.Destination, config.Branch)}
	}
	return s, nil
}

// shutdownTimeout is how long a submission in progress may take to finish at exit.
const shutdownTimeout = 30 * time.Second

// Run announces the first login URL and serves until ctx is done.
func (s *Server) Run(ctx context.Context) error {
	s.life = ctx
	defer s.runs.Wait()
	server := &http.Server{
		Handler: s.handler(), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    slog.NewLogLogger(s.config.Log.Handler(), slog.LevelError),
	}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(s.listener) }()
	s.sessions.start()
	select {
	case err := <-ended:
		return fmt.Errorf("cannot serve the UI: %w", err)
	case <-ctx.Done():
	}
	// Shutdown would also wait for the connections that browsers open in advance.
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	s.takeTurn(grace)
	return server.Close()
}

func (s *Server) handler() http.Handler {
	pages, writes := http.NewServeMux(), http.NewServeMux()
	s.site.Register(pages)
	// These only read, but are POSTs so that the cookie alone, which other ports receive, is not enough.
	writes.HandleFunc("POST /clusters/{cluster}/machines/{machine}/{view}", s.handleInspect)
	writes.HandleFunc("POST /clusters/{cluster}/downloads/"+ui.DownloadSupport, s.serveDownload(s.config.Support))
	if s.config.Key != nil {
		writes.HandleFunc("POST /clusters/{cluster}/downloads/"+ui.DownloadKubeconfig, s.serveDownload(s.config.Kubeconfig))
		writes.HandleFunc("POST /clusters/{cluster}/actions/{action}", s.handleReview)
		writes.HandleFunc("POST /reviews/{id}", s.handleSubmit)
	} else { // A dialog may have stayed open since a start with a key.
		writes.HandleFunc("POST /clusters/{cluster}/actions/{action}", s.refuseWrite)
		writes.HandleFunc("POST /reviews/{id}", s.refuseWrite)
	}
	return s.guard(pages, writes)
}

var errReadOnly = failure.New(errors.New("this site is read-only; nothing was signed"), "start 'ichor ui' without --read-only")

func (s *Server) refuseWrite(w http.ResponseWriter, _ *http.Request) {
	s.site.WriteError(w, http.StatusForbidden, errReadOnly)
}

func isLoopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && address.IsLoopback()
}

func fingerprint(key ssh.Signer) string {
	public := key.PublicKey()
	if certificate, ok := public.(*ssh.Certificate); ok {
		public = certificate.Key
	}
	return ssh.FingerprintSHA256(public)
}

func describeDestination(destination submit.Destination, branch string) string {
	switch {
	case destination == submit.Inbox:
		return "the agent, without a commit"
	case destination == submit.Local:
		return "the checkout"
	case branch == "":
		return "Git"
	}
	return "branch " + branch
}
