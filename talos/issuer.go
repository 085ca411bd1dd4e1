package talos

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// TokenIssuer is how an API server issues and accepts service account tokens. By default, both
// lists hold only the cluster's endpoint.
type TokenIssuer struct {
	// Issuers are accepted, and the first one signs.
	Issuers, Audiences []string
}

// TokenIssuerOf returns the zero value unless the config is a control plane's.
func TokenIssuerOf(provider config.Provider) (t TokenIssuer) {
	if provider == nil || provider.Machine() == nil || !provider.Machine().Type().IsControlPlane() || provider.K8sServiceAccountConfig() == nil {
		return t
	}
	account, args := provider.K8sServiceAccountConfig(), provider.K8sAPIServerConfig().ExtraArgs()
	t = TokenIssuer{Issuers: append([]string{account.IssuerURL()}, account.AcceptedIssuers()...), Audiences: account.APIAudiences()}
	if issuers := args["service-account-issuer"]; len(issuers) > 0 {
		t.Issuers = issuers
	}
	if audiences := args["api-audiences"]; len(audiences) > 0 {
		t.Audiences = strings.Split(strings.Join(audiences, ","), ",")
	}
	return t
}

// Compatible reports whether two API servers accept each other's tokens. It is true if either is
// the zero value.
func (t TokenIssuer) Compatible(other TokenIssuer) bool {
	if len(t.Issuers) == 0 || len(other.Issuers) == 0 {
		return true
	}
	return slices.Contains(t.Issuers, other.Issuers[0]) && slices.Contains(other.Issuers, t.Issuers[0]) &&
		slices.ContainsFunc(t.Audiences, func(audience string) bool { return slices.Contains(other.Audiences, audience) })
}
