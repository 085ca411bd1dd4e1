package importer

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/configdiff"
	"ichor.maesh.dev/schema"
)

// keepFiles copies each patch file whose changes all survive in the final configs.
func (b *builder) keepFiles() {
	var files []*PatchFile
	users := map[*PatchFile][]*machine{}
	for _, m := range b.machines {
		for _, file := range m.Files {
			if users[file] == nil {
				files = append(files, file)
			}
			users[file] = append(users[file], m)
		}
	}
	for _, file := range files {
		if !parsePatchText(file.Text).overridesField() && !LooksSecret(file.Text) && !b.Secrets.In(file.Name+"\n"+string(file.Text)) {
			b.keepFile(file, users[file])
		}
	}
}

func (b *builder) keepFile(file *PatchFile, users []*machine) {
	effects := map[schema.Role]map[string]bool{}
	remaining := make([][]change, len(users))
	for i, m := range users {
		if effects[m.role()] == nil {
			effects[m.role()] = m.effect(file)
		}
		effect := effects[m.role()]
		remaining[i] = slices.DeleteFunc(slices.Clone(m.changes), func(c change) bool { return effect[c.key] && !c.secret })
		if len(effect) == 0 || len(m.changes)-len(remaining[i]) != len(effect) {
			return
		}
	}
	scope := file.Scope
	if scope != All && len(users) != b.roles[schema.Role(scope)] {
		scope = Machines
	}
	name := b.addPatch(scope, cmp.Or(label(file.Name), "patch")+".yaml", file.Text)
	for i, m := range users {
		m.changes = remaining[i]
		if i == 0 || scope == Machines {
			b.reference(scope, m, name)
		}
	}
}

// effect returns the keys of the changes that a file makes, or nil if it does not apply on its own.
func (m *machine) effect(file *PatchFile) map[string]bool {
	patched, err := configdiff.Apply(m.base, file.Text)
	if err != nil {
		return nil
	}
	changes, err := configdiff.Between(m.base, patched)
	if err != nil {
		return nil
	}
	keys := map[string]bool{}
	for _, c := range changes {
		keys[c.Key()] = true
	}
	return keys
}
