package render

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/secretbundle"
)

// maxPatch bounds one patch file.
const maxPatch = 4 << 20

// at puts the position of a field to an error.
func at(source schema.Source, field string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Position: positionOf(source, field), Message: field + ": " + err.Error(), Err: err, source: source.Position, field: field}
}

// positionOf gives the position of a field, else of the nearest field around it.
func positionOf(source schema.Source, field string) schema.Position {
	for field != "" {
		if position, ok := source.Fields[field]; ok {
			position.File = cmp.Or(position.File, source.File)
			return position
		}
		field = field[:max(0, strings.LastIndexAny(field, ".["))]
	}
	return source.Position
}

// failure gives every error of a rendering its machine, a position and a text without secrets.
func (r *renderer) failure(err error) error {
	failed := &Error{Position: r.machine.Source.Position, Message: err.Error(), Err: err}
	if placed, ok := errors.AsType[*Error](err); ok {
		failed.Position, failed.Message = placed.Position, placed.Message
	}
	failed.Machine = r.machine.Metadata.Name
	scrubber := scrub.New(r.bundle.Scalars()...)
	r.options.Identities.HideIn(scrubber)
	// Few messages have a private value, so the public ones are collected only now.
	if scrubber.String(failed.Message) != failed.Message {
		scrubber.SetPublic("machine", r.publicValues(r.options.Read).List())
	}
	failed.Message = fmt.Sprintf("%s: %s", failed.Machine, scrubber.Text(failed.Message))
	return failed
}

// loadedPatch is a patch that was read.
type loadedPatch struct {
	// name is the file that it stands in; inline says where an inline one stands there.
	name   string
	inline *inlinePatch
	text   []byte
	sealed bool
	nodes  []*yaml.Node
	// expanded means that the lines of text differ from the positions in nodes, which are the file's.
	expanded bool
	// unexpanded are the nodes that an expanded patch was made from.
	unexpanded []*yaml.Node
	// mistake does not stop rendering, because machines may run with the patch. Lint reports it.
	mistake error
}

// patches loads the patches of the machine.
func (r *renderer) patches() ([]*loadedPatch, error) {
	var all []*loadedPatch
	var closed error
	total := r.patchLimits() // A list can name one file many times.
	for _, ref := range r.patchRefs() {
		loaded, err := r.resolve(ref)
		// A check without the identity must still find the mistakes in later patches.
		if sealed.LacksIdentity(err) {
			closed = cmp.Or(closed, err)
		} else if err != nil {
			return nil, err
		}
		if loaded == nil {
			continue
		}
		for _, document := range loaded.nodes {
			if exceeded, ok := errors.AsType[*yamllimit.Error](total.Add(document)); ok {
				return nil, at(ref.source, ref.field, fmt.Errorf("with the machine's earlier patches, %s", exceeded.Message))
			}
		}
		all = append(all, loaded)
	}
	if err := r.limitKubeletSettings(all); err != nil {
		return nil, err
	}
	r.large = total.Values > yamllimit.MaxPatchValues/10
	if r.shared != nil && r.options.OmitEncrypted {
		return all, nil
	}
	return all, closed
}

func (r *renderer) patchLimits() *yamllimit.Usage {
	if r.options.LargePatches {
		return &yamllimit.Usage{}
	}
	return yamllimit.ForPatches()
}

// patchRef is a patch and the field that declares it.
type patchRef struct {
	schema.Patch
	source schema.Source
	field  string
}

// patchRefs lists the patches of the machine in order: all, role, machine.
func (r *renderer) patchRefs() []patchRef {
	patches := r.cluster.Spec.Patches
	role, roleField := patches.Worker, "spec.patches.worker"
	if r.machine.Spec.Role == schema.RoleControlPlane {
		role, roleField = patches.ControlPlane, "spec.patches.controlPlane"
	}
	var all []patchRef
	for _, group := range []struct {
		source  schema.Source
		field   string
		patches []schema.Patch
	}{
		{r.cluster.Source, "spec.patches.all", patches.All},
		{r.cluster.Source, roleField, role},
		{r.machine.Source, "spec.patches", r.machine.Spec.Patches},
	} {
		for n, one := range group.patches {
			all = append(all, patchRef{one, group.source, fmt.Sprintf("%s[%d]", group.field, n)})
		}
	}
	return all
}

