package validate_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/validate"
)

func TestRenderConfigs_CredentialsInHeadersAndFiles(t *testing.T) {
	const secret = "Zq7made9up4value"
	for want, patch := range map[string]string{
		`the header "Authorization"`: "machine: {kubelet: {extraConfig: {staticPodURLHeader: {Authorization: [Bearer " + secret + "]}}}}",
		`the header "PRIVATE-TOKEN"`: "cluster: {extraManifestHeaders: {PRIVATE-TOKEN: " + secret + "}}",
		"a file": "{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, " +
			"configFiles: [{mountPath: /etc/a.conf, content: \"user = a\\npassword = " + secret + "\\n\"}]}",
	} {
		findings := renderWithPatch(t, map[string]string{"c/patch.yaml": patch}).Findings
		require.Len(t, findings, 1, want)
		require.Equal(t, validate.RuleSecret, findings[0].Rule)
		require.Contains(t, findings[0].Message, want+" holds a secret")
		require.NotContains(t, findings[0].Message, secret)
		require.True(t, findings[0].Tolerated(), "a fleet that runs with it keeps its backups and restores")
	}
}
