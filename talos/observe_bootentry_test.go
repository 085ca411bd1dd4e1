package talos

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
)

// efiVariable returns what efivarfs shows for a variable with an ASCII value.
func efiVariable(value string) string {
	content := "\x07\x00\x00\x00"
	for _, r := range value + "\x00" {
		content += string(r) + "\x00"
	}
	return content
}

func TestRunsDefaultEntry(t *testing.T) {
	const (
		older   = "talos-v1.14.0.efi"
		running = "talos-v1.14.1.efi"
		twin    = "talos-v1.14.1~1.efi"
		newer   = "talos-v1.14.2.efi"
	)
	for name, c := range map[string]struct {
		variable string
		entries  BootEntries
		want     fact.Fact
	}{
		"the installer's capitals":      {"Talos-v1.14.1.efi", BootEntries{Booted: running}, fact.Yes},
		"another version":               {"Talos-v1.14.2.efi", BootEntries{Booted: running}, fact.No},
		"another install of a version":  {"Talos-v1.14.1~1.efi", BootEntries{Booted: running}, fact.No},
		"left over from before a kexec": {"Talos-v1.14.1.efi", BootEntries{Booted: older}, fact.Unknown},
		"a pattern":                     {"Talos-*", BootEntries{Booted: running, Listed: running}, fact.Unknown},
		"GRUB":                          {"", BootEntries{}, fact.Unknown},
		"set in the menu":               {running, BootEntries{Selected: running}, fact.Yes},
		"set in the menu, then kexec":   {running, BootEntries{Selected: twin, Kexec: true}, fact.Yes},
		"set in the menu, not started":  {running, BootEntries{Selected: twin}, fact.No},
		"a reset entry":                 {running + "@reset-maintenance", BootEntries{Selected: running}, fact.No},
		"no variable and no list":       {"", BootEntries{Booted: running}, fact.Unknown},
		"no variable, first entry":      {"", BootEntries{Booted: running, Listed: running + " " + older}, fact.Yes},
		"no variable, second entry":     {"", BootEntries{Booted: running, Listed: newer + " " + running}, fact.No},
		"no file":                       {"Talos-v1.14.2.efi", BootEntries{Booted: running, Listed: running, DefaultRewritten: fact.No}, fact.Yes},
		"no file, after a kexec":        {"Talos-v1.14.2.efi", BootEntries{Booted: newer, Selected: running, Listed: running, DefaultRewritten: fact.No, Kexec: true}, fact.Yes},
		"no file, second entry":         {"Talos-v1.12.0.efi", BootEntries{Booted: running, Listed: newer + " " + running, DefaultRewritten: fact.No}, fact.No},
		"installed during this boot":    {"Talos-v1.14.2.efi", BootEntries{Booted: running, Listed: running, DefaultRewritten: fact.Yes}, fact.No},
		"perhaps installed":             {"Talos-v1.14.2.efi", BootEntries{Booted: running, Listed: running}, fact.No},
		"preferred":                     {"", BootEntries{Booted: running, Preferred: running, Listed: newer + " " + running}, fact.Yes},
		"another is preferred":          {"Talos-v1.14.1.efi", BootEntries{Booted: running, Preferred: older, Listed: running + " " + older}, fact.No},
		"a deleted one is preferred":    {"Talos-v1.14.1.efi", BootEntries{Booted: running, Preferred: older, Listed: running}, fact.Yes},
	} {
		text, err := decodeVariable(efiVariable(c.variable))
		require.NoError(t, err)
		c.entries.setDefault(text)
		require.Equal(t, c.want, Observation{TalosVersion: "v1.14.1", BootEntries: c.entries}.RunsDefaultEntry(), name)
	}
}

func TestRunningEntryTitle(t *testing.T) {
	o := Observation{TalosVersion: "v1.14.1", BootEntries: BootEntries{Booted: "talos-v1.14.1.efi", Default: "talos-v1.14.2.efi"}}
	require.Equal(t, "Talos (v1.14.1)", o.RunningEntryTitle(o.OtherEntryVersion()))
	o.BootEntries.Default = "talos-v1.14.1~1.efi"
	require.Equal(t, "Talos (v1.14.1) (v1.14.1) (talos-v1.14.1.efi)", o.RunningEntryTitle(o.OtherEntryVersion()))
}

func TestSystemdBoot_FailedReadIsNotGRUB(t *testing.T) {
	require.Equal(t, fact.Unknown, BootEntries{Unread: true}.SystemdBoot(fact.No))
	require.Equal(t, fact.No, BootEntries{}.SystemdBoot(fact.No))
}

func FuzzParseEntryVariable(f *testing.F) {
	f.Add(efiVariable("Talos-v1.14.0-rc.1~2.efi"))
	f.Add(efiVariable("Talos-v1.14.1\x1b[31m.efi\x00talos-v1.14.1.efi@reset-maintenance"))
	f.Fuzz(func(t *testing.T, variable string) {
		text, _ := decodeVariable(variable)
		require.Regexp(t, `^[a-z0-9.~@-]{0,120}$`, parseEntryName(text))
		require.Regexp(t, `^[a-z0-9.~@ -]*$`, parseEntryList(text))
	})
}
