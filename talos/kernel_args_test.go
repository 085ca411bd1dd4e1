package talos

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/render"
)

func TestHasKernelArgs(t *testing.T) {
	const cmdline = "BOOT_IMAGE=/A/vmlinuz talos.platform=metal console=tty0 console=ttyS1 quiet pti=on"
	for args, want := range map[string]bool{
		"quiet,console=ttyS1": true,
		"console=ttyS":        false,
		"pti=off":             false,
		"-pti":                false,
		"-slab_nomerge":       true,
		"-pti,pti=on":         true,
		`name="a b"`:          true,
	} {
		require.Equal(t, want, render.HasKernelArgs(cmdline, strings.Split(args, ",")), args)
	}
}
