package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

// Options configure Build.
type Options struct {
	// Name is the cluster's name in Ichor. It defaults to its name in Talos.
	Name string
	// Now is the time at which running machines are approved.
	Now time.Time
	// Observe writes the cluster in observe mode.
	Observe bool
}

// Fleet is the directory of an imported cluster.
type Fleet struct {
	Name               string
	Machines, Approved int
	Notes              []string
	// HasContainers is set if Ichor cannot take control of the cluster.
	HasContainers bool

	// files are plain text, including those named *.age.
	files map[string][]byte
}

// Files returns the files by their path in the cluster's directory, with secrets encrypted.
func (f *Fleet) Files(recipients []sealed.Recipient) (map[string][]byte, error) {
	keys := xslices.Map(recipients, func(recipient sealed.Recipient) string { return recipient.Text })
	files := map[string][]byte{"recipients.txt": scaffold.Recipients(keys)}
	for name, data := range f.files {
		if strings.HasSuffix(name, ".age") {
			var err error
			if data, err = sealed.Seal(recipients, data); err != nil {
				return nil, err
			}
		}
		files[name] = data
	}
	return files, nil
}

type builder struct {
	Source
	cluster  schema.TalosCluster
	machines []*machine
	roles    map[schema.Role]int
	files    map[string][]byte
	// encrypted are the paths of the encrypted patches.
	encrypted map[namedText]string
	// header is a comment for the top of cluster.yaml.
	header string
}

type machine struct {
	Node
	object schema.TalosMachine
	// header is a comment for the top of its file.
	header string
	// target is the config to reproduce, and base is what Ichor renders without patches.
	target configdiff.Tree
	base   config.Provider
	// changes lead from base to target, or from the result of the user's patches once those are kept.
	changes []change
	// redacted are the fields that Talos considers secret.
	redacted []configdiff.Change
	// pinned are the components whose images a patch must set.
	pinned []render.Component
	// carried are the fields of the images that Ichor sets, although patches write their section or document.
	carried []string
	// labels and taints are those that the machine may not set itself.
	labels map[string]string
	taints []string
}

type change struct {
	configdiff.Change
	key    string
	secret bool
	// own keeps the change in a patch of its machine.
	own bool
	// secretPath is set if the field's name may come from an encrypted patch, so that even its removal is secret.
	secretPath bool
	// shared is set if other machines have the same change.
	shared bool
}

// Build returns a fleet that is valid, renders the source's configs, and follows new versions unless a note says otherwise.
func Build(ctx context.Context, source *Source, options Options) (*Fleet, error) {
	source.Secrets.Add(source.Bundle.Scalars()...)
	fleet, err := build(ctx, source, options, true)
	if err != nil && source.hasLayers() {
		source.Notef("generated patches replace your patch files, because the fleet did not work with them: %v", err)
		fleet, err = build(ctx, source, options, false)
	}
	if err != nil {
		return nil, errors.New(source.Secrets.Redact(err.Error()))
	}
	fleet.reportComments(source.comments)
	for i, note := range fleet.Notes {
		fleet.Notes[i] = source.Secrets.Redact(note)
	}
	return fleet, nil
}

func build(ctx context.Context, source *Source, options Options, keepFiles bool) (*Fleet, error) {
	b := &builder{Source: *source, roles: map[schema.Role]int{}, files: map[string][]byte{}, encrypted: map[namedText]string{}}
	b.Notes = slices.Clone(b.Notes)
	if err := b.declare(options); err != nil {
		return nil, err
	}
	fleet := &Fleet{Name: b.cluster.Metadata.Name, Machines: len(b.machines), files: b.files}
	for _, m := range b.machines {
		if err := errors.Join(ctx.Err(), b.compare(m)); err != nil {
			return nil, fmt.Errorf("%s: %w", m.Origin, err)
		}
		if m.Running {
			fleet.Approved++
		}
		if m.InContainer {
			fleet.HasContainers = true
		}
	}
	if keepFiles && source.hasLayers() {
		if err := b.keepLayers(ctx); err != nil {
			return nil, err
		}
	}
	if err := b.factor(); err != nil {
		return nil, err
	}
	b.rescueComments()
	if err := b.encode(); err != nil {
		return nil, err
	}
	err := b.verify(ctx, fleet)
	fleet.Notes = b.Notes
	return fleet, err
}

// diff returns the changes that patches must make. It removes the carried images from both trees.
func (m *machine) diff(from, to configdiff.Tree) []configdiff.Change {
	for _, field := range m.carried {
		from.Delete(field)
		to.Delete(field)
	}
	return configdiff.Diff(from, to)
}

// compare finds what the machine's patches must change.
func (b *builder) compare(m *machine) error {
	rendered, err := b.renderUnfinished(m, render.Options{Platform: "cloud"})
	if err != nil {
		return err
	}
	m.base = rendered.Config
	if m.InContainer {
		if err := m.ignoreInstall(); err != nil {
			return err
		}
	}
	base, err := m.tree(m.base)
	if err == nil {
		err = b.convertKeys(m, base)
	}
	if err == nil {
		err = b.convertEtcd(m, base)
	}
	if err != nil {
		return err
	}
	redacted, err := m.tree(m.Config.RedactSecrets("redacted"))
	if err != nil {
		return err
	}
	m.redacted = configdiff.Diff(m.target, redacted)
	m.carried = b.carriedFields(m)
	for _, c := range m.diff(base, m.target) {
		m.changes = append(m.changes, change{Change: c, key: c.Key(), secret: b.isSecret(m, c)})
	}
	b.notePins(m)
	bindOrdered(m.changes)
	m.target = configdiff.Tree{} // Release the memory.
	return nil
}
