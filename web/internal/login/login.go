// Package login signs users in with OpenID Connect, using the code flow with PKCE.
//
// It stores nothing: an attempt and a session are encrypted cookies.
package login

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"ichor.maesh.dev/internal/network/oidcconfig"
	"ichor.maesh.dev/internal/text/printable"
)

// The paths that [Login.Register] serves.
const (
	PathLogin  = "/auth/login"
	PathLogout = "/auth/logout"
)

const (
	sessionCookie = "ichor-session"
	sessionLife   = 8 * time.Hour
	// attemptCookie is followed by the state, so that several tabs can sign in at once.
	attemptCookie = "ichor-login-"
	attemptLife   = 10 * time.Minute
	maxNext       = 500
)

// Config describes the client and who may sign in.
type Config struct {
	Issuer, ClientID, RedirectURL string
	// ClientSecret returns the current secret.
	ClientSecret func() (string, error)
	// Allow holds rules such as group:platform and email:alice@example.com.
	Allow []string
	Now   func() time.Time
	Log   *slog.Logger
	// Explain responds with a page that has a message and a link to sign in.
	Explain func(w http.ResponseWriter, r *http.Request, code int, title, text string)
}

// Login serves the flow. It is safe for concurrent use.
type Login struct {
	Config
	// origin is the scheme and host of RedirectURL, where the cookies live.
	origin url.URL

	mu           sync.Mutex
	provider     *oidc.Provider
	discoveryErr error
	discoveredAt time.Time
}

// attempt ties the provider's answer to the browser that asked.
type attempt struct {
	Nonce, Verifier, Next string
	// AsksGroups is set if the scope groups was requested.
	AsksGroups bool
}

// session names the rule that admitted the user, so that removing the rule ends it.
type session struct{ User, Rule string }

// New validates a configuration. It does not contact the provider.
func New(config Config) (*Login, error) {
	if err := oidcconfig.CheckIssuer(config.Issuer); err != nil {
		return nil, err
	}
	origin, err := oidcconfig.ParseRedirect(config.RedirectURL)
	if err != nil {
		return nil, err
	}
	return &Login{Config: config, origin: origin}, checkRules(config.Allow)
}

// Host returns the host name that browsers use for the agent.
func (l *Login) Host() string { return l.origin.Hostname() }

// User returns the name of the user who is signed in, or "".
func (l *Login) User(r *http.Request) string {
	if s, ok := readCookie[session](l, r, sessionCookie); ok && slices.Contains(l.Allow, s.Rule) {
		return s.User
	}
	return ""
}

// Redirect sends a browser to sign in, and afterwards back to the page that it asked for.
func (l *Login) Redirect(w http.ResponseWriter, r *http.Request) {
	http.Redirect(w, r, l.origin.String()+PathLogin+"?next="+url.QueryEscape(r.URL.RequestURI()), http.StatusFound)
}

// Register adds the paths of the flow to a mux.
func (l *Login) Register(mux *http.ServeMux) {
	mux.HandleFunc(PathLogin, l.start)
	mux.HandleFunc(oidcconfig.CallbackPath, l.finish)
	mux.Handle(PathLogout, http.NewCrossOriginProtection().Handler(http.HandlerFunc(l.logout)))
}

func (l *Login) start(w http.ResponseWriter, r *http.Request) {
	l.sendToProvider(w, r, r.URL.Query().Get("next"), true)
}

// sendToProvider begins an attempt that ends at the path next.
func (l *Login) sendToProvider(w http.ResponseWriter, r *http.Request, next string, mayAskGroups bool) {
	ctx, cancel := providerContext(r)
	defer cancel()
	state, a := rand.Text(), attempt{Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Next: next}
	if !strings.HasPrefix(a.Next, "/") || len(a.Next) > maxNext {
		a.Next = "/"
	}
	_, config, err := l.discover(ctx)
	if err == nil {
		if !mayAskGroups {
			config.Scopes = slices.DeleteFunc(config.Scopes, func(scope string) bool { return scope == groupsScope })
		}
		a.AsksGroups = slices.Contains(config.Scopes, groupsScope)
		err = setCookie(l, w, attemptCookie+state, a, attemptLife)
	}
	if err != nil {
		l.fail(w, r, http.StatusServiceUnavailable, "Sign-in is unavailable", "The agent cannot reach the identity provider. Its log has the cause.", err)
		return
	}
	http.Redirect(w, r, config.AuthCodeURL(state, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)), http.StatusFound)
}

func (l *Login) finish(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	a, ok := readCookie[attempt](l, r, attemptCookie+query.Get("state"))
	if !ok {
		l.Explain(w, r, http.StatusBadRequest, "This sign-in is not valid", "It has expired, was already used, or was started in another browser.")
		return
	}
	l.deleteCookie(w, attemptCookie+query.Get("state"))
	// Keycloak lists the scopes of all its clients, and rejects those that this one lacks. A mapper can still supply the groups.
	if query.Get("error") == "invalid_scope" && a.AsksGroups {
		l.sendToProvider(w, r, a.Next, false)
		return
	}
	ctx, cancel := providerContext(r)
	defer cancel()
	var c claims
	err := fmt.Errorf("the provider answered %.80q", query.Get("error"))
	if !query.Has("error") {
		c, err = l.identify(ctx, query.Get("code"), a)
	}
	s := session{User: printable.Truncate(printable.Text(cmp.Or(c.Email, c.Username, c.Subject)), 100), Rule: matchingRule(l.Allow, c)}
	switch {
	case err != nil:
	case s.User == "":
		err = errors.New("the ID token names no user")
	case s.Rule == "":
		l.Log.Warn("login denied", "user", s.User, "emailVerified", c.emailVerified(), "groups", printable.Truncate(strings.Join(c.Groups, ","), 300),
			"subject", printable.Truncate(c.Subject, 255))
		l.Explain(w, r, http.StatusForbidden, "Access denied", s.User+" is in no allowed group and has no allowed, verified address. Ask the agent's operator for access.")
		return
	default:
		err = setCookie(l, w, sessionCookie, s, sessionLife)
	}
	if err != nil {
		l.fail(w, r, http.StatusUnauthorized, "Sign-in failed", "The identity provider did not confirm who you are. The agent's log has the cause.", err)
		return
	}
	l.Log.Info("login", "user", s.User, "rule", s.Rule)
	http.Redirect(w, r, l.origin.String()+a.Next, http.StatusFound) // The origin keeps the target on this host.
}

// logout shows a page instead of redirecting, because the provider would sign the user in again.
func (l *Login) logout(w http.ResponseWriter, r *http.Request) {
	l.deleteCookie(w, sessionCookie)
	l.Explain(w, r, http.StatusOK, "You are signed out", "You may still be signed in at your identity provider.")
}

func (l *Login) fail(w http.ResponseWriter, r *http.Request, code int, title, text string, err error) {
	l.Log.Warn("login failed", "problem", printable.Truncate(err.Error(), 300))
	l.Explain(w, r, code, title, text)
}
