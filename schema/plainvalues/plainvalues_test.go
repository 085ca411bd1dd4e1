package plainvalues_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/plainvalues"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
)

const machine = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata: {name: worker-01}
spec:
  clusterRef: {name: prod}
  role: worker
  endpoint: 192.0.2.21:50001
  uuid: 00000000-0000-4000-8000-000000000021
  patches: [{inline: {machine: {nodeLabels: {example.com/rack: rack-seven}}}}]
`

// scrubberOf returns the scrubber of a fleet with a plain and an encrypted patch, and other encrypted files.
func scrubberOf(t *testing.T, contract, plain string, encrypted ...string) *scrub.Scrubber {
	key := fleettest.NewKey()
	cluster := fleettest.Cluster("prod", "0123456789abcdef", "192.0.2.10", 1) + "  patches: {all: [{file: plain.yaml}, {file: site.age}]}\n"
	cluster = strings.Replace(cluster, "contract: v1.13", "contract: "+contract, 1)
	fleet, problems := schema.Load(fstest.MapFS{
		"cluster.yaml": {Data: []byte(cluster)}, "worker.yaml": {Data: []byte(machine)},
		"plain.yaml": {Data: []byte(plain)}, "site.age": {Data: []byte(key.Encrypt(encrypted[0]))},
	}, []string{"."})
	require.Empty(t, problems)
	for _, text := range encrypted {
		key.Identities.Remember([]byte(text))
	}
	scrubber := scrub.New()
	plainvalues.Publish(scrubber, fleet)
	key.Identities.HideIn(scrubber)
	return scrubber
}

func TestPublish_HidesByOrigin(t *testing.T) {
	public := []string{
		"192.0.2.10", "192.0.2.21", "worker-01", "rack-seven", "example.com/rack", // fields
		"time.example.com", "mirror.example.com", "2001:db8::53", // the plain patch
		"kube-system", "cluster.local", "10.244.0.0/16", "os:admin", // defaults
	}
	private := []string{"192.0.2.1", "private.example", "10.9.0.0/16"}
	const plain = "machine: {time: {servers: [time.example.com, '2001:DB8:0::53']}, env: {MIRROR: 'https://mirror.example.com/v2'}}"
	for _, contract := range []string{"v1.11", "v1.12", "v1.13", "v1.14"} {
		scrubber := scrubberOf(t, contract, plain, "a: ['"+strings.Join(append(private, public...), "', '")+"']")
		for _, value := range public {
			require.Equal(t, value, scrubber.String(value), contract)
		}
		for _, value := range private {
			require.Equal(t, scrub.Hidden, scrubber.String(value), contract)
		}
	}
}

func TestPublish_ACredentialInAPlainFileStaysHidden(t *testing.T) {
	const secret = "Zq7made9up"
	for _, plain := range []string{
		"password: " + secret, "env: [TS_AUTHKEY=" + secret + "]", "url: https://me:" + secret + "@example.com",
		"args: [--token, " + secret + "]", "env: [{name: TOKEN, value: " + secret + "}]", "# " + secret,
	} {
		scrubber := scrubberOf(t, "v1.14", plain, "a: "+secret)
		require.NotContains(t, scrubber.String(plain), secret)
	}
}

func TestPublish_NoKeyOfABundleBecomesPublic(t *testing.T) {
	bundle, err := secretbundle.Generate("v1.14")
	require.NoError(t, err)
	text, err := bundle.Marshal()
	require.NoError(t, err)
	keys := xslices.Filter(sealed.Scalars(text), func(value string) bool { return slices.Contains(bundle.Scalars(), value) })
	require.Greater(t, len(keys), 5)
	scrubber := scrubberOf(t, "v1.14", "a: ["+strings.Join(keys, ", ")+"]", "{}", string(text))
	for _, key := range keys {
		require.Equal(t, scrub.Hidden, scrubber.String(key))
	}
}

// A new command needs its words in commandWords.
func TestPublish_NoCommandIsDamaged(t *testing.T) {
	words := wordsOfCommands(t)
	require.Contains(t, words, "system-disk")
	var encrypted []string
	for _, word := range words {
		name := "password"
		if strings.HasPrefix(word, "-") {
			name = "args"
		}
		encrypted = append(encrypted, name+": ["+strconv.Quote(word)+"]")
	}
	scrubber := scrubberOf(t, "v1.14", "{}", encrypted...)
	for _, word := range words {
		require.Equal(t, word, scrubber.String(word))
	}
}

// wordsOfCommands returns the fixed words that the source passes to remedy.Run, apart from placeholders.
func wordsOfCommands(t *testing.T) (words []string) {
	root := os.DirFS("../..")
	visit := func(node ast.Node) bool {
		call, isCall := node.(*ast.CallExpr)
		if !isCall || len(call.Args) == 0 {
			return true
		}
		function, isSelector := call.Fun.(*ast.SelectorExpr)
		template, isLiteral := call.Args[0].(*ast.BasicLit)
		if !isSelector || !isLiteral || function.Sel.Name != "Run" {
			return true
		}
		if from, isName := function.X.(*ast.Ident); isName && from.Name == "remedy" {
			for word := range strings.FieldsSeq(strings.Trim(template.Value, "\"`")) {
				if word == strings.ToLower(word) && !strings.Contains(word, "%") {
					words = append(words, word)
				}
			}
		}
		return true
	}
	for _, top := range []string{"backup", "cmd", "internal", "kube", "problem", "reconcile", "recovery", "statefile", "talos", "validate", "web"} {
		require.NoError(t, fs.WalkDir(root, top, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(root, name)
			if err != nil || !strings.Contains(string(text), "remedy.Run(") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, text, 0)
			if err == nil {
				ast.Inspect(file, visit)
			}
			return err
		}))
	}
	return words
}
