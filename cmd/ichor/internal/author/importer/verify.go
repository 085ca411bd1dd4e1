package importer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"filippo.io/age"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/plaintext"
)

// verify reads the fleet back as an agent would, compares each config with its source, and tries an upgrade.
func (b *builder) verify(ctx context.Context, fleet *Fleet) error {
	dir, err := os.MkdirTemp("", "ichor-import-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	identities, err := stage(dir, fleet)
	if err != nil {
		return err
	}
	loaded, err := b.validate(dir, identities)
	if err != nil {
		return err
	}
	objects := map[string]*schema.TalosMachine{}
	for _, object := range loaded.Machines {
		objects[object.Metadata.Name] = withoutTaints(*object)
	}
	options := render.Options{Read: loaded.ReadRef, Identities: identities}
	for _, m := range b.machines {
		cluster, object := loaded.Cluster(fleet.Name), objects[m.object.Metadata.Name]
		rendered, err := render.Render(cluster, object, b.Bundle, options)
		if err = errors.Join(err, ctx.Err()); err != nil {
			return fmt.Errorf("%s: %w", m.Origin, err)
		}
		fields, err := m.differences(rendered.Config)
		if err != nil {
			return err
		}
		if fields != "" {
			return fmt.Errorf("%s: patches cannot reproduce %s", m.Origin, fields)
		}
		if err := b.checkFollows(m, *cluster, *object, options); err != nil {
			return fmt.Errorf("%s: %w", m.Origin, err)
		}
	}
	return nil
}

// stage writes the fleet with a throwaway key, because the recipients' identities are not at hand.
func stage(dir string, fleet *Fleet) (*sealed.Identities, error) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, err
	}
	files, err := fleet.Files([]sealed.Recipient{{Recipient: key.Recipient(), Text: key.Recipient().String()}})
	if err != nil {
		return nil, err
	}
	for name, data := range files {
		name = filepath.Join(dir, filepath.FromSlash(name))
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, data, 0o600)); err != nil {
			return nil, err
		}
	}
	return sealed.ParseIdentities("temporary key", []byte(key.String()))
}

// runsWith has the rules that a working cluster can break. The import must reproduce its configs as they are.
var runsWith = []string{"etcd-join", "idle-deletion", "impossible-condition", "unmatched-deletion"}

// validate runs the checks of `ichor validate`. Warnings become notes.
func (b *builder) validate(dir string, identities *sealed.Identities) (*schema.Fleet, error) {
	engine, err := validate.NewForOnce()
	if err != nil {
		return nil, err
	}
	tree, roots := os.DirFS(dir), []string{"."}
	fleet, problems := schema.Load(tree, roots)
	configs, err := validate.RenderConfigs(fleet, identities)
	if err != nil {
		return nil, err
	}
	for _, finding := range slices.Concat(validate.FromProblems(problems), engine.Check(nil, fleet, validate.WithProblems(problems)),
		plaintext.FindSecrets(tree, roots, fleet).Findings, configs.Findings) {
		if finding.Severity == validate.Error && !slices.Contains(runsWith, finding.Rule) {
			return nil, fmt.Errorf("%s: the imported fleet would be invalid: %s: %s", b.origin(finding), finding.Rule, finding.Message)
		}
		b.Notes = append(b.Notes, finding.String())
	}
	return fleet, nil
}

// origin returns the source of the machine that a finding is about, or else of the first machine.
func (b *builder) origin(finding validate.Finding) string {
	words := strings.FieldsFunc(finding.Name+" "+finding.File+" "+finding.Message, func(r rune) bool { return strings.ContainsRune(" ,:/.()", r) })
	i := slices.IndexFunc(b.machines, func(m *machine) bool { return slices.Contains(words, m.object.Metadata.Name) })
	return b.machines[max(i, 0)].Origin
}