// lay lays patches over the config.
func (r *renderer) lay(provider config.Provider, patches []*loadedPatch) (config.Provider, error) {
	for _, patch := range patches {
		patched, err := r.apply(provider, patch)
		if err != nil {
			return nil, err
		}
		provider = patched
	}
	return provider, nil
}

// loadOnce is load, but for the cluster's patches where several renderings share them.
func (r *renderer) loadOnce(source schema.Source, field string, one schema.Patch) (*loadedPatch, error) {
	if r.shared == nil || source.Position != r.cluster.Source.Position {
		return r.load(source, field, one)
	}
	if known := r.shared.patch(field); known != nil {
		return known, nil
	}
	loaded, err := r.load(source, field, one)
	if err == nil {
		r.shared.keep(field, loaded)
	}
	return loaded, err
}

func (r *renderer) load(source schema.Source, field string, one schema.Patch) (*loadedPatch, error) {
	switch {
	case one.File != "" && one.Inline != nil:
		return nil, at(source, field, errors.New("file and inline are mutually exclusive; remove one"))
	case one.Inline != nil:
		text, err := yaml.Marshal(one.Inline)
		if err != nil {
			return nil, at(source, field, errors.New("cannot encode the inline patch as YAML"))
		}
		position := positionOf(source, field+".inline")
		inline := &inlinePatch{at: position, source: source, read: r.options.Read}
		if source.Position != r.cluster.Source.Position {
			inline.ownField = field + ".inline"
		}
		return r.parsePatch(&loadedPatch{name: position.File, inline: inline, text: text})
	case one.File == "":
		return nil, at(source, field, errors.New("a patch needs a file or an inline document"))
	case r.options.Read == nil:
		return nil, at(source, field, errors.New("there is no repository to read the file from"))
	}
	name, data, err := r.options.Read(source.File, schema.FileRef{File: one.File})
	if err != nil {
		return nil, at(source, field, err)
	}
	plain, wasSealed, err := r.options.Identities.Open(name, data)
	if err != nil {
		return nil, at(source, field, err)
	}
	return r.parsePatch(&loadedPatch{name: name, text: plain, sealed: wasSealed})
}

// parsePatch reads the YAML and refuses what no patch may be.
func (r *renderer) parsePatch(patch *loadedPatch) (*loadedPatch, error) {
	if len(patch.text) > maxPatch {
		return nil, patch.problem(spot{}, fmt.Errorf("the patch is larger than %d MiB", maxPatch>>20))
	}
	mistake, failed := userfile.Read(patch.text, r.patchLimits(), func(document *yaml.Node) { patch.nodes = append(patch.nodes, document) })
	if failed != nil {
		return nil, patch.problem(spot{failed.Line, failed.Column}, errors.New(failed.Message))
	}
	if mistake != nil && patch.inline == nil {
		patch.mistake = patch.problem(spot{mistake.Line, mistake.Column}, patch.words(errors.New(mistake.Message),
			"the patch has a repeated key, a YAML tag or an invisible character, or is not UTF-8 text with line feeds"))
	}
	if secretbundle.HasSOPSMetadata(patch.nodes) {
		return nil, patch.problem(patch.fieldSpot("sops"), errSOPSPatch)
	}
	for _, document := range patch.nodes {
		if root := content(document); root == nil || root.Kind == yaml.SequenceNode {
			continue
		}
		if err := ownedProblem(patch, document); err != nil {
			return nil, err
		}
	}
	return patch, nil
}

func content(document *yaml.Node) *yaml.Node {
	if document.Kind != yaml.DocumentNode || len(document.Content) == 0 {
		return nil
	}
	return document.Content[0]
}

// words gives the parser's or patcher's own words, but not of a sealed patch: they may quote it.
func (p *loadedPatch) words(err error, instead string) error {
	if p.sealed {
		return errors.New(instead + HiddenDetails(p.name))
	}
	return err
}

