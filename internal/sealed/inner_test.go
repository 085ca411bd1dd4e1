package sealed

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScalars_FindsSecretsInsideAValue(t *testing.T) {
	const secret = "Zq7made9up4value"
	const object = "apiVersion: v1\nmetadata: {name: cloud-login, namespace: kube-system}\n"
	for _, c := range []struct{ name, value, found string }{
		{"variable", "SITE=" + secret, secret},
		{"variable with spaces", "GREETING=two words 9", "two words 9"},
		{"word under a secret's name", "DB_PASSWORD=swordfish", "swordfish"},
		{"query", "https://example.com/a?ref=main&sig=" + secret + "&level=warning", secret},
		{"URL", "http://alice:swordfish@proxy.example.com:3128", "swordfish"},
		{"header", "Bearer " + secret, secret},
		{"file", "[login]\nlevel = warning\npassword = \"" + secret + "\"\naddress = 10.0.0.11\n", secret},
		{"YAML", "level: warning\nlogin: {community: " + secret + "}\n", secret},
		{"JSON", `{"auths":{"login":"` + secret + `"}}`, secret},
		{"Secret", object + "kind: Secret\nstringData: {username: backup, password: swordfish}\n", "swordfish"},
		{"encoded Secret", object + "kind: Secret\ndata: {username: backup, password: " + base64.StdEncoding.EncodeToString([]byte("swordfish")) + "}\n", "swordfish"},
		{"file in a Secret", object + "kind: Secret\nstringData: {cloud.conf: \"login=" + secret + "\\n\"}\n", secret},
		{"pod", object + "kind: Pod\nspec: {existingSecret: cloud-login, env: [{name: API_PASSWORD, value: swordfish}], args: [--namespace=kube-system]}\n", "swordfish"},
		{"ConfigMap", object + "kind: ConfigMap\ndata: {site: " + secret + "}\n", secret},
	} {
		t.Run(c.name, func(t *testing.T) {
			patch, err := json.Marshal(map[string]string{"value": c.value})
			require.NoError(t, err)
			values := Scalars(patch)
			require.Contains(t, values, c.found)
			for _, ordinary := range []string{"warning", "10.0.0.11", "kube-system", "cloud-login", "backup"} {
				require.NotContains(t, values, ordinary)
			}
		})
	}
}

func FuzzParts(f *testing.F) {
	f.Add("a=b Bearer c\nkind: Secret\ndata: {a: Yg==}\n")
	f.Add("&a [*a, {value: 'b: c'}]")
	f.Fuzz(func(t *testing.T, value string) {
		if strings.ContainsAny(value, "=: \t") {
			Parts(value)
			return
		}
		require.Empty(t, Parts(value), "a single word has no parts")
	})
}
