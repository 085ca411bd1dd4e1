package web

import (
	"errors"
	"net/http"
	"strings"

	"ichor.maesh.dev/internal/network/oidcconfig"
	"ichor.maesh.dev/web/internal/login"
	"ichor.maesh.dev/web/ui"
)

// OIDC lets users sign in with an OpenID Connect provider. The zero value turns that off.
type OIDC struct {
	Issuer, ClientID, ClientSecretFile string
	// RedirectURL is the agent's URL as browsers see it, followed by /auth/callback.
	RedirectURL string
	// Allow lists who may read: group:NAME, or email:ADDRESS if the provider has verified it.
	Allow []string
}

// tokenQuery makes a browser ask for a token instead of going to the provider.
const tokenQuery = "token"

// newLogin returns nil if OIDC is off.
func (s *Server) newLogin() (*login.Login, error) {
	c, o := s.config, s.config.OIDC
	if o.Issuer+o.ClientID+o.ClientSecretFile+o.RedirectURL == "" && len(o.Allow) == 0 {
		return nil, nil
	}
	if o.Issuer == "" || o.ClientID == "" || o.ClientSecretFile == "" || o.RedirectURL == "" {
		return nil, errors.New("--oidc-issuer, --oidc-client-id, --oidc-client-secret-file and --oidc-redirect-url must be set together")
	}
	file, err := openSecrets(o.ClientSecretFile, "--oidc-client-secret-file", c.Clock, c.Scrubber)
	if err != nil {
		return nil, err
	}
	secret := func() (string, error) {
		lines, err := file.current()
		if err != nil {
			return "", err
		}
		return lines[0], nil
	}
	links := []ui.Link{{Text: "Sign in", URL: login.PathLogin}}
	if c.TokenFile != "" {
		links = append(links, ui.Link{Text: "Use a token", URL: "/?" + tokenQuery})
	}
	return login.New(login.Config{
		Issuer: o.Issuer, ClientID: o.ClientID, RedirectURL: o.RedirectURL, ClientSecret: secret, Allow: o.Allow, Now: c.Clock.Now, Log: c.Log,
		Explain: func(w http.ResponseWriter, r *http.Request, code int, title, text string) {
			s.site().Explain(w, r, code, title, text, links...)
		},
	})
}

// isLoginPath reports whether a path is needed to sign in or out.
func isLoginPath(path string) bool {
	return path == login.PathLogin || path == oidcconfig.CallbackPath || path == login.PathLogout || ui.IsAsset(path)
}

// challenge answers a request without valid credentials. With OIDC, a browser goes to the provider
// unless it asks to use a token, which also works while the provider is down.
func (a *access) challenge(w http.ResponseWriter, r *http.Request) {
	password := a.login == nil || a.tokens != nil && r.URL.Query().Has(tokenQuery)
	if !password && !isAPI(r.URL.Path) && strings.Contains(r.Header.Get("Accept"), "text/html") {
		a.login.Redirect(w, r)
		return
	}
	w.Header().Add("WWW-Authenticate", `Bearer realm="ichor"`)
	if password {
		w.Header().Add("WWW-Authenticate", `Basic realm="ichor: the token is the password", charset="UTF-8"`)
	}
	refuse(w, r, http.StatusUnauthorized, a.unauthorised())
}
