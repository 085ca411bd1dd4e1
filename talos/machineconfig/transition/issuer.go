package transition

import (
	"slices"
	"strings"

	"ichor.maesh.dev/talos/machineconfig/meaning"
)

// Issuer is the name of the transition that invalidates the service account tokens of running pods.
const Issuer = "service-account-issuer"

// Tokens is how an API server issues and accepts service account tokens. By default, both lists hold
// only the cluster's endpoint.
type Tokens struct {
	// Issuers are accepted, and the first one signs.
	Issuers, Audiences []string
}

// TokensOf returns the zero value unless the settings are a control plane's.
func TokensOf(s meaning.Settings) Tokens {
	const account, args = "KubeServiceAccountConfig.", "KubeAPIServerConfig.extraArgs."
	if s.IsWorker() {
		return Tokens{}
	}
	t := Tokens{
		Issuers:   slices.Concat(s.List(account+"issuerURL"), s.List(account+"acceptedIssuers")),
		Audiences: s.List(account + "apiAudiences"),
	}
	if issuers := s.List(args + "service-account-issuer"); len(issuers) > 0 {
		t.Issuers = issuers
	}
	if audiences := s.List(args + "api-audiences"); len(audiences) > 0 {
		t.Audiences = strings.Split(strings.Join(audiences, ","), ",")
	}
	return t
}

// compatible reports whether two API servers accept each other's tokens. It is true if either is the zero value.
func (t Tokens) compatible(other Tokens) bool {
	if len(t.Issuers) == 0 || len(other.Issuers) == 0 {
		return true
	}
	return slices.Contains(t.Issuers, other.Issuers[0]) && slices.Contains(other.Issuers, t.Issuers[0]) &&
		slices.ContainsFunc(t.Audiences, func(audience string) bool { return slices.Contains(other.Audiences, audience) })
}

func changesIssuer(before, after meaning.Settings) []string {
	if TokensOf(before).compatible(TokensOf(after)) {
		return nil
	}
	return []string{"the issuer or audience of service account tokens"}
}

const issuerConsequence = "%s changes, so the API server would reject the tokens of running pods; " +
	"both default to the cluster's endpoint, so keep their old values with a control plane patch in the same commit"

const issuerProcedure = "set service-account-issuer and api-audiences in cluster.apiServer.extraArgs, " +
	"or from contract v1.14 issuer.issuerURL in a KubeServiceAccountConfig"
