package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/configparse"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// ConfigsOptions locate rendered machine configs.
type ConfigsOptions struct {
	Files
	Dir string
	// Addresses are the machines' addresses by file name. A file with several is shared by them.
	Addresses map[string][]string
	// TalosVersion is used for the configs whose installer has no version.
	TalosVersion string
}

// Config is a rendered machine config.
type Config struct {
	File
	// Path is the file, and Name its base name without extensions.
	Path, Name string
	Provider   config.Provider
}

var configExtension = regexp.MustCompile(`(\.sops)?\.(ya?ml|json)$`)

// LoadConfigs reads the machine configs in a directory. It returns a source without nodes, with the
// secrets of the first control plane.
func LoadConfigs(ctx context.Context, files Files, dir string) (*Source, []Config, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	source := &Source{Unclassified: true}
	var configs []Config
	var redirect error
	rank := len(formats)
	recognize := func(name string, text []byte) {
		// The earlier formats say more about a directory: a tool's own file beats its secrets.
		if format := Recognize(text); format != nil && format.Command != "configs" && slices.Index(formats, format) < rank {
			redirect, rank = format.Redirect(name), slices.Index(formats, format)
		}
	}
	for _, entry := range entries {
		c := Config{Path: filepath.Join(dir, entry.Name()), Name: configExtension.ReplaceAllString(entry.Name(), "")}
		switch {
		case entry.Name() == ".git":
			continue
		case strings.HasPrefix(c.Name, "."):
			source.Notef("%s: skipped, because it is hidden", c.Path)
			continue
		case entry.IsDir():
			source.skipDirectory(c.Path, "only the files directly in "+dir+" are read; move any machine config there")
			continue
		case c.Name == entry.Name():
			source.Notef("%s: skipped, because its name does not end in .yaml, .yml or .json", c.Path)
			if text, err := files.ReadFile(c.Path); err == nil {
				recognize(c.Path, text)
			}
			continue
		}
		if c.File, err = files.Open(c.Path); err != nil || ctx.Err() != nil {
			return nil, nil, cmp.Or(ctx.Err(), err)
		}
		if c.Provider, err = parseConfig(c); err != nil {
			return nil, nil, err
		}
		if c.Provider == nil {
			recognize(c.Path, c.Text)
			source.Notef("%s: skipped, because it is not a full machine config", c.Path)
			continue
		}
		configs = append(configs, c)
	}
	if len(configs) == 0 {
		return nil, nil, cmp.Or(redirect, failure.New(fmt.Errorf("%s contains no full machine config", dir),
			"render the config of each node into it, or run '"+fromNodes+"'"))
	}
	return source, configs, source.takeBundle(configs)
}

// skipDirectory names up to 50 files of a directory that the import does not read.
func (s *Source) skipDirectory(dir, why string) {
	var names []string
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			names = append(names, name)
		}
		return nil
	})
	if len(names) > 0 {
		s.Notef("%s: skipped %s, because %s", dir, plural.List(names, 50), why)
	}
}

// parseConfig returns nil for a file that is not a full machine config, such as a patch.
func parseConfig(c Config) (config.Provider, error) {
	documents, err := yamllimit.Parse(c.Text)
	if exceeded, ok := errors.AsType[*yamllimit.Error](err); ok {
		return nil, fmt.Errorf("%s:%d: %s", c.Path, max(exceeded.Line, 1), exceeded.Message)
	}
	if err != nil {
		if format := Recognize(c.Text); format != nil && format.Command == "configs" {
			return nil, fmt.Errorf("%s:%d: the config is not valid YAML", c.Path, configparse.Explain(err).Line)
		}
	}
	full := false
	for _, document := range documents {
		if len(document.Content) > 0 && yamlnode.Text(document.Content[0], "version") != "" {
			i := entry(document.Content[0], "machine")
			full = full || i >= 0 && yamlnode.Text(document.Content[0].Content[i+1], "token") != ""
		}
	}
	if !full {
		return nil, nil
	}
	provider, err := configparse.Parse(c.Text)
	if failed, ok := errors.AsType[*configparse.Error](err); ok {
		located := fmt.Errorf("%s:%d: %w", c.Path, failed.Line, failed)
		if failed.Cause != configparse.BadField {
			return nil, located
		}
		return nil, failure.New(located, "'talosctl validate --mode metal --config "+c.Path+"' shows any mistake")
	}
	if cluster := provider.K8sClusterConfig(); provider.RawV1Alpha1().ClusterConfig == nil || cluster == nil || provider.K8sKubeletConfig() == nil {
		return nil, fmt.Errorf("%s: the config has no Kubernetes cluster; move it out of the directory", c.Path)
	}
	return provider, nil
}

