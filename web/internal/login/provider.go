package login

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const (
	// providerTimeout bounds all calls to the provider for one request.
	providerTimeout = 10 * time.Second
	// discoveryAge is how long a discovery, or its failure, is reused. It keeps anonymous requests
	// from flooding the provider.
	discoveryAge = 10 * time.Second
	maxReply     = 1 << 20
	groupsScope  = "groups"
)

// boundedTransport limits the size of the provider's replies.
type boundedTransport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t boundedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(r)
	if err == nil {
		response.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(response.Body, maxReply), response.Body}
	}
	return response, err
}

// providerContext outlives its request, so that one user's cancelled request fails no other login.
func providerContext(r *http.Request) (context.Context, context.CancelFunc) {
	client := &http.Client{Timeout: providerTimeout, Transport: boundedTransport{http.DefaultTransport}}
	return context.WithTimeout(oidc.ClientContext(context.WithoutCancel(r.Context()), client), providerTimeout)
}

// discover is first called by a login, because the provider may run in a cluster that the agent
// has yet to repair.
func (l *Login) discover(ctx context.Context) (*oidc.Provider, *oauth2.Config, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.discoveredAt.IsZero() || l.Now().Sub(l.discoveredAt).Abs() >= discoveryAge {
		l.provider, l.discoveryErr = oidc.NewProvider(ctx, l.Issuer)
		l.discoveredAt = l.Now()
	}
	if l.discoveryErr != nil {
		return nil, nil, l.discoveryErr
	}
	secret, err := l.ClientSecret()
	return l.provider, &oauth2.Config{
		ClientID: l.ClientID, ClientSecret: secret, Endpoint: l.provider.Endpoint(), RedirectURL: l.RedirectURL, Scopes: l.scopes(),
	}, err
}

// scopes asks for groups only if the provider lists that scope, because others reject it.
func (l *Login) scopes() []string {
	var metadata struct {
		Scopes []string `json:"scopes_supported"`
	}
	scopes := []string{oidc.ScopeOpenID, "email", "profile"}
	usesGroups := slices.ContainsFunc(l.Allow, func(rule string) bool { return strings.HasPrefix(rule, "group:") })
	if usesGroups && l.provider.Claims(&metadata) == nil && slices.Contains(metadata.Scopes, groupsScope) {
		scopes = append(scopes, groupsScope)
	}
	return scopes
}

// identify exchanges a code and returns the verified claims.
func (l *Login) identify(ctx context.Context, code string, attempt attempt) (c claims, err error) {
	provider, config, err := l.discover(ctx)
	if err != nil {
		return c, err
	}
	token, err := config.Exchange(ctx, code, oauth2.VerifierOption(attempt.Verifier))
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // Its body can quote the request.
		return c, fmt.Errorf("the provider refused the code with status %d (%.40q); check the client ID and secret", refused.Response.StatusCode, refused.ErrorCode)
	}
	if err != nil {
		return c, err
	}
	raw, _ := token.Extra("id_token").(string) // Verify rejects an empty one.
	id, err := provider.Verifier(&oidc.Config{ClientID: l.ClientID, Now: l.Now}).Verify(ctx, raw)
	if err != nil {
		return c, err
	}
	if id.Nonce != attempt.Nonce {
		return c, errors.New("the ID token belongs to another login")
	}
	if err := id.Claims(&c); err != nil || matchingRule(l.Allow, c) != "" {
		return c, err
	}
	// Some providers put groups and addresses only in the user info.
	var more claims
	if info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(token)); err == nil && info.Claims(&more) == nil &&
		more.Subject == c.Subject && matchingRule(l.Allow, more) != "" {
		return more, nil
	}
	return c, nil
}
