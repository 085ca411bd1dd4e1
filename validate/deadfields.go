package validate

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

const ruleDeadField = "dead-field"

// FieldRef identifies a field of a cluster or machine.
type FieldRef struct{ Cluster, Kind, Name, Path string }

// fieldUse is what becomes of a field on all the machines that it applies to.
type fieldUse struct {
	FieldRef
	value string
	at    schema.Position
	// effective is set if one machine's config has the field's value, or is unknown.
	effective bool
	overrides []render.PatchLine
	doubt     doubt
}

// deadFields returns the fields that patches override on every machine that they apply to.
func (c *configs) deadFields() []*fieldUse {
	var uses []*fieldUse
	byRef := map[FieldRef]*fieldUse{}
	for n, m := range c.fleet.Machines {
		try := c.tries[n]
		if try.cluster == nil {
			continue
		}
		for _, field := range render.FieldsOf(try.cluster, m) {
			overrides := try.Overrides(field, m)
			ref, source := refOf(field.Kind, field.Path, try.cluster, m)
			if len(overrides) == 0 && field.Kind == schema.KindMachine {
				continue
			}
			use := byRef[ref]
			if use == nil {
				use = &fieldUse{FieldRef: ref, value: field.Value, at: source.At(field.Path)}
				byRef[ref] = use
				uses = append(uses, use)
			}
			use.record(overrides, try.partial)
		}
	}
	return slices.DeleteFunc(uses, func(use *fieldUse) bool { return use.effective || use.hidesSecretEndpoint() })
}

func refOf(kind, path string, cluster *schema.TalosCluster, m *schema.TalosMachine) (FieldRef, *schema.Source) {
	if kind == schema.KindCluster {
		return FieldRef{cluster.Metadata.Name, kind, cluster.Metadata.Name, path}, &cluster.Source
	}
	return FieldRef{cluster.Metadata.Name, kind, m.Metadata.Name, path}, &m.Source
}

// maxOverrides limits the patch lines that are kept for one field, because each machine can add one.
const maxOverrides = 100

func (u *fieldUse) record(overrides []render.PatchLine, partial bool) {
	if len(overrides) == 0 {
		u.effective = true
	}
	if partial {
		u.doubt = mayOverride
	}
	for _, line := range overrides {
		if len(u.overrides) < maxOverrides && !slices.Contains(u.overrides, line) {
			u.overrides = append(u.overrides, line)
		}
	}
}

// required reports whether the document would be invalid without the field.
func (u *fieldUse) required() bool {
	return u.Kind == schema.KindCluster && slices.Contains([]string{"spec.endpoint", "spec.talosVersion", "spec.kubernetesVersion"}, u.Path)
}

// hidesSecretEndpoint reports whether the field is a placeholder for an endpoint that must stay encrypted.
func (u *fieldUse) hidesSecretEndpoint() bool {
	return u.Path == "spec.endpoint" && !slices.ContainsFunc(u.overrides, func(line render.PatchLine) bool { return !line.Encrypted })
}

func (u *fieldUse) finding() Finding {
	places := slices.Compact(xslices.Map(u.overrides, func(line render.PatchLine) string { return positionText(line.Position) }))
	patches, those := "the patch", "that patch"
	if len(places) > 1 {
		patches, those = "the patches", "those patches"
	}
	deletes := slices.ContainsFunc(u.overrides, func(line render.PatchLine) bool { return line.Deletes })
	remedy := fmt.Sprintf("remove the setting from %s to apply the field, or remove the field to keep the config as it is", those)
	switch {
	case deletes: // Without the field, the deletion may fail.
		remedy = fmt.Sprintf("remove the setting's '$patch: delete' and any other value for it from %s", those)
	case u.required():
		remedy = fmt.Sprintf("remove the setting from %s, and write the value that you want in this field", those)
	}
	return Finding{
		Rule: ruleDeadField, Severity: Error, Position: u.at, Kind: u.Kind, Name: u.Name, Cluster: u.Cluster, doubt: u.doubt,
		Message: fmt.Sprintf("%s of %s is overridden by %s at %s; %s", u.Path, u.Name, patches, someOf(places), remedy),
		// A new value is a new mistake, because that edit does nothing. A moved patch or list item is not.
		cause: fmt.Sprintln(u.Kind, u.Name, withoutIndex(u.Path), u.value),
	}
}

// deadSet keeps other rules from repeating the finding of a dead field as a warning.
type deadSet map[FieldRef]bool

func deadSetOf(dead []*fieldUse) deadSet {
	set := deadSet{}
	for _, use := range dead {
		set[use.FieldRef] = true
	}
	return set
}

// has reports whether a field of the machine or of its cluster is dead.
func (s deadSet) has(r renderedMachine, path string) bool {
	shared, _ := refOf(schema.KindCluster, path, r.cluster, r.machine)
	own, _ := refOf(schema.KindMachine, path, r.cluster, r.machine)
	return s[shared] || s[own]
}

func withoutIndex(path string) string {
	list, _, _ := strings.Cut(path, "[")
	return list
}

func positionText(at schema.Position) string {
	if at.Line == 0 {
		return at.File
	}
	return fmt.Sprintf("%s:%d:%d", at.File, at.Line, at.Column)
}

// DeadFields returns the fields of a cluster and its machines that the rules dead-field and
// install-disk report as overridden. It renders the configs only if findings has one of these rules.
func DeadFields(fleet *schema.Fleet, cluster string, identities *sealed.Identities, findings []Finding) ([]FieldRef, error) {
	reported := slices.ContainsFunc(findings, func(f Finding) bool {
		return f.Cluster == cluster && (f.Rule == ruleDeadField || f.Rule == RuleInstallDisk)
	})
	if !reported {
		return nil, nil
	}
	c, err := renderConfigs(OnlyCluster(fleet, cluster), identities, depth{partial: true})
	if err != nil {
		return nil, err
	}
	refs := xslices.Map(c.deadFields(), func(use *fieldUse) FieldRef { return use.FieldRef })
	return append(refs, c.deadDisks()...), nil
}

// deadDisks is deadFields for the install disk, in configs of one cluster.
func (c *configs) deadDisks() (refs []FieldRef) {
	overridden := c.overriddenDisks()
	var shared []FieldRef
	sharedEffective := false
	for n, m := range c.fleet.Machines {
		_, dead := overridden[m]
		kind, path := schema.KindMachine, "spec.install.disk"
		switch own := m.Spec.Install; {
		case own != nil && len(own.DiskSelector) > 0:
			path = "spec.install.diskSelector"
		case own == nil || own.Disk == "":
			kind = schema.KindCluster
		}
		ref, _ := refOf(kind, path, c.tries[n].cluster, m)
		switch {
		case kind == schema.KindCluster && dead:
			shared = []FieldRef{ref}
		case kind == schema.KindCluster:
			sharedEffective = true
		case dead:
			refs = append(refs, ref)
		}
	}
	if sharedEffective {
		return refs
	}
	return append(refs, shared...)
}
