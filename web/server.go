package web

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/network/oidcconfig"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/web/internal/login"
)

// Bounds of a server. A page is made in milliseconds; what takes longer is a client that holds on.
const (
	headerTimeout  = 5 * time.Second
	readTimeout    = 20 * time.Second
	writeTimeout   = 30 * time.Second
	idleTimeout    = 30 * time.Second
	maxHeaderBytes = 16 << 10
	// closing is how long requests may take to end once the server is told to stop.
	closing = 500 * time.Millisecond
)

// Config specifies the listen address and access control.
type Config struct {
	// Address is host:port. An address beyond loopback needs TokenFile, ClientCAFile, OIDC or Public.
	Address string
	Public  bool
	// TokenFile holds tokens that grant full access, one per line.
	TokenFile string
	// CertFile and KeyFile enable TLS; without them the server uses plain HTTP. ClientCAFile holds
	// the CAs whose client certificates grant full access.
	CertFile, KeyFile, ClientCAFile string
	// OIDC lets users sign in to read.
	OIDC OIDC
	// Hosts are additional host names that requests may use.
	Hosts []string
	// HookSecretFile holds the secret of the Git webhook; without it there is no webhook.
	HookSecretFile string
	// Version is the Ichor version.
	Version string
	// CommitURL, followed by a hash, is the page of a commit on the forge. It may be empty.
	CommitURL string

	Clock    clock.WithTicker
	Log      *slog.Logger
	Scrubber *scrub.Scrubber
	// Requests, if set, provides the S3 request counts.
	Requests *objectstore.Requests
	// Deliveries, if set, provides the counts of commit statuses and notifications.
	Deliveries func() []Deliveries
}

// Deliveries counts what an agent has sent to one kind of target.
type Deliveries struct {
	Target string
	// Failed counts attempts, and Dropped the deliveries that were abandoned.
	Delivered, Failed, Dropped uint64
}

// Agent is the agent whose status is served. [*reconcile.Agent] implements it.
type Agent interface {
	Report() reconcile.Report
	// Poke triggers an immediate Git poll.
	Poke()
}

// Server serves one agent.
type Server struct {
	config   Config
	listener net.Listener
	http     *http.Server
	access   *access
	pacer    *pacer
	hook     *hook
	// sources is nil until the agent is there.
	sources atomic.Pointer[sources]
	// waiting is what the agent waits for before it is there.
	waiting atomic.Pointer[string]
}

// sources are where what is shown comes from.
type sources struct {
	agent  Agent
	stored *stored
	git    func() gitsource.Stats
}

// Listen validates config and binds the address. No requests are served until Run.
func Listen(config Config) (*Server, error) {
	s := &Server{config: config}
	tokens, err := openSecrets(config.TokenFile, "--token-file", config.Clock, config.Scrubber)
	if err != nil {
		return nil, err
	}
	hookSecrets, err := openSecrets(config.HookSecretFile, "--hook-secret-file", config.Clock, config.Scrubber)
	if err != nil {
		return nil, err
	}
	signIn, err := s.newLogin()
	if err != nil {
		return nil, err
	}
	secure, err := config.tls()
	if err != nil {
		return nil, err
	}
	if s.listener, err = net.Listen("tcp", config.Address); err != nil {
		return nil, fmt.Errorf("--listen %s: %w; use host:port, or none", config.Address, err)
	}
	if err := config.permit(s.listener.Addr()); err != nil {
		_ = s.listener.Close()
		return nil, err
	}
	s.access = newAccess(config, tokens, signIn)
	s.pacer = newPacer(config.Clock, hookGap, s.poke)
	s.hook = &hook{secrets: hookSecrets, asked: s.pacer.ask, log: config.Log, said: newThrottle(config.Clock, saidGap)}
	s.http = &http.Server{
		Handler: s.access.guard(s.routes()), TLSConfig: secure, ConnState: newConnections().track,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeaderBytes, DisableGeneralOptionsHandler: true,
		// What clients do wrong (a scanner's TLS hello, a broken request) is for a verbose log only.
		ErrorLog: slog.NewLogLogger(config.Log.Handler(), slog.LevelDebug),
		// HTTP/2 would let one connection hold a hundred requests.
		Protocols: protocols(),
	}
	return s, nil
}

func protocols() *http.Protocols {
	var p http.Protocols
	p.SetHTTP1(true)
	return &p
}

// permit refuses an address beyond loopback that nothing protects.
func (c Config) permit(bound net.Addr) error {
	address, ok := bound.(*net.TCPAddr)
	loopback := ok && address.IP.IsLoopback()
	if loopback || c.Public || c.TokenFile != "" || c.ClientCAFile != "" || c.OIDC.Issuer != "" {
		return nil
	}
	return fmt.Errorf("--listen %s would expose the names, addresses and status of all clusters to the network; set "+
		"--token-file, --client-ca or --oidc-issuer, or allow it with --listen-public", c.Address)
}

