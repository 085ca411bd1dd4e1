package sealed

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// manyLines returns more distinct lines than a value has parts.
func manyLines(format string) string {
	var text strings.Builder
	for n := range maxInnerParts + 1 {
		fmt.Fprintf(&text, format, n)
	}
	return text.String()
}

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
		{"URL's host", "https://sso.private.example/realm", "sso.private.example"},
		{"host after a login", "http://alice:swordfish@proxy.private.example:3128", "proxy.private.example"},
		{"URL's path", "https://example.com/hooks/" + secret + "/kube-system", secret},
		{"key with options", "TS_AUTHKEY=madeup-0001-aaaa?ephemeral=false", "madeup-0001-aaaa"},
		{"flag in a variable", "EXTRA_ARGS=--token=madeup-0002-bbbb", "madeup-0002-bbbb"},
		{"flag with a space", "agent --level warning --password swordfish kube-system", "swordfish"},
		{"password with separators", "agent --password=p@ss:w/rd --level=warning", "p@ss:w/rd"},
		{"URL's password with brackets", "postgres://app:Xy7(a,9Q)z@db.example/app", "Xy7(a,9Q)z"},
		{"URL's password with separators", "https://app:k9;Tr4&z:Q1@db.example/app", "k9;Tr4&z:Q1"},
		{"quoted password", `a=1 password="it's-9x" b=2`, "it's-9x"},
		{"password with a quote", "user=bob;password=Ab1'x9Q;x=1", "Ab1'x9Q"},
		{"URL in a ConfigMap", object + "kind: ConfigMap\ndata: {u: 'postgres://app:Xy7,a9Qz@db/app'}\n", "Xy7,a9Qz"},
		{"variable after many certificates", manyLines("MIIFazCCA1OgAwIBAgIRAIIQz7DSQONZ%05d\n") + "SITE=" + secret, secret},
		{"key after many URLs", manyLines("server https://n%d.corp.example:8443/v1\n") + "TS_AUTHKEY=" + secret, secret},
		{"passphrase", "wifi psk = correct horse battery", "correct horse battery"},
		{"base64", "key = YWJj/2RlZg== # backup\n", "YWJj/2RlZg=="},
		{"fields", "MONITOR ups@10.0.0.11 1 backup " + secret + " secondary\n", secret},
		{"UPS client", "MONITOR ups@10.0.0.11 1 backup Sunshine secondary\n", "Sunshine"},
		{"passphrase among fields", "login backup Blue-Harbor-Lamp kube-system\n", "Blue-Harbor-Lamp"},
		{"address with a port", "203.0.113.7:51820", "203.0.113.7"},
		{"address of a link", "203.0.113.7/24", "203.0.113.7"},
		{"address in a file", "[peer]\nEndpoint = [2001:DB8:0::7]:51820\n", "2001:db8::7"},
		{"name with a port", "vpn.private.example:51820", "vpn.private.example"},
		{"XML", "<login><user>backup</user><password>swordfish</password></login>", "swordfish"},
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
			for _, ordinary := range []string{"warning", "kube-system", "cloud-login", "backup"} {
				require.NotContains(t, values, ordinary)
			}
		})
	}
}

func TestScalars_OrdinaryValues(t *testing.T) {
	require.Empty(t, Scalars([]byte(`{oidc-client-id: kubernetes, oidc-groups-claim: groups, name: tailscale, effect: NoSchedule,
		size: 100GiB, timeout: 1h30m0s, max: 1048576, version: v1.36.2, registry: docker.io}`)))
	for _, patch := range []string{"password: swordfish", "env: {DB_PASS: swordfish}", "presharedKey: swordfish", "tokens: {token: [swordfish]}",
		"env: [{name: TOKEN, value: swordfish}]", "{a: &a swordfish, password: *a}", "content: swordfish", "swordfish",
		"PASSWORD_DB: swordfish", "passwords: [swordfish]", "SECRET_KEY_BASE: swordfish", "PASSCODE: swordfish", "token2: swordfish",
		"PGPASS: swordfish", "TOKEN_PROD: swordfish", "passwords: {alice: swordfish}"} {
		require.Equal(t, []string{"swordfish"}, Scalars([]byte(patch)), patch)
	}
	for _, value := range []string{"dXNlcjpwYXNz", "123456789012", "203.0.113.7", "private.example", "kanarienvogel"} {
		require.Equal(t, []string{value}, Scalars([]byte("site: "+value)))
	}
}

func TestScalars_HasNoNameFromInsideAValue(t *testing.T) {
	values := Scalars([]byte(`a: ["TS_AUTHKEY=key-0001?ephemeral=false", "--log2-file=a --accept-routes", "PROXY_AUTH=socks5://a.example", "URL=https://a.example", "[plugins]\nipv6_only = true\n"]`))
	for _, name := range []string{"TS_AUTHKEY", "ephemeral", "--log2-file", "--accept-routes", "plugins", "ipv6_only", "https:", "socks5"} {
		require.NotContains(t, values, name)
	}
}

func TestScalars_HasNoAddressThatIdentifiesNoHost(t *testing.T) {
	values := Scalars([]byte("a: ['127.0.0.1:8080', '0.0.0.0:53', 10.9.0.0/16]"))
	require.Equal(t, []string{"0.0.0.0:53", "10.9.0.0/16", "127.0.0.1:8080"}, values)
}

func TestScalars_HidesTheArgumentOfAFlag(t *testing.T) {
	values := Scalars([]byte("args: [--password, swordfish, --level, warning]"))
	require.Contains(t, values, "swordfish")
	require.NotContains(t, values, "warning")
}

func TestScalars_KeepsTheWordsOfAScript(t *testing.T) {
	values := Secrets("content", "# Get the token before the secret cluster starts.\ncat /var/secrets/kubernetes/config | base64 -d\nip link set enp1s0 up\nping worker-1\n")
	for _, word := range []string{"before", "cluster", "kubernetes", "base64", "enp1s0", "worker-1"} {
		require.NotContains(t, values, word)
	}
}

func FuzzSecrets(f *testing.F) {
	f.Add("a=b Bearer c\nkind: Secret\ndata: {a: Yg==}\n")
	f.Add("&a [*a, {value: 'b: c'}]")
	f.Fuzz(func(t *testing.T, value string) {
		if strings.TrimSpace(value) != "" {
			require.Contains(t, Secrets("password", value), value)
		}
	})
}
