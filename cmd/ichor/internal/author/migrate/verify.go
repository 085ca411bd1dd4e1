package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/plainvalues"
	"ichor.maesh.dev/talos/machineconfig/machinefiles"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/validate"
)

const byHand = "nothing was changed; remove that setting, migrate, and add it back in the new form before you commit"

func (e *editor) renderOptions(fleet *schema.Fleet) render.Options {
	return render.Options{Read: fleet.ReadRef, Identities: e.identities}
}

// renderAll returns the cluster's valid configs in a fleet by machine, and the first error.
func (e *editor) renderAll(fleet *schema.Fleet) (configs map[string]config.Provider, first error) {
	name := e.cluster.Metadata.Name
	configs = map[string]config.Provider{}
	for _, m := range fleet.MachinesOf(name) {
		rendered, err := render.Render(fleet.Cluster(name), m, e.bundle, e.renderOptions(fleet))
		if err != nil {
			first = cmp.Or(first, err)
			continue
		}
		configs[m.Metadata.Name] = rendered.Config
	}
	return configs, first
}

// migrated loads the cluster's files as the plan would leave them.
func (e *editor) migrated() (*schema.Fleet, error) {
	tree := fstest.MapFS{}
	for name := range e.sources {
		for _, name := range append(e.fleet.References(name), name) {
			if data, err := fs.ReadFile(e.fleet.Tree, name); err == nil {
				tree[name] = &fstest.MapFile{Data: data}
			}
		}
	}
	for _, file := range e.Files {
		tree[file.Name] = &fstest.MapFile{Data: file.Data}
	}
	fleet, problems := schema.Load(tree, []string{"."})
	if len(fleet.Broken) > 0 {
		return nil, failure.Refuse(fmt.Errorf("the edited fleet is not valid: %s", problems[0].Message), "nothing was changed; move the inline patches to files")
	}
	return fleet, nil
}

// verify refuses the plan unless all configs are valid, keep their meaning, and get no new finding.
func (e *editor) verify() error {
	fleet, err := e.migrated()
	if err != nil {
		return err
	}
	name := e.cluster.Metadata.Name
	after, err := e.renderAll(fleet)
	if err != nil {
		return e.refuseInvalid(err)
	}
	var refused []Note
	for _, m := range fleet.MachinesOf(name) {
		machine := m.Metadata.Name
		if err := e.noteKept(machine, after[machine]); err != nil {
			return err
		}
		differences, err := e.compare(fleet, m, after[machine])
		if err != nil {
			return err
		}
		for _, change := range differences {
			note(&refused, change.Setting, machine)
		}
	}
	if len(refused) == 0 {
		return e.checkFindings(fleet)
	}
	var settings []string
	for _, n := range refused {
		settings = append(settings, fmt.Sprintf("%s (%s)", n.Text, plural.List(n.Machines, 3)))
	}
	// Values are left out, but a setting's name can also come from an encrypted patch.
	text := e.hide(plural.List(settings, 10))
	return failure.Refuse(fmt.Errorf("the conversion would change %s", text), byHand)
}

// hide removes from a text the values that only encrypted files have.
func (e *editor) hide(text string) string {
	scrubber := scrub.New()
	plainvalues.Publish(scrubber, e.fleet)
	e.identities.HideIn(scrubber)
	return scrubber.Text(text)
}

// refuseInvalid explains the error of a converted config. A setting on the wrong role is a mistake in
// either form, so its remedy refers to the files as they are.
func (e *editor) refuseInvalid(invalid error) error {
	failed, ok := errors.AsType[*render.Error](invalid)
	for _, m := range e.fleet.MachinesOf(e.cluster.Metadata.Name) {
		if !ok || m.Metadata.Name != failed.Machine {
			continue
		}
		layers, err := render.LayersOf(e.cluster, m, e.bundle, e.renderOptions(e.fleet))
		if err != nil {
			break
		}
		if misplaced := layers.Misplaced(invalid); misplaced != nil {
			return failure.Refuse(misplaced, "nothing was changed; make that edit, and run the command again")
		}
	}
	return failure.Refuse(fmt.Errorf("after the conversion: %w", invalid), byHand)
}

// compare returns the settings that the migration changes on a machine of the migrated fleet, and
// notes the effects that no patch can avoid.
func (e *editor) compare(migrated *schema.Fleet, m *schema.TalosMachine, after config.Provider) ([]meaning.Change, error) {
	machine := m.Metadata.Name
	before := e.before[machine]
	if before == nil || len(e.idle[machine]) > 0 {
		return e.compareByReplay(migrated, m)
	}
	was, is := meaning.Of(before), meaning.Of(after)
	for _, change := range was.Changes(is) {
		if effect := change.InherentEffect(); effect != "" {
			note(&e.Differences, effect, machine)
		}
	}
	_, fields, _ := meaning.NeedsReboot(before, after)
	if fields = machinefiles.WithoutLive(fields, e.To, before, after); len(fields) > 0 {
		note(&e.Differences, "the machine reboots for "+plural.Join(fields, "and"), machine)
	}
	return was.Differences(is), e.checkRepeats(machine, before)
}

