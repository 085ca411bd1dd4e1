// Package importer turns the machine configs of an existing cluster into a fleet.
//
// A reader, [ReadCluster] or package talhelper, produces a [Source] with each node's full config.
// [Build] declares what Ichor has fields for, and factors the remaining differences into patches.
// It then renders the fleet and compares every config with its source, so nothing is lost silently.
//
// A list, or a document that is invalid without its secret, is encrypted as a whole. Machines with the
// same secret share one encrypted patch.
package importer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// Source is a cluster to import.
type Source struct {
	Bundle   *secretbundle.Bundle
	Contract string
	Nodes    []*Node
	// Schematics holds the known schematic files by ID.
	Schematics map[string][]byte
	// Secrets are values that must not be printed or written in plain text.
	Secrets Secrets
	// Unclassified is set if the source does not tell which of its values are secret.
	Unclassified bool
	// Values are read by the expressions of layers.
	Values map[string]any
	// Notes are what the user must know about the import.
	Notes []string

	comments     []renovateComment
	userComments []userComment
}

// Node is one machine of a Source.
type Node struct {
	// Origin locates the node in messages: a file and line, or an address.
	Origin                   string
	Hostname, Endpoint, UUID string
	Config                   config.Provider
	TalosVersion             string
	// Running is set if the node was observed as a member of the cluster.
	Running      bool
	Installation render.Installation
	// InContainer is [talos.Observation.InContainer].
	InContainer bool
	// Secret lists the fields of Config whose values came from a secret.
	Secret []configdiff.Change
	// Entry is the node's position in the list nodes of its tool's file, from 1, or else 0.
	Entry int
	// Layers are the user's patches, in the order in which they were applied. Values are for their expressions.
	Layers []Applied
	Values map[string]any
}

// Scope is the set of machines that a patch applies to, and the name of its directory.
type Scope string

// The scopes.
const (
	All           Scope = "all"
	ControlPlanes Scope = "controlplane"
	Workers       Scope = "worker"
	Machines      Scope = "machines"
)

// Notef adds a note, unless it is a duplicate.
func (s *Source) Notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(s.Notes, note) {
		s.Notes = append(s.Notes, note)
	}
}

func (n *Node) role() schema.Role {
	if n.Config.Machine().Type().IsControlPlane() {
		return schema.RoleControlPlane
	}
	return schema.RoleWorker
}

func (n *Node) host() string { return schema.MachineSpec{Endpoint: n.Endpoint}.Host() }

// tree parses a config of the node, without what Ichor adds.
func (n *Node) tree(provider config.Provider) (configdiff.Tree, error) {
	bare, err := render.WithoutAdditions(provider, n.host())
	if err != nil {
		return configdiff.Tree{}, err
	}
	return configdiff.Parse(bare)
}

// differences names the fields in which another config differs from the node's.
func (n *Node) differences(other config.Provider) (string, error) {
	if same, err := render.Equivalent(n.Config, other, n.host()); same || err != nil {
		return "", err
	}
	from, err := n.tree(n.Config)
	if err != nil {
		return "", err
	}
	to, err := n.tree(other)
	fields := xslices.Map(configdiff.Diff(from, to), func(c configdiff.Change) string {
		if c.Document.Kind == "InlineDataVolumeConfig" {
			return c.Document.Kind // The names of its files can be secret.
		}
		return c.Field()
	})
	return cmp.Or(strings.Join(slices.Compact(fields), ", "), "its encoding"), err
}
