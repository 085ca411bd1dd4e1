package migrate

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/cmd/ichor/internal/configdiff"
	"ichor.maesh.dev/internal/bundles"
	"ichor.maesh.dev/internal/failure"
	"ichor.maesh.dev/internal/machinefiles"
	"ichor.maesh.dev/internal/meaning"
	"ichor.maesh.dev/internal/moves"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/internal/talosrelease"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

const byHand = "nothing was changed; remove that setting, migrate, and add it back in the new form before you commit"

// renderAll returns the valid configs of a cluster by machine, and the first error. Without the
// secrets bundle, it returns nil.
func renderAll(fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (map[string]config.Provider, error) {
	bundle, first := bundles.Open(fleet, cluster, identities)
	if first != nil {
		return nil, first
	}
	configs := map[string]config.Provider{}
	for _, m := range fleet.MachinesOf(cluster.Metadata.Name) {
		rendered, err := talos.Render(cluster, m, bundle, talos.RenderOptions{Read: fleet.ReadRef, Identities: identities})
		if first = cmp.Or(first, err); err == nil {
			configs[m.Metadata.Name] = rendered.Config
		}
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

// verify refuses the plan unless all configs are valid, and keep their meaning.
func (e *editor) verify() error {
	fleet, err := e.migrated()
	if err != nil {
		return err
	}
	name := e.cluster.Metadata.Name
	after, err := renderAll(fleet, fleet.Cluster(name), e.identities)
	if err != nil {
		return failure.Refuse(fmt.Errorf("after the conversion: %w", err), byHand)
	}
	var refused []Note
	masks := nodeMasks(e.before)
	for _, m := range fleet.MachinesOf(name) {
		machine := m.Metadata.Name
		if err := e.noteKept(machine, after[machine]); err != nil {
			return err
		}
		before, is := e.before[machine], after[machine]
		if before == nil {
			changes, compared := e.comparePreviousContract(machine, is)
			if !compared {
				e.Uncompared = append(e.Uncompared, machine)
			}
			for _, change := range changes {
				note(&refused, change.Setting, machine)
			}
			continue
		}
		for _, change := range differences(before, is) {
			if text, ok := explain(change, is); !ok && (change.After == "" || masks[change.Setting] != change.After) {
				note(&refused, change.Setting, machine)
			} else if text != "" {
				note(&e.Differences, text, machine)
			}
		}
		_, fields, _ := talos.NeedsReboot(before, is)
		if fields = machinefiles.WithoutLive(fields, moves.Contract, before, is); len(fields) > 0 {
			note(&e.Differences, "the machine reboots for "+plural.Join(fields, "and"), machine)
		}
	}
	if len(refused) == 0 {
		return nil
	}
	var settings []string
	for _, n := range refused {
		settings = append(settings, fmt.Sprintf("%s (%s)", n.Text, plural.List(n.Machines, 3)))
	}
	// Values are left out, but a setting's name can also come from an encrypted patch.
	text := scrub.New(e.identities.Values()...).Text(plural.List(settings, 10))
	return failure.Refuse(fmt.Errorf("the conversion would change %s", text), byHand)
}

// differences compares two configs, and ignores the form in which they write the same files.
func differences(before, after config.Provider) []meaning.Change {
	sameFiles := slices.Equal(machinefiles.Effect(before), machinefiles.Effect(after))
	return slices.DeleteFunc(meaning.Compare(before, after), func(c meaning.Change) bool {
		return sameFiles && slices.ContainsFunc([]string{"machine.files", "CRICustomizationConfig/", "EtcFileConfig/"}, func(prefix string) bool { return strings.HasPrefix(c.Setting, prefix) })
	})
}

// comparePreviousContract is for a machine whose old-form patches are invalid at the cluster's contract.
// It returns how after differs from what they mean at the last contract that generates that form, apart
// from the settings that the contracts themselves change.
func (e *editor) comparePreviousContract(machine string, after config.Provider) (changes []meaning.Change, compared bool) {
	bundle, err := bundles.Open(e.fleet, e.cluster, e.identities)
	members := e.fleet.MachinesOf(e.cluster.Metadata.Name)
	render := func(contract string, patched bool) config.Provider {
		cluster, m := *e.cluster, *members[slices.IndexFunc(members, func(m *schema.TalosMachine) bool { return m.Metadata.Name == machine })]
		if cluster.Spec.Contract = contract; !patched {
			cluster.Spec.Patches, m.Spec.Patches = schema.ClusterSpec{}.Patches, nil
			cluster.Spec.Install.Disk = cmp.Or(cluster.Spec.Install.Disk, "/dev/sda") // A patch may have had the only one.
		}
		if rendered, failed := talos.Render(&cluster, &m, bundle, talos.RenderOptions{Read: e.fleet.ReadRef, Identities: e.identities}); failed == nil {
			return rendered.Config
		}
		return nil
	}
	if err != nil {
		return nil, false
	}
	previous := talosrelease.Offset(moves.Contract, -1)
	meant, oldDefaults, newDefaults := render(previous, true), render(previous, false), render(moves.Contract, false)
	if meant == nil || oldDefaults == nil || newDefaults == nil {
		return nil, false
	}
	defaults := meaning.Compare(oldDefaults, newDefaults)
	return slices.DeleteFunc(differences(meant, after), func(c meaning.Change) bool {
		_, explained := explain(c, after)
		return explained || slices.ContainsFunc(defaults, func(d meaning.Change) bool { return d.Setting == c.Setting })
	}), true
}

// explain describes a difference, if it is one that the migration accepts.
func explain(change meaning.Change, after config.Provider) (string, bool) {
	switch {
	case change.Setting == "HostnameConfig.autoHostname":
		return "", after.NetworkHostnameConfig().Hostname() != "" // A static hostname wins.
	case change.Setting == "KubeClusterConfig.clusterName":
		return "", change.Before == "" // Before contract v1.8, workers did not have it.
	}
	return change.InherentEffect()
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
