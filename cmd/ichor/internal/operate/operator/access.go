package operator

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net"
	"net/http"
	"net/url"
	"sync"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/web/ui"
)

const (
	loginPath = "/login"
	// keyHeader carries a session's request key. Another site can neither read the key nor set the
	// header.
	keyHeader = "X-Ichor-Key"
	maxBody   = 64 << 10
)

// sessions holds the login token and the browsers that have used one.
//
// A session has two secrets. Its cookie permits reading. Browsers send cookies to every port of a
// host, so writing also needs the request key, which only the login redirect contains.
type sessions struct {
	base, cookie string
	announce     func(url string)

	mu    sync.Mutex
	token string
	all   []session
}

type session struct{ id, key string }

func newSessions(address net.Addr, announce func(string)) *sessions {
	_, port, _ := net.SplitHostPort(address.String())
	return &sessions{base: "http://" + address.String(), cookie: "ichor-ui-" + port, announce: announce}
}

// start issues the first token.
func (s *sessions) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.issueToken()
}

func (s *sessions) issueToken() {
	s.token = rand.Text()
	s.announce(s.base + loginPath + "?token=" + s.token)
}

// login exchanges the token for a session, once.
func (s *sessions) login(token string) (session, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !equal(token, s.token) {
		return session{}, false
	}
	created := session{id: rand.Text(), key: rand.Text()}
	s.all = append(s.all, created)
	s.issueToken()
	return created, true
}

func (s *sessions) find(r *http.Request) (session, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, cookie := range r.CookiesNamed(s.cookie) {
		for _, known := range s.all {
			if equal(cookie.Value, known.id) {
				return known, true
			}
		}
	}
	return session{}, false
}

func equal(given, secret string) bool {
	return secret != "" && subtle.ConstantTimeCompare([]byte(given), []byte(secret)) == 1
}

var (
	errNotSignedIn = failure.New(errors.New("this browser is not signed in; nothing was signed"), "open the newest link that 'ichor ui' printed")
	errCrossOrigin = errors.New("the request comes from another origin; nothing was signed")
)

// guard checks every request before it reaches a page or a write.
func (s *Server) guard(pages, writes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ui.SetHeaders(w.Header())
		session, signedIn := s.sessions.find(r)
		read := r.Method == http.MethodGet || r.Method == http.MethodHead
		switch {
		case !isLoopback((&url.URL{Host: r.Host}).Hostname()): // DNS rebinding
			http.Error(w, "this server only responds to loopback host names", http.StatusMisdirectedRequest)
		case r.Method == http.MethodGet && r.URL.Path == loginPath:
			s.handleLogin(w, r, signedIn)
		case read && (signedIn || ui.IsAsset(r.URL.Path)):
			pages.ServeHTTP(w, r)
		case read:
			s.site.Explain(w, r, http.StatusUnauthorized, "Sign in", "Open the newest link that “ichor ui” printed in your terminal.")
		case r.Header.Get("Origin") != "http://"+r.Host:
			s.site.WriteError(w, http.StatusForbidden, errCrossOrigin)
		case !signedIn || !equal(r.Header.Get(keyHeader), session.key):
			s.site.WriteError(w, http.StatusUnauthorized, errNotSignedIn)
		default:
			r.Body = http.MaxBytesReader(w, r.Body, maxBody)
			if err := r.ParseForm(); err != nil {
				s.site.WriteError(w, http.StatusBadRequest, err)
				return
			}
			writes.ServeHTTP(w, r)
		}
	})
}

func (s *Server) handleLogin(w http.ResponseWriter, r *http.Request, signedIn bool) {
	session, ok := s.sessions.login(r.URL.Query().Get("token"))
	switch {
	case ok:
		http.SetCookie(w, &http.Cookie{Name: s.sessions.cookie, Value: session.id, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode})
		http.Redirect(w, r, "/#key="+session.key, http.StatusSeeOther)
	case signedIn:
		http.Redirect(w, r, "/", http.StatusSeeOther)
	default:
		s.site.Explain(w, r, http.StatusUnauthorized, "This link is no longer valid", "Each link works once. Open the newest one that “ichor ui” printed in your terminal.")
	}
}
