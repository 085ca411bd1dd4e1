package manual

import (
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

// limitConstants has the constants, as FILE:NAME, that enforce each row of "Other input" in dev/sizes.md.
var limitConstants = map[string][]string{
	"The agent's token, URL and web secret files; an `.ichorignore`; a prompt's answer; a UI form": {
		"web/secretfile.go:largestSecrets", "schema/limits.go:maxIgnoreSize", "cmd/ichor/internal/command/cli/prompt.go:maxPromptAnswer",
		"cmd/ichor/internal/operate/operator/access.go:maxBody"},
	"A schematic": {"schema/schematic/schematic.go:MaxSize"},
	"An age identity, Git credential, SSH key or signature; Ichor's config; an OIDC reply": {
		"internal/secret/sealed/identities.go:maxIdentity", "gitsource/credentials.go:maxCredential", "cmd/ichor/internal/command/cli/files.go:MaxOperation",
		"cmd/ichor/internal/checkout/userconfig/userconfig.go:maxSize", "web/internal/login/provider.go:maxReply"},
	"A schematic from the Image Factory": {"cmd/ichor/internal/author/factory/factory.go:maxReply"},
	"A file to seal; a keyring or list of signers; the factory's extension list; an S3 listing": {
		"cmd/ichor/internal/author/rekey/rekey.go:MaxFileSize", "internal/git/signedcommit/keyring.go:maxKeyring", "operation/signers.go:maxSignersSize",
		"cmd/ichor/internal/author/factory/extensions.go:maxList", "statefile/internal/s3http/answers.go:maxAnswer"},
	"A decrypted input of `ichor import`; a Talos API message": {"internal/yaml/yamllimit/yamllimit.go:MaxSize", "talos/connection/dial.go:maxReply"},
	"A CA, TLS key, list of recipients, encrypted import, CI event or state object": {
		"internal/file/boundedfile/boundedfile.go:MaxSize", "cmd/ichor/internal/command/setupcmd/import.go:maxImportFile", "cmd/ichor/internal/checkout/change/ci.go:limit",
		"statefile/objectstore/store.go:MaxObject"},
	"A webhook's request":                                   {"web/hook.go:largestHook"},
	"A forge's reply; the agent's status":                   {"cmd/ichor/internal/agent/forge/client.go:maxResponse", "cmd/ichor/internal/operate/foreground/look.go:maxAnswer"},
	"A Kubernetes API reply; the output of `git` or `sops`": {"kube/transport.go:maxReply", "internal/limit/boundedexec/boundedexec.go:MaxOutput"},
}

func TestLimits_MatchTheCode(t *testing.T) {
	_, table, found := strings.Cut(pages(t, "dev/sizes.md")["dev/sizes.md"], "\n## Other input\n")
	require.True(t, found)
	rows := regexp.MustCompile(`(?m)^\| (.+) \| (\d.*) \|$`).FindAllStringSubmatch(table, -1)
	require.Len(t, rows, len(limitConstants))
	for _, row := range rows {
		input, stated := row[1], row[2]
		require.NotEmpty(t, limitConstants[input], input)
		for _, place := range limitConstants[input] {
			require.Equal(t, stated, sizeAt(t, place), "%s: %s", input, place)
		}
	}
}

func TestLimits_DocumentsMatchTheSchema(t *testing.T) {
	page := pages(t, "dev/sizes.md")["dev/sizes.md"]
	for what, limits := range map[string][]string{
		"A YAML file": {mebibytes(schema.MaxFileSize), withCommas(schema.MaxDocuments) + " documents",
			withCommas(schema.MaxMarks) + " marks", withCommas(schema.MaxFileValues) + " values"},
		"All YAML files":            {mebibytes(schema.MaxTotalSize), withCommas(schema.MaxTotalMarks) + " marks", withCommas(schema.MaxTotalValues) + " values"},
		"A document":                {mebibytes(schema.MaxExpandedSize), withCommas(schema.MaxDepth) + " levels", withCommas(schema.MaxValues) + " values"},
		"A TalosOperation":          {fmt.Sprintf("%d KiB", schema.MaxOperationSize>>10)},
		"A file that `file:` names": {mebibytes(schema.MaxRefSize)},
	} {
		require.Contains(t, page, "| "+what+" | "+strings.Join(limits, ", "))
	}
}

func mebibytes(n int) string { return fmt.Sprintf("%d MiB", n>>20) }

// withCommas formats a number as the manual does: 300,000.
func withCommas(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), n%1000)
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