// HiddenDetails returns the end of a message that cannot quote the named encrypted patch.
func HiddenDetails(name string) string {
	return fmt.Sprintf(" (details are hidden because the file is encrypted; open it with 'ichor secrets edit %s')", name)
}

// decode returns the documents of a patch, or nil if it has none. No other patch affects its errors.
func (r *renderer) decode(provider config.Provider, patch *loadedPatch) (config.Provider, error) {
	for _, document := range patch.nodes {
		if root := content(document); root != nil && root.Kind == yaml.SequenceNode {
			return nil, patch.problem(spotOf(root), listProblem(provider, patch, root))
		}
	}
	// Read anew for each rendering: merging may keep parts of the patch in its result.
	loaded, err := configloader.NewFromBytes(patch.text, configloader.WithAllowPatchDelete())
	if errors.Is(err, configloader.ErrNoConfig) {
		return nil, nil // an empty file, or comments only
	}
	if err != nil && patch.mistake != nil {
		return nil, patch.mistake
	}
	if err != nil {
		if escaped := patch.find(func(keys []string, _ string) bool { return slices.Contains(keys, "$$patch") }); escaped != nil {
			return nil, patch.problem(spotOf(escaped), errors.New(doubledDollar))
		}
		if key := patch.schematicKey(); key != nil {
			return nil, patch.problem(spotOf(key), errors.New("this is an Image Factory schematic, not a patch; "+
				"remove it from the patches, keep it in a file of its own, and "+schematic.Declare))
		}
		where, said := loaderProblem(patch, err)
		return nil, patch.problem(where, patch.words(fmt.Errorf("the patch is not a valid Talos config: %s", said),
			"the patch is not a valid Talos config: it has an unknown field or a value of the wrong type"))
	}
	return loaded, r.checkKinds(loaded, patch)
}

func (r *renderer) apply(provider config.Provider, patch *loadedPatch) (config.Provider, error) {
	loaded, err := r.decode(provider, patch)
	if err != nil || loaded == nil {
		return provider, err
	}
	if err := r.checkDeletions(provider, loaded, patch); err != nil {
		return nil, err
	}
	patched, err := r.merge(provider, loaded)
	if err != nil {
		// An earlier patch may have the deleted setting in the old form, so its conversion comes first.
		earlier := r.applied[:max(0, slices.Index(r.applied, patch))]
		return nil, cmp.Or(r.oldDeletion(patch, err), r.oldStyle(earlier, r.conflicts(provider)), r.mergeProblem(patch, err))
	}
	return patched, nil
}

var deletedPath = regexp.MustCompile(`failed to delete path '([^']*)'`)

// mergeProblem says in plain words, and where, why a patch can't be laid over the config.
func (r *renderer) mergeProblem(patch *loadedPatch, err error) error {
	const failed = "cannot apply the patch"
	match := deletedPath.FindStringSubmatch(err.Error())
	if match == nil || !errors.Is(err, configloader.ErrLookupFailed) {
		return patch.problem(patch.spotOfValue(err.Error()), patch.words(fmt.Errorf("%s: %s", failed, oneSentence(err)), failed))
	}
	where := patch.fieldSpot(match[1])
	if misplaced := r.misplacedDeletion(patch, where, match[1]); misplaced != nil {
		return misplaced
	}
	return patch.problem(where, patch.words(fmt.Errorf("the patch deletes %s, which is not in the config; remove the '$patch: delete'", match[1]),
		failed+": it deletes a setting that is not in the config"))
}

// documentSpot gives the place of the document with that ID.
func (p *loadedPatch) documentSpot(id string) spot {
	for _, document := range p.nodes {
		if root := content(document); root != nil && yamlID(root) == id {
			return spotOf(root)
		}
	}
	return p.firstSpot()
}

var errSOPSPatch = errors.New("the patch is encrypted with SOPS; decrypt it outside the repository with 'sops decrypt', " +
	"encrypt the result with 'ichor secrets seal', and list the .age file instead")
