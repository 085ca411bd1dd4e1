// Package topf imports a cluster that topf manages.
//
// The configs come from the nodes or from `topf render`, so no provider or other program of the
// repository is run. topf's files supply the structure: patch names, comments, templates and data.
package topf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v4"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/internal/helper/failure"
)

// Talos 1.14 splits the config into more documents.
const legacyContract, splitContract = "v1.13", "v1.14"

// Options locate topf's files and the configs. Files.Public may also name settings, such as nodes.ip.
type Options struct {
	importer.Files
	File string
	// Name is the cluster's name in Ichor, if the user has chosen one.
	Name string
	// Rendered is the output of `topf render`. If it is "", the configs come from ReadNodes.
	Rendered string
	// ReadNodes reads the nodes at some addresses, or discovers them if there are none.
	ReadNodes func(addresses []string) (*importer.Source, error)
}

type reader struct {
	Options
	settings
	document *yaml.Node
	comments []byte
	// secret and unknown are sets of settings. hidden are the secret values.
	secret, unknown map[string]bool
	hidden          []string

	source   *importer.Source
	defaults *importer.Defaults
	nodes    []*node
	// files are by scope and real path, and order lists them.
	files map[string]*patchFile
	order []*patchFile
	// keys are the names in spec.values, by setting.
	keys  map[string]string
	taken map[string]bool
}

// node is a machine with its entry in topf.yaml.
type node struct {
	*importer.Node
	settings nodeSettings
	runtime  runtimeData
	// listed is set if topf.yaml has the entry.
	listed bool
}

// Read returns the cluster with topf's patch files as layers.
func Read(ctx context.Context, options Options) (*importer.Source, error) {
	r := &reader{Options: options, files: map[string]*patchFile{}, keys: map[string]string{}, taken: map[string]bool{}}
	if err := r.readSettings(); err != nil {
		return nil, err
	}
	read := r.readRunning
	if r.Rendered != "" {
		read = r.readRendered
	}
	if err := read(ctx); err != nil {
		return nil, err
	}
	if len(r.nodes) == 0 {
		return nil, fmt.Errorf("%s:1: nodes is empty; list the nodes", r.File)
	}
	r.chooseContract()
	var err error
	r.defaults, err = r.source.Defaults()
	if err != nil {
		return nil, err
	}
	r.source.Schematics, r.source.Values = map[string][]byte{}, map[string]any{}
	r.source.Secrets.Hide(r.hidden...)
	r.source.TrackComments(r.File, r.comments)
	if err := r.readPatches(ctx); err != nil {
		return nil, errors.New(r.source.Secrets.Redact(err.Error()))
	}
	return r.source, r.markSecrets(ctx)
}

// chooseContract replaces the estimated contract, which patches that delete defaults can mislead.
// topf uses the version of Talos, but a topf that predates v1.14 keeps the older format.
func (r *reader) chooseContract() {
	if semver.Compare(r.source.Contract, splitContract) < 0 {
		r.source.Contract = semver.MajorMinor(r.nodes[0].TalosVersion)
		if semver.Compare(r.source.Contract, splitContract) >= 0 {
			r.source.Contract = legacyContract
		}
	}
}

func (r *reader) readRendered(ctx context.Context) error {
	// The directory is usually ignored by Git, but topf's own files say which values are secret.
	files := r.Files
	files.Private = nil
	source, configs, err := importer.LoadConfigs(ctx, files, r.Rendered)
	if err != nil {
		return err
	}
	r.source = source
	listed := r.byHost()
	for _, c := range configs {
		entry, known := listed[c.Name]
		if delete(listed, c.Name); !known && r.NodesProvider == "" {
			source.Notef("%s: skipped, because %s lists no host %s", c.Path, r.File, c.Name)
			continue
		}
		if static := importer.StaticAddresses(c.Provider); len(static) > 0 && entry.IP == "" && (!known || r.unknown["nodes.ip"]) {
			entry.IP = static[0]
		}
		entry.Host = c.Name
		n := &importer.Node{Origin: c.Path, Hostname: c.Name, Endpoint: entry.Endpoint(), Config: c.Provider}
		version := cmp.Or(entry.TalosVersion, r.TalosVersion)
		if valsReference.MatchString(version) {
			version = ""
		}
		if err := n.SetVersion(version, "talosVersion in "+r.File); err != nil {
			return err
		}
		source.Nodes = append(source.Nodes, n)
		r.add(n, entry, known)
	}
	for _, entry := range r.Nodes {
		if _, missing := listed[entry.Host]; missing {
			return failure.New(fmt.Errorf("%s has no config for %s", r.Rendered, entry.Host),
				fmt.Sprintf("run 'topf --topfconfig %s render --output %s'", r.File, r.Rendered))
		}
	}
	return nil
}

