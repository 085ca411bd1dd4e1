package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
)

// remedyPart matches a quoted command, or else a flag outside of quotes.
var remedyPart = regexp.MustCompile(`(?:^|[ (])(?:'([^']+)'|--([a-z-]+))`)

// checkRemedy parses each ichor command of a remedy. A flag on its own must be one of the agent.
func checkRemedy(remedy string) error {
	for _, part := range remedyPart.FindAllStringSubmatch(remedy, -1) {
		words := strings.Fields(part[1])
		if part[2] != "" {
			words = []string{"ichor", "agent"}
		} else if words[0] != "ichor" {
			continue
		}
		command, rest, err := root.Command(&cli.App{Terminal: &cli.Terminal{}, Clock: clock.RealClock{}}).Find(words[1:])
		if err != nil {
			return err
		}
		if err := command.ParseFlags(rest); err != nil {
			return err
		}
		if command.HasSubCommands() || part[2] != "" && command.Flags().Lookup(part[2]) == nil {
			return fmt.Errorf("%s does not accept %q", command.CommandPath(), part[0])
		}
		if err := command.ValidateArgs(command.Flags().Args()); err != nil {
			return err
		}
	}
	return nil
}

func TestRemedies_NameRealCommands(t *testing.T) {
	commands := 0
	for kind := reason.Status; kind <= reason.Refusal; kind++ {
		for _, row := range kind.All() {
			commands += strings.Count(row.RemedyFor("", ""), "'ichor ")
			require.NoError(t, checkRemedy(row.RemedyFor("prod", "w-1")), row.Name)
		}
	}
	require.Greater(t, commands, 20)
	for _, wrong := range []string{"run 'ichor repair'", "run 'ichor node'", "run 'ichor node reboot'", "run 'ichor check --fix'", "start it with --fix"} {
		require.Error(t, checkRemedy(wrong), wrong)
	}
}

// inspectProduct visits the source of the product, without its tests and tools.
func inspectProduct(t *testing.T, visit func(file string, node ast.Node)) {
	require.NoError(t, fs.WalkDir(os.DirFS("../.."), ".", func(name string, entry fs.DirEntry, err error) error {
		if slices.Contains([]string{".git", "bin", "test"}, name) && entry.IsDir() {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join("../..", name), nil, parser.SkipObjectResolution)
		if err == nil {
			for node := range ast.Preorder(file) {
				visit(name, node)
			}
		}
		return err
	}))
}

func literalOf(node ast.Node) (text string) {
	if literal, is := node.(*ast.BasicLit); is {
		text, _ = strconv.Unquote(literal.Value)
	}
	return text
}

// flagsOf gives the commands to which a remedy may add a flag.
var flagsOf = map[string][]string{
	"--skip-drain":      {"ichor node reboot 1", "ichor node upgrade 1", "ichor node shutdown 1", "ichor etcd rejoin 1"},
	"--allow-downgrade": {"ichor node upgrade 1"},
	"--disk":            {"ichor node reclaim 1"},
	"--without":         {"ichor restore --live", "ichor restore --recover-cluster"},
	"--file":            {"ichor restore --recover-cluster"},
	"--wipe":            {"ichor restore --recover-cluster"},
	"--accept-older":    {"ichor restore --live", "ichor restore --recover-cluster"},
	"--accept-unlisted": {"ichor restore --live"},
	"--accept-no-copy":  {"ichor restore --live"},
	"--from-survivor":   {"ichor restore --recover-cluster"},
	"--backup":          {"ichor restore --live", "ichor restore --recover-cluster"},
	"--follow":          {"ichor backup now"},
	"--skip-gates":      {"ichor node reboot 1", "ichor node upgrade 1", "ichor node shutdown 1", "ichor etcd rejoin 1"},
}

// Only a constant can be the template of a command, so the source has every command of every remedy.
func TestRemedies_EveryCommandParses(t *testing.T) {
	commands := map[string]string{}
	fill := strings.NewReplacer("ichor node %s %s", "ichor node reboot 1", "ichor etcd %s %s", "ichor etcd rejoin 1", "rotate %s", "rotate talos", "%s", "1")
	inspectProduct(t, func(file string, node ast.Node) {
		call, is := node.(*ast.CallExpr)
		if !is || len(call.Args) == 0 {
			return
		}
		template, function := literalOf(call.Args[0]), types.ExprString(call.Fun)
		switch {
		case strings.HasSuffix(function, ".Flag") && strings.HasPrefix(template, "--"):
			bases := flagsOf[strings.Fields(template)[0]]
			require.NotEmpty(t, bases, "%s: add %s to flagsOf", file, template)
			for _, base := range bases {
				commands[base+" "+fill.Replace(template)] = file
			}
		case slices.Contains([]string{"remedy.Run", "Run", "run"}, function) && strings.Contains(template, " "):
			commands[fill.Replace(template)] = file
		default:
			return
		}
		values := xslices.Filter(strings.Fields(template), func(word string) bool { return strings.Contains(word, "%") })
		require.Equal(t, strings.Repeat("%s", len(call.Args)-1), strings.Join(values, ""), "%s: %s", file, template)
	})
	require.Greater(t, len(commands), 70)
	for command, file := range commands {
		r := remedy.Remedy{Steps: []remedy.Step{{Kind: remedy.KindCommand, Command: strings.Fields(command)}}}.Bind(remedy.Operation, "op")
		for _, runner := range []remedy.Runner{remedy.Agent, remedy.NoAgent} {
			renderer := remedy.Renderer{Cluster: "prod", Machine: "w-1", Backup: "hourly", Commits: []string{"abc"}, Runner: runner}
			text := remedy.Sentence(renderer.Complete([]remedy.Remedy{r}))
			assert.NoError(t, checkRemedy(text), "%s: %s", file, text)
			assert.NotRegexp(t, "CLUSTER|MACHINE|BACKUP|OPERATION|COMMIT", text, file)
		}
	}
}

func TestRemedies_NoCauseQuotesACommand(t *testing.T) {
	quotes := regexp.MustCompile(`'(ichor|talosctl|kubectl|git) `)
	makesText := regexp.MustCompile(`(^|\.)(New|Newf|Verdictf|Resultf|stopf|waitf|stop|wait|block|conflict|Do|Edit|As|When)$`)
	converted := regexp.MustCompile(`^(kube|recovery|reconcile/(decide|engine|forecast|gate|healthgate|internal|report|revisions))/`)
	texts := 0
	inspectProduct(t, func(file string, node ast.Node) {
		call, is := node.(*ast.CallExpr)
		if !is || !converted.MatchString(file) || !makesText.MatchString(types.ExprString(call.Fun)) {
			return
		}
		texts++
		for part := range ast.Preorder(call) {
			assert.NotRegexp(t, quotes, literalOf(part), "%s: use remedy.Run", file)
		}
	})
	require.Greater(t, texts, 500)
}