// Loopback reports whether the server listens on a loopback address.
func (s *Server) Loopback() bool {
	address, ok := s.listener.Addr().(*net.TCPAddr)
	return ok && address.IP.IsLoopback()
}

// tls makes the TLS side from the files; nil for HTTP.
func (c Config) tls() (*tls.Config, error) {
	switch {
	case (c.CertFile == "") != (c.KeyFile == ""):
		return nil, errors.New("--tls-cert and --tls-key must be set together")
	case c.CertFile == "" && c.ClientCAFile != "":
		return nil, errors.New("--client-ca requires --tls-cert and --tls-key")
	case c.CertFile == "":
		return nil, nil
	}
	pair := &keyPair{cert: c.CertFile, key: c.KeyFile, clock: c.Clock, log: c.Log}
	if _, err := pair.get(nil); err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: pair.get}
	if c.ClientCAFile == "" {
		return config, nil
	}
	text, err := boundedfile.Read(c.ClientCAFile)
	if err != nil {
		return nil, fmt.Errorf("--client-ca: %w", err)
	}
	config.ClientCAs = x509.NewCertPool()
	if !config.ClientCAs.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("--client-ca %s contains no PEM certificate", c.ClientCAFile)
	}
	// Whoever asks for the health, and the Git server, has no certificate: each request is judged by itself.
	config.ClientAuth = tls.VerifyClientCertIfGiven
	return config, nil
}

// URL returns the URL of the status page.
func (s *Server) URL() string {
	scheme := "http://"
	if s.config.CertFile != "" {
		scheme = "https://"
	}
	return scheme + s.listener.Addr().String() + "/"
}

// Attach supplies the agent, its state backend and its Git statistics.
func (s *Server) Attach(agent Agent, store objectstore.Store, git func() gitsource.Stats) {
	s.sources.Store(&sources{agent: agent, git: git, stored: newStored(store, s.config.Clock, s.storedFailed)})
}

func (s *Server) storedFailed(value any) {
	s.config.Log.Error("cannot read a cluster's stored status", "panic", s.config.Scrubber.Panic(value))
}

// Waiting sets the reason that is shown until the agent is attached.
func (s *Server) Waiting(why string) {
	why = s.config.Scrubber.Text(why)
	s.waiting.Store(&why)
}

// poke asks the agent for a pull. Before the agent is there its first pull is still to come.
func (s *Server) poke() {
	if from := s.sources.Load(); from != nil {
		from.agent.Poke()
	}
}

// Run serves until ctx is done, then briefly waits for in-flight requests.
func (s *Server) Run(ctx context.Context) error {
	pacing, stop := context.WithCancel(ctx)
	defer stop()
	go s.pacer.run(pacing)
	s.http.BaseContext = func(net.Listener) context.Context { return context.WithoutCancel(ctx) }
	ended := make(chan error, 1)
	go func() {
		if s.http.TLSConfig != nil {
			ended <- s.http.ServeTLS(s.listener, "", "")
			return
		}
		ended <- s.http.Serve(s.listener)
	}()
	select {
	case err := <-ended:
		return fmt.Errorf("the web server stopped: %w", err)
	case <-ctx.Done():
	}
	short, cancel := context.WithTimeout(context.WithoutCancel(ctx), closing)
	defer cancel()
	if s.http.Shutdown(short) != nil {
		_ = s.http.Close()
	}
	<-ended
	return nil
}

// Close closes the listener of a server on which Run was never called.
func (s *Server) Close() { _ = s.listener.Close() }

// routes says who answers what. Methods and access were judged before. Each kind of client takes its
// own turns, so that pages delay no scrape or probe, and anonymous requests delay no page.
func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	if s.access.login != nil {
		signIn := http.NewServeMux()
		s.access.login.Register(signIn)
		limited := inTurns(signIn)
		for _, path := range []string{login.PathLogin, oidcconfig.CallbackPath, login.PathLogout} {
			mux.Handle(path, limited)
		}
	}
	mux.Handle("/metrics", inTurns(s.metricsHandler()))
	mux.HandleFunc(pathLive, s.live)
	mux.Handle(pathReady, inTurns(http.HandlerFunc(s.ready)))
	mux.Handle(pathHook, s.hook)
	mux.Handle("/", inTurns(s.statusRoutes()))
	return mux
}

// statusRoutes serves the pages and the API.
func (s *Server) statusRoutes() http.Handler {
	mux := http.NewServeMux()
	s.site().Register(mux)
	mux.HandleFunc("/api/v1/status", s.apiStatus)
	mux.HandleFunc("/api/v1/agent", s.apiAgent)
	mux.HandleFunc("/api/v1/clusters/{cluster}", s.apiCluster)
	mux.HandleFunc("/api/v1/clusters/{cluster}/machines/{machine}", s.apiMachine)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		refuse(w, r, http.StatusNotFound, "not found; the status page is at /, and docs/output.md lists all paths")
	})
	return mux
}

func isAPI(path string) bool { return strings.HasPrefix(path, "/api/") }
