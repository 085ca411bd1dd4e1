package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/setting"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/web"
)

// webFlags say where an agent serves its page, and to whom.
type webFlags struct {
	config web.Config
	listen *pflag.Flag
}

func (f *webFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.config.Address, "listen", "127.0.0.1:4246", "address for the status page, API, metrics and health checks, or none")
	flags.BoolVar(&f.config.Public, "listen-public", false, "allow unauthenticated read access")
	flags.StringVar(&f.config.TokenFile, "token-file", "", "file with access tokens, one per line")
	flags.StringVar(&f.config.CertFile, "tls-cert", "", "PEM certificate for HTTPS")
	flags.StringVar(&f.config.KeyFile, "tls-key", "", "PEM private key for HTTPS")
	flags.StringVar(&f.config.ClientCAFile, "client-ca", "", "PEM CA whose client certificates grant access")
	flags.StringVar(&f.config.OIDC.Issuer, "oidc-issuer", "", "URL of an OpenID Connect provider with which users sign in to read")
	flags.StringVar(&f.config.OIDC.ClientID, "oidc-client-id", "", "client ID at the provider")
	flags.StringVar(&f.config.OIDC.ClientSecretFile, "oidc-client-secret-file", "", "file with the client secret")
	flags.StringVar(&f.config.OIDC.RedirectURL, "oidc-redirect-url", "", "the agent's URL as browsers see it, followed by /auth/callback")
	flags.StringArrayVar(&f.config.OIDC.Allow, "oidc-allow", nil, "who may sign in: group:NAME, email:ADDRESS or subject:ID (may be repeated)")
	flags.StringSliceVar(&f.config.Hosts, "host", nil, "additional host name to accept (may be repeated)")
	flags.StringVar(&f.config.HookSecretFile, "hook-secret-file", "", "file with the secret that enables the Git webhook at /hooks/git")
	for _, name := range []string{"oidc-issuer", "oidc-client-id"} { // kubeconfig has flags of these names too.
		_ = flags.SetAnnotation(name, cli.GroupNote, []string{"Web Flags:"})
	}
	f.listen = flags.Lookup("listen")
}

// page is what is served beside an agent; its zero value serves nothing.
type page struct {
	server *web.Server
	stop   func()
}

// serve begins to serve. That the usual address is taken keeps no agent from working; that one which was asked for can't be
// had does.
func (f *webFlags) serve(ctx context.Context, clock clock.WithTicker, log *slog.Logger, scrubber *scrub.Scrubber) (*page, error) {
	p := &page{stop: func() {}}
	if f.config.Address == setting.NoListener {
		return p, nil
	}
	f.config.Version, f.config.Clock, f.config.Log, f.config.Scrubber = cli.ReadVersion().Version, clock, log, scrubber
	server, err := web.Listen(f.config)
	if usual := new(net.OpError); errors.As(err, &usual) && !f.listen.Changed {
		log.Warn("cannot listen on the default address; status page and metrics are disabled; set --listen to "+
			"another address or none", "problem", err)
		return p, nil
	}
	if err != nil {
		return nil, failure.New(scrubber.Error(err), "")
	}
	log.Info("serving the status page", "url", server.URL())
	f.warn(server, log)
	// The page outlives ctx: while an agent stops, it says so.
	serving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := server.Run(serving); err != nil {
			log.Error("the status page server stopped", "problem", err)
		}
	}()
	p.server = server
	p.stop = func() {
		cancel()
		<-ended
	}
	return p, nil
}

// warn says what whoever runs this should know of an address beyond this machine.
func (f *webFlags) warn(server *web.Server, log *slog.Logger) {
	switch {
	case server.Loopback(), f.config.OIDC.Issuer != "" && f.config.TokenFile == "":
	case f.config.TokenFile == "" && f.config.ClientCAFile == "":
		log.Warn("the status page is readable without authentication (--listen-public)")
	case f.config.CertFile == "":
		log.Warn(fmt.Sprintf("the status page token is sent unencrypted to %s; set --tls-cert and --tls-key, or use "+
			"a TLS proxy",
			f.config.Address))
	}
}

func (p *page) close() {
	if p.stop != nil {
		p.stop()
	}
}

func (p *page) waiting(err error) {
	if p.server != nil {
		p.server.Waiting("waiting to start: " + err.Error())
	}
}

func (p *page) attach(agent *reconcile.Agent, store objectstore.Store, source *gitsource.Source) {
	if p.server != nil {
		p.server.Attach(agent, store, source.Stats)
	}
}
