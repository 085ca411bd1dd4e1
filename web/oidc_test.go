package web

import (
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/browser"
	"ichor.maesh.dev/test/support/keptport"
	"ichor.maesh.dev/test/support/tier"
)

// loginBench is an agent's server with a provider, both on loopback.
type loginBench struct {
	*bench
	provider *mockoidc.MockOIDC
	url      string
}

func newLoginBench(t *testing.T) *loginBench {
	tier.Integration(t)
	provider, err := mockoidc.Run()
	require.NoError(t, err)
	t.Cleanup(func() { _ = provider.Server.Close() })
	address := keptport.Reserve(t)
	b := &loginBench{provider: provider, url: "http://" + address}
	b.bench = newBench(t, func(c *Config) {
		c.Address, c.TokenFile = address, writeFile(t, secret)
		c.OIDC = OIDC{Issuer: provider.Issuer(), ClientID: provider.ClientID, ClientSecretFile: writeFile(t, provider.ClientSecret+"\n"),
			RedirectURL: b.url + "/auth/callback", Allow: []string{"group:platform", "email:Bob@example.com"}}
	})
	b.clock.SetTime(time.Now().Add(5 * time.Minute)) // The provider uses the real time, and its tokens last ten minutes.
	b.serve()
	return b
}

// forged is a user whose ID token the provider gets wrong.
type forged struct {
	*mockoidc.MockUser
	change func(*mockoidc.IDTokenClaims)
}

func (f forged) Claims(scopes []string, claims *mockoidc.IDTokenClaims) (jwt.Claims, error) {
	f.change(claims)
	return f.MockUser.Claims(scopes, claims)
}

func alice() *mockoidc.MockUser {
	return &mockoidc.MockUser{Subject: "1", Email: "<b>alice</b>@example.com", Groups: []string{"dev", "platform"}}
}

func TestOIDC_InBrowser(t *testing.T) {
	b, page := newLoginBench(t), browser.Start(t)
	refused := func(user mockoidc.User, says, logs string) {
		t.Helper()
		b.provider.QueueUser(user)
		page.Open(b.url + "/clusters/prod")
		page.WaitText("#message", says)
		require.NotContains(t, page.Text("body"), "prod")
		require.Contains(t, b.log.String(), logs)
	}
	signIn := func(user *mockoidc.MockUser) {
		t.Helper()
		b.provider.QueueUser(user)
		page.Open(b.url + "/clusters/prod?q=a")
		page.WaitText("#user", user.Email)
		require.Equal(t, b.url+"/clusters/prod?q=a", page.Eval("location.href"))
	}

	refused(&mockoidc.MockUser{Subject: "2", Email: "eve@example.com", EmailVerified: true, Groups: []string{"Platform"}}, "Access denied", "groups=Platform")
	page.Screenshot("login-denied")
	refused(&mockoidc.MockUser{Subject: "3", Email: "bob@example.com"}, "Access denied", "user=bob@example.com emailVerified=false")
	refused(forged{alice(), func(c *mockoidc.IDTokenClaims) { c.ExpiresAt = jwt.NewNumericDate(time.Now().Add(-time.Hour)) }}, "Sign-in failed", "token is expired")
	refused(forged{alice(), func(c *mockoidc.IDTokenClaims) { c.Audience = jwt.ClaimStrings{"other"} }}, "Sign-in failed", "expected audience")
	refused(forged{alice(), func(c *mockoidc.IDTokenClaims) { c.Nonce = "other" }}, "Sign-in failed", "belongs to another login")
	page.Open(b.url + "/auth/callback?code=a&state=wrong")
	page.WaitText("#message", "This sign-in is not valid")

	signIn(alice())
	require.Equal(t, "", page.Eval("document.cookie"))
	page.Screenshot("login-signed-in")
	page.Resize(390, 800)
	page.Screenshot("login-signed-in-phone")
	page.Follow("#user button")
	page.WaitText("#message", "You are signed out")
	page.Resize(1440, 900)
	refused(&mockoidc.MockUser{Subject: "4"}, "Access denied", "user=4")

	// A session outlives the provider, and then expires.
	signIn(&mockoidc.MockUser{Subject: "3", Email: "bob@example.com", EmailVerified: true})
	require.NoError(t, b.provider.Server.Close())
	b.clock.Step(7 * time.Hour)
	page.Open(b.url + "/")
	page.WaitText("#user", "bob@example.com")
	b.clock.Step(time.Hour)
	page.WaitText("#offline", "You are no longer signed in")
	page.Open(b.url + "/")
	page.WaitText("#message", "Sign-in is unavailable")
	page.Screenshot("login-unavailable")
	require.Contains(t, page.Text("#message"), "Use a token")
	require.Equal(t, http.StatusOK, b.ask(http.MethodGet, "/metrics", func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+secret) }).Code)
	require.NotContains(t, b.log.String(), b.provider.ClientSecret)
}

// signedIn follows a login to its end, and returns the session cookie.
func (b *loginBench) signedIn(next string) (*http.Cookie, *url.URL) {
	jar, err := cookiejar.New(nil)
	require.NoError(b.t, err)
	b.provider.QueueUser(alice())
	response, err := (&http.Client{Jar: jar}).Get(b.url + "/auth/login?next=" + url.QueryEscape(next))
	require.NoError(b.t, err)
	require.NoError(b.t, response.Body.Close())
	cookies := jar.Cookies(response.Request.URL)
	require.Len(b.t, cookies, 1)
	return cookies[0], response.Request.URL
}

