// Package transition finds config changes that are valid, but harm a machine that is already installed.
package transition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/meaning"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Rule is the name of the validation rule that reports a Danger.
const Rule = "dangerous-change"

// Danger is a harmful transition that a change contains.
type Danger struct {
	// Name is what schema.AnnotationAllowChange lists to allow it.
	Name string
	// Irreversible is set if a revert does not repair the harm.
	Irreversible bool
	// OfVersion is set if a new Talos version is the cause.
	OfVersion bool
	// Message has the consequence and the safe procedure, and no value of the config.
	Message string
}

// Find returns the dangers of changing a machine from before to after. Either may be nil.
func Find(before, after meaning.Settings) (found []Danger) {
	if before == nil || after == nil {
		return nil
	}
	// A role has its own settings, and another rule refuses a change of role.
	changesRole := before.Get("machine.type") != after.Get("machine.type")
	for _, row := range table {
		if changesRole && (!row.irreversible || slices.Contains(clusterWide, row.name)) {
			continue
		}
		subjects := row.find(before, after)
		if len(subjects) == 0 {
			continue
		}
		slices.Sort(subjects)
		message := fmt.Sprintf(row.consequence, printable.Text(plural.List(subjects, 3))) + "; " + row.procedure
		if row.irreversible {
			message += fmt.Sprintf("; to apply it anyway, annotate the cluster with '%s: %s'", schema.AnnotationAllowChange, row.name)
		}
		found = append(found, Danger{Name: row.name, Irreversible: row.irreversible, Message: message})
	}
	return found
}

// OfUpgrade returns the dangers of settings that stay the same, but mean something else to the new Talos version.
func OfUpgrade(from, to string, before, after meaning.Settings) []Danger {
	found := gainsNoexec(from, to, before, after)
	for _, changed := range talosrelease.ChangedDefaults(from, to) {
		if changed.Affects(after) {
			found = append(found, Danger{Name: changed.Name, OfVersion: true,
				Message: fmt.Sprintf("Talos %s %s; to keep the old behavior, %s", to, changed.Change, changed.Keep)})
		}
	}
	return found
}

func gainsNoexec(from, to string, before, after meaning.Settings) []Danger {
	kinds := talosrelease.GainNoexec(from, to)
	kept := documents(before, kinds...)
	secure := slices.DeleteFunc(documents(after, kinds...), func(name string) bool {
		// A user volume's settings include their defaults, and the other kinds are as written.
		value := after.Get(name + ".mount.secure")
		return !slices.Contains(kept, name) || value == "false" || value == "" && strings.HasPrefix(name, "UserVolumeConfig/")
	})
	if slices.Sort(secure); len(secure) == 0 {
		return nil
	}
	return []Danger{{Name: SecureMount, OfVersion: true, Message: fmt.Sprintf("Talos %s mounts %s with noexec, so workloads cannot run programs from there; "+
		"to keep that working, set mount.secure to false in this commit", to, printable.Text(plural.List(secure, 3)))}}
}

// MissingLink is a config that does not fit the links of its machine.
var MissingLink = Danger{Name: "missing-link"}

// LostPath is a change that closes a port to another machine, or breaks another path that a machine needs.
var LostPath = Danger{Name: "lost-path"}

// Harms reports whether the danger applies to a machine that is reached at host and gets the settings after.
func (d Danger) Harms(host string, after meaning.Settings) bool {
	return d.Name != defaultDHCP || !keepsAddress(after, host)
}

// AllowedBy reports whether the cluster's annotation lists the danger.
func (d Danger) AllowedBy(cluster *schema.TalosCluster) bool {
	names := strings.ReplaceAll(cluster.Metadata.Annotations[schema.AnnotationAllowChange], ",", " ")
	return slices.Contains(strings.Fields(names), d.Name)
}

// Refusals returns why a machine must not get the change: in any case, and once etcd has had data.
// Either may be "". It leaves out the dangers that depend on the other machines.
func Refusals(cluster *schema.TalosCluster, before, after meaning.Settings) (always, withData string) {
	for _, danger := range Find(before, after) {
		switch {
		case !danger.Irreversible, danger.AllowedBy(cluster), danger.IsClusterWide():
		case danger.HarmsOnlyData():
			withData = cmp.Or(withData, danger.Message)
		default:
			always = cmp.Or(always, danger.Message)
		}
	}
	return always, withData
}

// IsClusterWide reports whether the first control plane with the change does all of its harm.
func (d Danger) IsClusterWide() bool { return slices.Contains(clusterWide, d.Name) }

// ClusterWideRefusal returns why a control plane must not be the first to get a change, or "". Once one of its
// peers runs with the change, only equal configs end the harm. That lets an allowed change finish, or return.
func ClusterWideRefusal(cluster *schema.TalosCluster, before, after meaning.Settings, peers []meaning.Settings) string {
	for _, danger := range Find(before, after) {
		if danger.IsClusterWide() && !danger.AllowedBy(cluster) && !danger.takenByAny(peers, after) {
			return danger.Message
		}
	}
	return ""
}

// JoinRefusal returns why a new machine must not join with its config, or "". It would bring a change
// of the whole cluster that none of the control planes, whose settings are members, has taken.
func JoinRefusal(cluster *schema.TalosCluster, wanted meaning.Settings, members []meaning.Settings) string {
	if len(members) == 0 {
		return ""
	}
	for _, danger := range Find(members[0], wanted) {
		ofCluster := danger.IsClusterWide() || danger.Irreversible && danger.HarmsOnlyData()
		if ofCluster && !danger.AllowedBy(cluster) && !danger.takenByAny(members, wanted) {
			return danger.Message
		}
	}
	return ""
}

// takenByAny reports whether a config is not this danger to one of the machines.
func (d Danger) takenByAny(machines []meaning.Settings, after meaning.Settings) bool {
	return slices.ContainsFunc(machines, func(machine meaning.Settings) bool {
		return !slices.ContainsFunc(Find(machine, after), func(other Danger) bool { return other.Name == d.Name })
	})
}
