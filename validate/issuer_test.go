package validate_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

func TestRenderChange_ServiceAccountIssuer(t *testing.T) {
	const (
		from, to = "https://10.0.0.10:6443", "https://api.example.com:6443"
		legacy   = "cluster: {apiServer: {certSANs: [10.0.0.10], extraArgs: {service-account-issuer: OLD, api-audiences: OLD}}}"
		account  = "apiVersion: v1alpha1\nkind: KubeServiceAccountConfig\n"
		both     = account + "accepted: {issuers: [%], audiences: [OLD, NEW]}\n"
		none     = "machine: {}"
	)
	for name, test := range map[string]struct {
		contract, before, after string
		found                   bool
	}{
		"v1.11":         {"v1.11", none, none, true},
		"v1.14":         {"v1.14", none, none, true},
		"v1.11 kept":    {"v1.11", none, legacy, false},
		"v1.12 kept":    {"v1.12", none, legacy, false},
		"v1.13 kept":    {"v1.13", none, legacy, false},
		"v1.14 kept":    {"v1.14", none, account + "issuer: {issuerURL: OLD}\n---\napiVersion: v1alpha1\nkind: KubeAPIServerConfig\ncertExtraSANs: [10.0.0.10]", false},
		"audience lost": {"v1.13", none, "cluster: {apiServer: {extraArgs: {service-account-issuer: OLD}}}", true},
		"one commit":    {"v1.14", none, strings.Replace(both, "%", "OLD", 1), true},
		"two commits":   {"v1.14", strings.Replace(both, "%", "NEW", 1), strings.Replace(both, "%", "OLD", 1), false},
		"encrypted":     {"v1.13", none, fleettest.NewKey().Encrypt(none), true},
	} {
		t.Run(name, func(t *testing.T) {
			fleet := func(endpoint, patch string) input {
				return input{
					patch:        strings.NewReplacer("OLD", "'"+from+"'", "NEW", "'"+to+"'").Replace(patch),
					controlPlane: "  approved: true\n  approvalDecision: {at: 2026-11-29T10:00:00Z, by: alice@example.com}\n",
					cluster:      []string{"    all:", "    controlPlane:", from, endpoint, "v1.13.6", "v1.14.1\n  contract: " + test.contract},
				}
			}
			got, err := validate.RenderChange(fleet(from, test.before).load(t), fleet(to, test.after).load(t), nil, nil)
			require.NoError(t, err)
			var findings []string
			for _, f := range got.Findings {
				if f.Rule != "talos-warning" {
					findings = append(findings, f.String())
				}
			}
			if !test.found {
				require.Empty(t, findings)
				return
			}
			require.Len(t, findings, 1)
			severity := "error"
			if name == "encrypted" {
				severity = "warning"
			}
			require.Regexp(t, "^cluster.yaml:6:.*"+severity+": service-account-issuer: .*tokens.*allow-change: service-account-issuer.*"+from, findings[0])
		})
	}
}