func TestOIDC_ClientWithoutTheGroupsScope(t *testing.T) {
	b := newLoginBench(t)
	// refuse answers an attempt as Keycloak does, and returns the scopes that it had asked for.
	refuse := func(attempt *httptest.ResponseRecorder) (string, *httptest.ResponseRecorder) {
		require.Equal(t, http.StatusFound, attempt.Code)
		asked, err := url.Parse(attempt.Header().Get("Location"))
		require.NoError(t, err)
		return asked.Query().Get("scope"), b.ask(http.MethodGet, "/auth/callback?error=invalid_scope&state="+asked.Query().Get("state"), func(r *http.Request) {
			for _, cookie := range attempt.Result().Cookies() {
				r.AddCookie(cookie)
			}
		})
	}
	scopes, second := refuse(b.ask(http.MethodGet, "/auth/login", host(strings.TrimPrefix(b.url, "http://"))))
	require.Equal(t, "openid email profile groups", scopes)
	scopes, last := refuse(second)
	require.Equal(t, "openid email profile", scopes)
	require.Equal(t, http.StatusUnauthorized, last.Code, "there is no third attempt")
}

func TestOIDC_Sessions(t *testing.T) {
	b := newLoginBench(t)
	for _, next := range []string{"//other.invalid/", "https://other.invalid/", `/\other.invalid`, "@other.invalid"} {
		_, landed := b.signedIn(next)
		require.Equal(t, b.url, "http://"+landed.Host, next)
	}
	cookie, _ := b.signedIn("/")
	reads := func(agent *bench, value string) bool {
		return agent.ask(http.MethodGet, "/api/v1/status", func(r *http.Request) { r.AddCookie(&http.Cookie{Name: cookie.Name, Value: value}) }).Code == http.StatusOK
	}
	require.True(t, reads(b.bench, cookie.Value))
	require.False(t, reads(b.bench, cookie.Value[4:]))
	standby := func(allow ...string) *bench {
		other := newBench(t, func(c *Config) { c.OIDC, c.OIDC.Allow = b.config.OIDC, allow })
		other.clock.SetTime(b.clock.Now())
		return other
	}
	require.True(t, reads(standby("group:platform"), cookie.Value))
	require.False(t, reads(standby("group:other"), cookie.Value), "the rule was removed")

	logout := b.ask(http.MethodPost, "/auth/logout", func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") })
	require.Equal(t, http.StatusForbidden, logout.Code)
	require.Equal(t, http.StatusMethodNotAllowed, b.get("/auth/logout").Code)
	require.Equal(t, http.StatusMethodNotAllowed, b.ask(http.MethodPost, "/clusters/prod/actions/reboot", func(r *http.Request) { r.AddCookie(cookie) }).Code)

	require.NoError(t, os.WriteFile(b.config.OIDC.ClientSecretFile, []byte("another-client-secret"), 0o600))
	b.clock.Step(fileAge)
	require.False(t, reads(b.bench, cookie.Value))
}

func TestOIDC_Challenges(t *testing.T) {
	b := newLoginBench(t)
	navigate := func(target string) *httptest.ResponseRecorder {
		return b.ask(http.MethodGet, target, func(r *http.Request) { r.Header.Set("Accept", "text/html") })
	}
	require.Equal(t, b.url+"/auth/login?next=%2Fclusters%2Fprod", navigate("/clusters/prod").Header().Get("Location"))
	require.Len(t, navigate("/?token").Header().Values("WWW-Authenticate"), 2)
	for _, path := range []string{"/api/v1/status", "/metrics", "/", "/auth/login/../../api/v1/status", "/style.css/../api/v1/status"} {
		response := b.get(path)
		require.Equal(t, http.StatusUnauthorized, response.Code, path)
		require.Len(t, response.Header().Values("WWW-Authenticate"), 1, "a page that refreshes itself must not ask for a password")
	}
	target, err := url.Parse(navigate("/auth/login").Header().Get("Location"))
	require.NoError(t, err)
	require.Equal(t, "S256", target.Query().Get("code_challenge_method"))
	require.Equal(t, "openid email profile groups", target.Query().Get("scope"))
}

func TestOIDC_InvalidConfig(t *testing.T) {
	base := newBench(t, nil).config
	for want, change := range map[string]func(*OIDC){
		"":                                 func(*OIDC) {},
		"must be set together":             func(o *OIDC) { o.ClientID = "" },
		"at least one --oidc-allow":        func(o *OIDC) { o.Allow = nil },
		"use group:NAME, email:ADDRESS or": func(o *OIDC) { o.Allow = []string{"platform"} },
		"--oidc-issuer must use https":     func(o *OIDC) { o.Issuer = "http://id.invalid" },
		"must be https://ichor.invalid:8443/auth/callback": func(o *OIDC) { o.RedirectURL = "https://ichor.invalid:8443" },
	} {
		config := base
		config.OIDC = OIDC{"https://id.invalid", "ichor", writeFile(t, secret), "https://ichor.invalid/auth/callback", []string{"group:a"}}
		change(&config.OIDC)
		server, err := Listen(config)
		if want != "" {
			require.ErrorContains(t, err, want)
			continue
		}
		require.NoError(t, err, "the provider is not needed to start")
		require.NoError(t, config.permit(&net.TCPAddr{IP: net.IPv4zero}))
		server.Close()
	}
}