// compareByReplay is for a machine that had no valid config, or one that ignored a deletion.
func (e *editor) compareByReplay(migrated *schema.Fleet, m *schema.TalosMachine) ([]meaning.Change, error) {
	cluster, machine := e.cluster.Metadata.Name, m.Metadata.Name
	n := slices.IndexFunc(e.fleet.Machines, func(old *schema.TalosMachine) bool {
		return old.Metadata.Name == machine && old.Spec.ClusterRef.Name == cluster
	})
	before, beforeErr := render.LayersOf(e.cluster, e.fleet.Machines[n], e.bundle, e.renderOptions(e.fleet))
	after, afterErr := render.LayersOf(migrated.Cluster(cluster), m, e.bundle, e.renderOptions(migrated))
	if err := cmp.Or(beforeErr, afterErr); err != nil {
		return nil, failure.Refuse(err, "nothing was changed; correct the patch")
	}
	r := &replay{layers: before, spec: e.cluster.Spec, skip: e.skip}
	if r.run(after) != nil {
		// The cause can quote a secret, but the error of the rendering does not.
		cause := cmp.Or(e.invalid, errors.New("a deletion leaves the config incomplete"))
		return nil, failure.Refuse(fmt.Errorf("cannot verify the conversion for %s: %w", machine, cause), byHand)
	}
	return r.differences, e.checkRepeats(machine, r.config)
}

// checkRepeats refuses several entries of machine.files that would become one document.
func (e *editor) checkRepeats(machine string, before config.Provider) error {
	for _, path := range machinefiles.Repeated(before) {
		if kind, _ := machinefiles.Replacement(path, "overwrite"); kind != "" {
			shown := e.hide(path)
			return failure.Refuse(fmt.Errorf("machine.files of %s repeats %q, and only one entry takes effect", machine, shown),
				"nothing was changed; "+machinefiles.MergeAdvice)
		}
	}
	return nil
}

// checkFindings refuses a migration that 'ichor validate --base' would object to. Patches that were
// invalid have no findings to compare with. A deletion that starts to take effect is the user's own
// change, which validation judges like any other.
func (e *editor) checkFindings(migrated *schema.Fleet) error {
	if e.Repaired || len(e.idle) > 0 {
		return nil
	}
	after, err := e.findings(migrated)
	if err != nil || len(after) == 0 {
		return err
	}
	before, err := e.findings(e.fleet)
	if err != nil {
		return err
	}
	for _, f := range after {
		// A message can name a field, which the conversion renames.
		known := slices.ContainsFunc(before, func(old validate.Finding) bool { return old.Rule == f.Rule && old.Severity == f.Severity })
		switch {
		case known:
		case f.Rule == "talos-warning":
			// Talos discourages some values only in the new form, such as kube-proxy's IPVS mode. A refusal would force a change.
			machines, text, _ := strings.Cut(f.Message, ": ")
			note(&e.Differences, "Talos starts to warn of an unchanged setting: "+text, machines)
		default:
			return failure.Refuse(fmt.Errorf("after the conversion: %s", f), "nothing was changed; correct that setting first")
		}
	}
	return nil
}

// findings validates the cluster's configs in a fleet against the current files.
func (e *editor) findings(fleet *schema.Fleet) ([]validate.Finding, error) {
	result, err := validate.RenderChange(e.fleet, fleet, e.identities, nil)
	return slices.DeleteFunc(result.Findings, func(f validate.Finding) bool { return f.Cluster != e.cluster.Metadata.Name }), err
}

func (e *editor) noteKept(machine string, after config.Provider) error {
	tree, err := configdiff.Parse(after)
	for _, section := range moves.Sections {
		ignored := !after.Machine().Type().IsControlPlane() && controlPlaneOnly(section.Kinds[0])
		if tree.Find(section.Path) != nil && !ignored {
			note(&e.Kept, section.Path, machine)
		}
	}
	return err
}

func note(notes *[]Note, text, machine string) {
	n := slices.IndexFunc(*notes, func(n Note) bool { return n.Text == text })
	if n < 0 {
		n, *notes = len(*notes), append(*notes, Note{Text: text})
	}
	if machines := &(*notes)[n].Machines; !slices.Contains(*machines, machine) {
		*machines = append(*machines, machine)
	}
}
