package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReport(t *testing.T) {
	var out strings.Builder
	require.NoError(t, report(&out, strings.NewReader(`
{"Action":"output","Package":"ichor.maesh.dev/b","Test":"TestChart","Output":"    b_test.go:1: missing program: helm\n"}
{"Action":"output","Package":"ichor.maesh.dev/a","Test":"TestChart/sub","Output":"    a_test.go:1: missing program: helm\n"}
{"Action":"output","Package":"ichor.maesh.dev/a","Test":"TestLong","Output":"    a_test.go:2: run make soak\n"}
{"Action":"output","Package":"ichor.maesh.dev/a","Test":"TestRan","Output":"    a_test.go:3: missing program: sops\n"}
{"Action":"skip","Package":"ichor.maesh.dev/b","Test":"TestChart"}
{"Action":"skip","Package":"ichor.maesh.dev/a","Test":"TestChart/sub"}
{"Action":"skip","Package":"ichor.maesh.dev/a","Test":"TestLong"}
{"Action":"pass","Package":"ichor.maesh.dev/a","Test":"TestRan"}
`)))
	require.Equal(t, "SKIPPED because helm is not installed (micromamba install -c conda-forge kubernetes-helm):\n"+
		"    a TestChart/sub\n    b TestChart\n", out.String())
}
