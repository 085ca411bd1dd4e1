package acceptance

import (
	"fmt"
	"strings"
	"testing"

	machineconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
)

// setting reports whether a config has a change.
type setting func(machineconfig.Provider) bool

// mentions finds a change by its text, which is the same in every contract.
func mentions(text string) setting {
	return func(p machineconfig.Provider) bool {
		encoded, err := p.EncodeString(encoder.WithComments(encoder.CommentsDisabled))
		return err == nil && strings.Contains(encoded, text)
	}
}

// sysctl returns a patch that Talos applies live.
func sysctl(name string, value int) (string, setting) {
	return fmt.Sprintf("{machine: {sysctls: {%s: '%d'}}}", name, value), mentions(name)
}

// variable returns a patch that needs a reboot.
func variable(name string) (string, setting) {
	return "{machine: {env: {" + name + ": set}}}", mentions(name)
}

// patchMachine appends one-line documents to the machine's patches, which stay last in its file.
func (c *cluster) patchMachine(t *testing.T, m *machine, documents ...string) {
	if !strings.Contains(c.read(t, m.file()), "\n  patches:\n") {
		c.appendTo(t, m.file(), "  patches:\n")
	}
	for _, document := range documents {
		c.appendTo(t, m.file(), "  - inline: "+document+"\n")
	}
}

// addToSpec puts fields first in the cluster's spec, because steps append to its patches.
func (c *cluster) addToSpec(t *testing.T, fields string) {
	const file = clusterDir + "cluster.yaml"
	c.write(t, file, strings.Replace(c.read(t, file), "\nspec:\n", "\nspec:\n"+fields, 1))
}

func (c *cluster) removeFromSpec(t *testing.T, fields string) {
	const file = clusterDir + "cluster.yaml"
	c.write(t, file, strings.Replace(c.read(t, file), fields, "", 1))
}
