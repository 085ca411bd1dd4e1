package cleartext

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHeaderCredential(t *testing.T) {
	const secret = "Zq7made9up4value"
	for _, c := range []struct{ keys, value, want string }{
		{"headers.Authorization", "Bearer " + secret, secret},
		{"config.staticPodURLHeader.authorization", "Basic " + secret, secret},
		{"cluster.extraManifestHeaders.PRIVATE-TOKEN", secret, secret},
		{"headers.X-Api-Key", secret, secret},
		{"headers.Cookie", "session=" + secret, "session=" + secret},
		{"headers.Accept", "application/yaml", ""},
		{"headers.Authorization", "Bearer ${TOKEN}", ""},
		{"labels.authorization", "required", ""},
		{"labels.token", secret, ""},
	} {
		require.Equal(t, c.want, HeaderCredential(strings.Split(c.keys, "."), c.value), c.keys)
	}
}

func TestFileCredentials(t *testing.T) {
	for content, want := range map[string]string{
		"user = a\npassword = Zq7made9up4value\n":                      "Zq7made9up4value",
		"#auth.password = password_in\n ; password = Zq7made9up4value": "",
		"ask_password = disabled\nuse_token = 10000000\n":              "",
	} {
		require.Equal(t, want, FileCredentials([]string{"machine", "files", "content"}, content), content)
	}
}
