package topf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/cmd/ichor/internal/author/importer/gotemplate"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/schema/schematic"
)

// patchFile is a patch or a schematic.
type patchFile struct {
	importer.Layer
	importer.File
	// template is nil for a plain file, and if there is a parseError.
	template   *gotemplate.Template
	parseError error
	// header has the template's comments.
	header string
	users  []*node
	// gaps and unknown are those of all results. unknown omits the fields of secret results.
	gaps    []gotemplate.Gap
	unknown []string
	// split is set if the secret settings were removed from a result.
	split bool
}

// patchName is not anchored, because topf also applies a file such as patch.yaml.bak.
var patchName = regexp.MustCompile(`\.ya?ml`)

func (r *reader) readPatches(ctx context.Context) error {
	dir, shared := r.resolve(r.PatchesDir), map[string][]*patchFile{}
	for name, scope := range map[string]importer.Scope{"all": importer.All, "control-plane": importer.ControlPlanes, "worker": importer.Workers} {
		var err error
		if shared[name], err = r.list(filepath.Join(dir, name), "", scope, map[string]bool{}); err != nil {
			return err
		}
	}
	for _, n := range r.nodes {
		own, err := r.list(filepath.Join(dir, "node", n.settings.Host), "", importer.Machines, map[string]bool{})
		if err = cmp.Or(ctx.Err(), err, r.readSchematic(n)); err != nil {
			return err
		}
		for _, files := range [][]*patchFile{shared["all"], shared[n.settings.Role], own} {
			for _, f := range files {
				if err := r.apply(f, n); err != nil {
					return err
				}
			}
		}
	}
	hosts, _ := os.ReadDir(filepath.Join(dir, "node")) // The directory is optional.
	for _, host := range hosts {
		if !slices.ContainsFunc(r.nodes, func(n *node) bool { return n.settings.Host == host.Name() }) {
			r.source.Notef("%s: skipped, because no imported node has that name", filepath.Join(dir, "node", host.Name()))
		}
	}
	for _, f := range r.order {
		r.finish(f)
	}
	return nil
}

// list returns the patches in a directory, in topf's order. It follows symbolic links, each once.
func (r *reader) list(root, sub string, scope importer.Scope, seen map[string]bool) (files []*patchFile, err error) {
	entries, err := os.ReadDir(filepath.Join(root, sub))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		name := filepath.Join(sub, entry.Name())
		target, err := filepath.EvalSymlinks(filepath.Join(root, name))
		if err != nil {
			return nil, err
		}
		info, err := os.Stat(target)
		if err != nil {
			return nil, err
		}
		var found []*patchFile
		switch {
		case seen[target]:
		case info.IsDir():
			seen[target] = true
			found, err = r.list(root, name, scope, seen)
		case patchName.MatchString(info.Name()):
			seen[target], found = true, []*patchFile{nil}
			found[0], err = r.open(string(scope)+target, filepath.Join(root, name), name, scope)
		default:
			r.source.Notef("%s: skipped, as by topf, because its name has no .yaml or .yml", filepath.Join(root, name))
		}
		if files = append(files, found...); err != nil {
			return nil, err
		}
	}
	return files, err
}

// open reads a file once for each key.
func (r *reader) open(key, path, name string, scope importer.Scope) (*patchFile, error) {
	if f := r.files[key]; f != nil {
		return f, nil
	}
	file, err := r.Open(path)
	if err != nil {
		return nil, err
	}
	f := &patchFile{File: file, Layer: importer.Layer{Origin: path, Name: importer.LayerName(name), Scope: scope, Template: strings.HasSuffix(path, ".tpl")}}
	if f.Template {
		f.template, f.parseError = gotemplate.Parse(string(f.Text), functions, "missingkey=error")
		_, f.header = parseTemplate(string(f.Text))
	} else if err := checkLimits(path, f.Text); err != nil {
		return nil, err
	}
	if !f.Template && f.Private == "" {
		r.source.KeepComments(path, 0, f.Text)
	}
	r.files[key] = f
	r.source.TrackComments(path, f.Text)
	return f, nil
}

func checkLimits(name string, text []byte) error {
	if exceeded, ok := errors.AsType[*yamllimit.Error](yamllimit.Check(text)); ok {
		return fmt.Errorf("%s:%d: %s", name, max(exceeded.Line, 1), exceeded.Message)
	}
	return nil
}

func (r *reader) apply(f *patchFile, n *node) error {
	found, err := r.evaluate(f, n)
	if err != nil {
		return err
	}
	r.order = xslices.AppendNew(r.order, f)
	f.gaps = xslices.AppendNew(f.gaps, found.gaps...)
	if !found.secret {
		f.unknown = xslices.AppendNew(f.unknown, found.unknown...)
	}
	f.split = f.split || found.whole != nil
	if found.text != nil {
		n.Layers = append(n.Layers, importer.Applied{Layer: &f.Layer, Text: found.text, Secret: found.secret, Whole: found.whole})
		f.users = append(f.users, n)
	}
	return nil
}

// finish converts a template, once its users are known, and reports what became of a file.
func (r *reader) finish(f *patchFile) {
	if len(f.gaps) > 0 {
		r.source.Notes = append(r.source.Notes, f.gapNote())
	}
	if len(f.users) == 0 {
		return
	}
	if f.Private != "" {
		r.source.Notes = append(r.source.Notes, fmt.Sprintf("%s: %s, so Ichor encrypts it", f.Origin, f.Private))
	}
	if !f.Template {
		return
	}
	f.PerNode = slices.ContainsFunc(f.users, func(n *node) bool { return r.readsNode(f, n) })
	if f.Private == "" && len(f.gaps) == 0 && !f.split {
		f.Parts = convert(string(f.Text), func(names []string) (operand, int) { return r.field(names, f.users) })
	}
}

// readSchematic offers a node's schematic file, which the fleet uses if the installer has its ID.
func (r *reader) readSchematic(n *node) error {
	name, isFile := strings.CutPrefix(cmp.Or(n.settings.SchematicID, r.SchematicID), "@")
	if !isFile {
		return nil
	}
	f, err := r.open(name, r.resolve(name), name, "")
	if err != nil {
		return err
	}
	found, err := r.evaluate(f, n)
	if id, invalid := schematic.ID(found.text); invalid == nil && found.isWholeAndPublic() {
		r.source.Schematics[id] = found.text
	}
	return err
}
