package compat

import (
	"go/ast"
	"go/constant"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// namesFile has the names of the newest release, less the breaks that the changelog lists.
const namesFile = "testdata/names.txt"

// TestNames checks routes, metrics and environment variables.
func TestNames(t *testing.T) {
	current := declaredNames(newSource(t))
	if *record {
		require.NoError(t, os.WriteFile(namesFile, []byte(strings.Join(current, "\n")+"\n"), 0o644))
	}
	text, err := os.ReadFile(namesFile)
	require.NoError(t, err)
	released := strings.Split(strings.TrimSpace(string(text)), "\n")
	// An extractor that has found nothing must not pass.
	require.Subset(t, released, []string{
		"route /metrics", "metric prefix ichor_", "metric machine_ready{cluster,machine}", "variable SSH_AUTH_SOCK",
	})
	reportMissing(t, released, current)
}

func reportMissing(t *testing.T, released, current []string) {
	t.Helper()
	for _, name := range released {
		if !slices.Contains(current, name) {
			t.Errorf("removed or changed: %s", name)
		}
	}
}

// variableName also finds variables that are read through a table or a helper.
var variableName = regexp.MustCompile(`^[A-Z]+(_[A-Z0-9]+)+$`)

// declaredNames extracts names from the source of ichor and the packages that it imports.
func declaredNames(s *source) (names []string) {
	s.load("cmd/ichor")
	for expr := range s.info.Types {
		if call, ok := expr.(*ast.CallExpr); ok && len(call.Args) > 0 {
			names = append(names, s.declaredBy(call))
		} else if text := s.constant(expr); variableName.MatchString(text) {
			names = append(names, "variable "+text)
		}
	}
	slices.Sort(names)
	return slices.Compact(slices.DeleteFunc(names, func(name string) bool { return name == "" }))
}

func (s *source) declaredBy(call *ast.CallExpr) string {
	function, first := types.ExprString(call.Fun), s.constant(call.Args[0])
	function = function[strings.LastIndex(function, ".")+1:]
	if sum, ok := call.Args[0].(*ast.BinaryExpr); ok && function == "NewDesc" {
		return "metric prefix " + s.constant(sum.X)
	}
	switch {
	case first == "":
	case function == "Handle" || function == "HandleFunc":
		return "route " + first
	case strings.EqualFold(function, "Getenv") || function == "LookupEnv":
		return "variable " + first
	case strings.HasSuffix(s.info.TypeOf(call).String(), "/prometheus.Desc"):
		var labels []string
		for _, arg := range call.Args[2:] { // After the name and the help text.
			labels = append(labels, s.constant(arg))
		}
		slices.Sort(labels)
		return "metric " + first + "{" + strings.Join(labels, ",") + "}"
	}
	return ""
}

// constant returns the value of a constant string expression, or "".
func (s *source) constant(expr ast.Expr) string {
	if value := s.info.Types[expr].Value; value != nil && value.Kind() == constant.String {
		return constant.StringVal(value)
	}
	return ""
}
