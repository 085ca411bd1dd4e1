package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// withMachine returns a copy of the repository whose workers have a plain patch of the machine section.
func (r *repository) withMachine(section string, encrypted ...string) *repository {
	c := r.copy()
	patches := "{inline: {machine: " + section + "}}"
	for n, patch := range encrypted {
		c.seal(fmt.Sprintf("clusters/prod/%d.age", n), patch)
		patches += fmt.Sprintf(", {file: %d.age}", n)
	}
	c.spec("  patches: {worker: [" + patches + "]}\n")
	return c
}

func TestPlan_PlainItemBesideAnEncryptedOne(t *testing.T) {
	const encrypted = "machine: {certSANs: [private.example]}"
	r := newRepository(t)
	shown := text(t, r.withMachine("{certSANs: [new.example.com]}", encrypted).planned(r.withMachine("{certSANs: [old.example.com]}", encrypted), r.identities).WriteText)
	require.Contains(t, shown, "machine.certSANs: adds new.example.com; removes old.example.com\n")
	require.NotContains(t, shown, "private.example")
}

func TestPlan_ChangesNoKey(t *testing.T) {
	base := newRepository(t)
	r := base.withMachine("{nodeAnnotations: {example.com/zone: north, plain: '17'}}", "machine: {certSANs: [example.com], nodeAnnotations: {closed: '17'}}")
	shown := text(t, r.planned(base, r.identities).WriteText)
	require.Contains(t, shown, "machine.nodeAnnotations.example.com/zone: north\n")
	require.Contains(t, shown, " example.com/zone: north\n")
	require.Contains(t, shown, "machine.nodeAnnotations.closed is set\n", "another setting has the same value")
}

func TestPlan_ReplacesAHiddenValue(t *testing.T) {
	base := newRepository(t)
	r := base.withMachine("{sysctls: {vm.swappiness: '18', vm.new: '19'}}")
	nodes := base.withMachine("{sysctls: {vm.swappiness: '17'}}").running()
	shown := text(t, r.plannedWithoutState(nodes).WriteText)
	require.Contains(t, shown, "machine.sysctls.vm.swappiness: 18 (was hidden)\n")
	require.Contains(t, shown, "machine.sysctls.vm.new: 19\n")
	require.Equal(t, 1, strings.Count(shown, "--show-unknown"))

	changed := base.withMachine("{}", "machine: {sysctls: {a: q7x}}").planned(base.withMachine("{}", "machine: {sysctls: {a: w8z}}"), base.identities)
	require.NotContains(t, text(t, changed.WriteText), "--show-unknown", "the flag shows no value that Git has encrypted")
}

func TestPlan_LongValues(t *testing.T) {
	r := newRepository(t)
	gates, words := strings.Repeat("SomeFeature=true,", 6), strings.Repeat("some words ", 10)
	section := func(gate, word string) string {
		return fmt.Sprintf("{nodeAnnotations: {gates: '%s', words: '%s'}}", gates+gate, words+word)
	}
	shown := text(t, r.withMachine(section("B=true", "new")).planned(r.withMachine(section("A=true", "old")), nil).WriteText)
	require.Contains(t, shown, "machine.nodeAnnotations.gates: adds B=true; removes A=true\n")
	require.Regexp(t, `machine.nodeAnnotations.words: ….* words new \(was ….* words old\)`, shown)
}

func TestPlan_OneNoteForPatchesThatCannotBeDecrypted(t *testing.T) {
	r := newRepository(t)
	for _, name := range []string{"w-1", "w-2"} {
		r.seal("clusters/prod/"+name+".age", "machine: {}")
		r.edit("clusters/prod/machines/"+name+".yaml", "  approved: true\n", "  approved: true\n  patches: [{file: ../"+name+".age}]\n")
	}
	shown := text(t, r.withMachine("{sysctls: {a: b}}").planned(r, nil).WriteText)
	require.Contains(t, shown, "cannot decrypt clusters/prod/w-1.age, clusters/prod/w-2.age, so their settings are omitted")
	require.Equal(t, 1, strings.Count(shown, "settings are omitted"))
}

func TestPlan_ShowsAnAddressThatExtendsAnEncryptedOne(t *testing.T) {
	r := newRepository(t)
	const encrypted = "machine: {certSANs: [198.51.100.1, private.example, shared.example]}"
	base := r.withMachine("{nodeAnnotations: {peer: 198.51.100.11}}", encrypted)
	shown := text(t, r.withMachine("{nodeAnnotations: {peer: 198.51.100.12, site: shared.example}}", encrypted).planned(base, r.identities).WriteText)
	require.Contains(t, shown, "machine.nodeAnnotations.peer: 198.51.100.12 (was 198.51.100.11)\n")
	require.Contains(t, shown, "machine.nodeAnnotations.site: shared.example\n")
	require.NotContains(t, shown, "private.example")
}
