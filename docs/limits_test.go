package docs_test

import (
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// limitConstants has the constants, as FILE:NAME, that enforce each row of limits.md.
var limitConstants = map[string][]string{
	"The agent's files with a forge token, a notification or heartbeat URL, or web secrets": {"web/secretfile.go:largestSecrets"},

	"An answer to a prompt": {"cmd/ichor/state.go:maxPromptAnswer"},
	"An `.ichorignore`":     {"schema/limits.go:maxIgnoreSize"},
	"A schematic":           {"internal/machineconfig/schematic/schematic.go:MaxSize"},
	"An age identity, a Git credential, an SSH key, or the file of an operation or its signature": {
		"internal/sealed/identities.go:maxIdentity", "gitsource/credentials.go:maxCredential", "cmd/ichor/op.go:maxOperation"},
	"Ichor's own config file":                                      {"cmd/ichor/internal/userconfig/userconfig.go:maxSize"},
	"The input of `ichor secrets seal` and `ichor secrets import`": {"cmd/ichor/internal/rekey/rekey.go:MaxFileSize"},
	"A keyring, or a list of signers":                              {"internal/signedcommit/keyring.go:maxKeyring", "operation/signers.go:maxSignersSize"},
	"An input of `ichor import`, once it is decrypted":             {"internal/yaml/yamllimit/yamllimit.go:MaxSize"},
	"A CA, TLS key, list of recipients, encrypted input of `ichor import` or CI event": {
		"internal/file/boundedfile/boundedfile.go:MaxSize", "cmd/ichor/import.go:maxImportFile", "cmd/ichor/internal/change/ci.go:limit"},
	"The output of `git` or `sops`": {"internal/boundedexec/boundedexec.go:MaxOutput"},

	"A form sent to `ichor ui`":                 {"cmd/ichor/internal/operator/access.go:maxBody"},
	"A reply of an OIDC provider":               {"web/internal/login/provider.go:maxReply"},
	"A schematic from the Image Factory":        {"cmd/ichor/internal/factory/factory.go:maxReply"},
	"The Image Factory's list of extensions":    {"cmd/ichor/internal/factory/extensions.go:maxList"},
	"A listing or error from S3":                {"statefile/answers.go:maxAnswer"},
	"A message of the Talos API":                {"talos/dial.go:maxReply"},
	"An object of the state":                    {"statefile/store.go:MaxObject"},
	"A webhook's request":                       {"web/hook.go:largestHook"},
	"A reply of a forge, or the agent's status": {"cmd/ichor/internal/forge/client.go:maxResponse", "cmd/ichor/internal/foreground/look.go:maxAnswer"},
	"A reply of the Kubernetes API":             {"kube/transport.go:maxReply"},
}

func TestLimits_MatchTheCode(t *testing.T) {
	rows := regexp.MustCompile(`(?m)^\| (.+) \| (\d.*) \|$`).FindAllStringSubmatch(pages(t, "limits.md")["limits.md"], -1)
	require.Len(t, rows, len(limitConstants))
	for _, row := range rows {
		input, stated := row[1], row[2]
		require.NotEmpty(t, limitConstants[input], input)
		for _, place := range limitConstants[input] {
			require.Equal(t, stated, sizeAt(t, place), "%s: %s", input, place)
		}
	}
}

// sizeAt evaluates a constant in the source, because most are not exported.
func sizeAt(t *testing.T, place string) string {
	t.Helper()
	file, name, _ := strings.Cut(place, ":")
	source, err := os.ReadFile("../" + file)
	require.NoError(t, err)
	declaration := regexp.MustCompile(`\b` + name + ` += ([\d <]+)`).FindSubmatch(source)
	require.NotNil(t, declaration, place)
	value, err := types.Eval(token.NewFileSet(), nil, token.NoPos, string(declaration[1]))
	require.NoError(t, err, place)
	size, _ := constant.Int64Val(value.Value)
	if size < 1<<20 {
		return fmt.Sprintf("%g KiB", float64(size)/(1<<10))
	}
	return fmt.Sprintf("%g MiB", float64(size)/(1<<20))
}