func (r *reader) byHost() map[string]nodeSettings {
	listed := map[string]nodeSettings{}
	for _, entry := range r.Nodes {
		listed[entry.Host] = entry
	}
	return listed
}

func (r *reader) readRunning(context.Context) (err error) {
	var addresses []string
	listed := r.byHost()
	for _, entry := range r.Nodes {
		short, _, _ := strings.Cut(entry.Host, ".")
		addresses, listed[entry.Endpoint()] = append(addresses, entry.Endpoint()), entry
		if _, taken := listed[short]; !taken {
			listed[short] = entry
		}
	}
	if r.NodesProvider != "" || r.unknown["nodes.ip"] {
		addresses = nil
	}
	if r.source, err = r.ReadNodes(addresses); err != nil {
		return err
	}
	for _, n := range r.source.Nodes {
		entry, known := listed[n.Endpoint]
		if !known {
			entry, known = listed[n.Hostname]
		}
		if !known {
			entry = nodeSettings{Host: filepath.Base(n.Hostname), IP: n.Endpoint}
		}
		n.Hostname = entry.Host
		r.add(n, entry, known)
	}
	return nil
}

func (r *reader) add(n *importer.Node, entry nodeSettings, known bool) {
	if entry.Role = "worker"; n.Config.Machine().Type().IsControlPlane() {
		entry.Role = "control-plane"
	}
	if !known {
		r.source.Notef("%s does not list every node, and Ichor runs no nodesProvider, so templates get no data for the others", r.File)
	}
	n.Values = map[string]any{}
	added := &node{Node: n, settings: entry, listed: known}
	added.runtime = runtimeDataOf(added)
	r.nodes = append(r.nodes, added)
}

// defaultDisk is what topf sets for Talos 1.14 before it applies the patch files.
const defaultDisk = `{apiVersion: v1alpha1, kind: UnattendedInstallConfig, provisioning: {wipe: false, diskSelector: {match: 'disk.dev_path == "/dev/sda"'}}}`

// markSecrets marks the fields that no plain file explains. Any of them may come from a secret.
func (r *reader) markSecrets(ctx context.Context) error {
	for _, n := range r.nodes {
		known := importer.Known{ClusterName: r.public("clusterName", r.ClusterName), Endpoint: r.public("clusterEndpoint", r.ClusterEndpoint),
			Factory: cmp.Or(r.public("nodes.factory", n.settings.Factory), r.public("factory", r.Factory))}
		if n.listed {
			known.Hostname = n.settings.Host
		}
		if n.Config.UnattendedInstallConfig() != nil {
			known.Patches = [][]byte{[]byte(defaultDisk)}
		}
		for _, applied := range n.Layers {
			if !applied.Secret {
				known.Patches = append(known.Patches, applied.Text)
			}
		}
		if err := cmp.Or(ctx.Err(), r.defaults.MarkUnexplained(n.Node, known)); err != nil {
			return err
		}
	}
	return nil
}

// public returns the value of a setting, or "" if it is secret or unknown.
func (r *reader) public(setting, value string) string {
	if r.secret[setting] || r.unknown[setting] {
		return ""
	}
	return value
}

// resolve returns a path that is relative to topf.yaml.
func (r *reader) resolve(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(r.File), name)
}