func (s *Source) takeBundle(configs []Config) error {
	i := slices.IndexFunc(configs, func(c Config) bool { return c.Provider.Machine().Type().IsControlPlane() })
	if i < 0 {
		return fmt.Errorf("%s has only workers' configs, which lack the cluster's keys; add a control plane's", filepath.Dir(configs[0].Path))
	}
	text, err := configs[i].Provider.Bytes()
	if err == nil {
		s.Bundle, err = render.ImportBundle(text)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", configs[i].Path, err)
	}
	s.Contract = render.ContractOf(text)
	for _, c := range configs {
		if c.Provider.Machine().Security().Token() != configs[i].Provider.Machine().Security().Token() {
			return fmt.Errorf("%s and %s have different secrets; import each cluster from a directory of its own", configs[i].Path, c.Path)
		}
	}
	return nil
}

// ReadConfigs reads a cluster from its rendered configs. It contacts no node.
func ReadConfigs(ctx context.Context, options ConfigsOptions) (*Source, error) {
	source, configs, err := LoadConfigs(ctx, options.Files, options.Dir)
	if err != nil {
		return nil, err
	}
	defaults, err := source.Defaults()
	if err != nil {
		return nil, err
	}
	unused := maps.Clone(options.Addresses)
	for _, c := range configs {
		name := filepath.Base(c.Path)
		addresses := options.Addresses[name]
		if delete(unused, name); addresses == nil {
			if addresses, err = source.findAddresses(c); err != nil {
				return nil, err
			}
		}
		for _, address := range addresses {
			node := &Node{Origin: c.Path, Hostname: cmp.Or(render.StaticHostname(c.Provider), c.Name), Endpoint: address, Config: c.Provider}
			if err := node.SetVersion(options.TalosVersion, "--talos-version"); err != nil {
				return nil, err
			}
			if c.Private != "" {
				if err := defaults.MarkUnexplained(node, Known{}); err != nil {
					return nil, err
				}
				source.Notef("%s, so the settings in %s are written only to encrypted files; if only keys are secret there, add --public %[2]s",
					strings.Replace(c.Private, "the file", "the configs", 1), options.Dir)
			}
			source.Nodes = append(source.Nodes, node)
		}
	}
	for name := range unused {
		return nil, fmt.Errorf("--address names %s, which is not a machine config in %s", name, options.Dir)
	}
	return source, nil
}

// SetVersion sets the Talos version that a setting gives, or else that of the installer.
func (n *Node) SetVersion(given, setting string) error {
	if given != "" {
		given = "v" + strings.TrimPrefix(given, "v")
	}
	n.TalosVersion = cmp.Or(given, imagename.ReleaseOf(render.ImagesOf(n.Config).Installer))
	switch {
	case n.TalosVersion == "":
		return fmt.Errorf("%s: the config's installer does not name a Talos version; set %s", n.Origin, setting)
	case semver.Canonical(n.TalosVersion) != n.TalosVersion:
		return fmt.Errorf("%s must be a version such as v1.13.9", setting)
	}
	return nil
}
