package main

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
)

// Each example is clean as it stands, warnings included, and a plan can be made of it.
func TestEachExampleValidatesAndPlans(t *testing.T) {
	for _, example := range []string{"single-node", "highly-available", "two-clusters", "cilium-flux"} {
		dir := checkoutOf(t, filepath.Join("..", "..", "examples", example))
		for _, command := range [][]string{{"validate", "--strict"}, {"plan"}} {
			var out, errs bytes.Buffer
			a := &cli.App{Terminal: &cli.Terminal{In: strings.NewReader(""), Out: &out, Err: &errs}, Clock: clock.RealClock{}, Getenv: func(string) string { return "" }}
			code := root.Execute(t.Context(), a, append(command, "--base", "main", dir))
			require.Zero(t, code, "%s of %s: %s%s", command[0], example, out.String(), errs.String())
		}
	}
}
