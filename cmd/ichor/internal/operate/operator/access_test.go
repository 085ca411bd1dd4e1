package operator

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestListen_LoopbackOnly(t *testing.T) {
	for _, address := range []string{"0.0.0.0:0", ":0", "[::]:0", "192.0.2.1:0", "example.com:0", "127.0.0.1"} {
		_, err := Listen(Config{Address: address})
		require.ErrorContains(t, err, "not a loopback address", address)
	}
}

func TestLogin(t *testing.T) {
	f := newFixture(t, nil)
	require.True(t, f.cookie.HttpOnly)
	require.NotContains(t, f.get("/clusters/prod/actions/reboot?target=w-1"), f.requestKey, "the cookie must not reveal the request key")
	anonymous := func(url string, code int) string {
		return f.expect(httptest.NewRequest(http.MethodGet, url, nil), code)
	}
	base := f.server.sessions.base
	require.Contains(t, anonymous(f.links[0], http.StatusUnauthorized), "Each link works once")
	anonymous(base+loginPath, http.StatusUnauthorized)
	require.NotContains(t, anonymous(base+"/clusters/prod", http.StatusUnauthorized), "w-1")
	anonymous(base+"/style.css", http.StatusOK)
	require.Len(t, f.links, 2)
	anonymous(f.links[1], http.StatusSeeOther)
	require.Contains(t, f.get("/clusters/prod"), "w-1", "the first browser stays signed in")
}

func TestWrites_NeedLoginAndOrigin(t *testing.T) {
	f := newFixture(t, nil)
	review := f.review("reboot", "w-1")
	for name, c := range map[string]struct {
		change func(*http.Request)
		code   int
	}{
		"no cookie":      {func(r *http.Request) { r.Header.Del("Cookie") }, http.StatusUnauthorized},
		"wrong cookie":   {func(r *http.Request) { r.Header.Set("Cookie", f.cookie.Name+"="+f.requestKey) }, http.StatusUnauthorized},
		"no request key": {func(r *http.Request) { r.Header.Del(keyHeader) }, http.StatusUnauthorized},
		"cookie as key":  {func(r *http.Request) { r.Header.Set(keyHeader, f.cookie.Value) }, http.StatusUnauthorized},
		"no credentials": {func(r *http.Request) { r.Header.Del("Cookie"); r.Header.Del(keyHeader) }, http.StatusUnauthorized},
		"no origin":      {func(r *http.Request) { r.Header.Del("Origin") }, http.StatusForbidden},
		"opaque origin":  {func(r *http.Request) { r.Header.Set("Origin", "null") }, http.StatusForbidden},
		"another site":   {func(r *http.Request) { r.Header.Set("Origin", "https://other.example") }, http.StatusForbidden},
		"another port":   {func(r *http.Request) { r.Header.Set("Origin", "http://127.0.0.1:1") }, http.StatusForbidden},
		"rebound host":   {func(r *http.Request) { r.Host = "other.example"; r.Header.Set("Origin", "http://other.example") }, http.StatusMisdirectedRequest},
		"lookalike host": {func(r *http.Request) { r.Host = "127.0.0.1.other.example" }, http.StatusMisdirectedRequest},
		"another method": {func(r *http.Request) { r.Method = http.MethodPut }, http.StatusMethodNotAllowed},
	} {
		for _, path := range []string{review.submitURL, "/clusters/prod/actions/reboot"} {
			r := f.request(http.MethodPost, path, "target=w-1")
			c.change(r)
			require.Equal(t, c.code, f.do(r).Code, "%s: %s", name, path)
		}
	}
	f.expect(f.request(http.MethodGet, review.submitURL, ""), http.StatusNotFound)
	f.requireNothingSigned()
	f.post(review.submitURL, "", http.StatusOK)
}

func TestReadOnly(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Key = nil })
	require.Contains(t, f.get("/clusters/prod/actions/reboot?target=w-1"), "This page is read-only")
	f.post("/clusters/prod/actions/reboot", "target=w-1", http.StatusForbidden)
}
