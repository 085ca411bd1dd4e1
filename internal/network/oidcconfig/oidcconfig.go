// Package oidcconfig checks the agent's OpenID Connect settings, for the web server and for the
// commands that save them.
package oidcconfig

import (
	"fmt"
	"net/netip"
	"net/url"
	"strings"
)

// CallbackPath receives the provider's answer.
const CallbackPath = "/auth/callback"

// CheckIssuer checks the URL of a provider.
func CheckIssuer(text string) error {
	_, err := secureURL("--oidc-issuer", text)
	return err
}

// ParseRedirect returns the scheme and host of a redirect URL.
func ParseRedirect(text string) (url.URL, error) {
	redirect, err := secureURL("--oidc-redirect-url", text)
	if err != nil {
		return url.URL{}, err
	}
	origin := url.URL{Scheme: redirect.Scheme, Host: redirect.Host}
	if redirect.Path != CallbackPath {
		return url.URL{}, fmt.Errorf("--oidc-redirect-url must be %s%s", &origin, CallbackPath)
	}
	return origin, nil
}

// CheckRule checks a rule that admits users.
func CheckRule(rule string) error {
	kind, value, _ := strings.Cut(rule, ":")
	if value == "" || kind != "group" && kind != "subject" && (kind != "email" || !strings.Contains(value, "@")) {
		return fmt.Errorf("invalid --oidc-allow %q; use group:NAME, email:ADDRESS or subject:ID", rule)
	}
	return nil
}

func secureURL(flag, text string) (*url.URL, error) {
	parsed, err := url.Parse(text)
	if err != nil || parsed.Host == "" || parsed.User != nil {
		return nil, fmt.Errorf("%s must be a URL without a user, such as https://example.com/path", flag)
	}
	address, _ := netip.ParseAddr(parsed.Hostname()) // A name is no loopback address.
	if parsed.Scheme != "https" && (parsed.Scheme != "http" || !address.IsLoopback() && parsed.Hostname() != "localhost") {
		return nil, fmt.Errorf("%s must use https, except on loopback", flag)
	}
	return parsed, nil
}
