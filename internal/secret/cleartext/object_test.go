package cleartext

import (
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

func TestInObject(t *testing.T) {
	const value = "Zq7made9up4value"
	for text, want := range map[string]string{
		`spec: {resources: [{kind: Secret, stringData: {a: word}}]}`:                              "a Secret at spec.resources[0]",
		`data: {a.yaml: "kind: Pod\n---\nkind: Secret\nstringData:\n  a: word\n"}`:                "a Secret at data.a.yaml",
		`metadata: {annotations: {applied: '{"data":{"a":"d29yZA=="},"kind":"Secret"}'}}`:         "a Secret at metadata.annotations.applied",
		`spec: {url: "https://robot:` + value + `@git.test/apps.git"}`:                            "a URL with a password at spec.url",
		`data: {dsn: "db = redis://:word@db:6379"}`:                                               "a URL with a password at data.dsn",
		`env: [{name: DB_PASSWORD, value: made-up-value}]`:                                        "a credential at env[0].value",
		`args: [--verbose, --api-key=` + value + `]`:                                              "a credential at args[1]",
		`spec: {values: {oidc: {clientSecret: ` + value + `}}}`:                                   "a credential at spec.values.oidc.clientSecret",
		`spec: {valuesContent: "auth:\n  token: '` + value + `'\n"}`:                              "a credential at spec.valuesContent",
		`data: {key: "-----BEGIN PRIVATE` + ` KEY-----\n` + value + value + value + `\n"}`:        "a private key at data.key",
		`spec: {resources: [{kind: Secret, stringData: {a: "<< inputs.a >>", b: "{{ b }}"}}]}`:    "",
		`spec: {valuesFrom: [{kind: Secret, name: a}], secretRef: {name: a}, data: {a: b}}`:       "",
		`spec: {existingSecret: k8s-webhook-ca, secretKey: password, privateKey: tls.key}`:        "",
		`env: [{name: TLS_SECRET, value: cilium-ca}, {name: PASSWORD, value: "$(FROM_SECRET)"}]`:  "",
		`args: ["--token=/var/run/token", "--url=https://a:${PASSWORD}@b", "ssh://git@b:22/c"]`:   "",
		`data: {help: "Enter the password: it has 8 letters", url: "https://user:password@host"}`: "",
		`spec: {encryptedData: {password: ` + value + `}}`:                                        "",
		`schema: {openAPIV3Schema: {description: "such as https://a:` + value + `@b"}}`:           "",
	} {
		var object map[string]any
		require.NoError(t, yaml.Unmarshal([]byte(text), &object), text)
		require.Equal(t, want, InObject(object), text)
	}
}
