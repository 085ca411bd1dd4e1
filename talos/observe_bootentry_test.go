package talos

import (
	"testing"

	"github.com/stretchr/testify/require"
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
	for name, c := range map[string]struct {
		booted, variable string
		want             Fact
	}{
		"the installer's capitals":      {"talos-v1.14.1.efi", efiVariable("Talos-v1.14.1.efi"), Yes},
		"another version":               {"talos-v1.14.1.efi", efiVariable("Talos-v1.14.2.efi"), No},
		"another install of a version":  {"talos-v1.14.1.efi", efiVariable("Talos-v1.14.1~1.efi"), No},
		"left over from before a kexec": {"talos-v1.14.0.efi", efiVariable("Talos-v1.14.1.efi"), Unknown},
		"a pattern":                     {"talos-v1.14.1.efi", efiVariable("Talos-*"), Unknown},
		"no variable":                   {"talos-v1.14.1.efi", "", Unknown},
		"GRUB":                          {"", "", Unknown},
	} {
		o := Observation{TalosVersion: "v1.14.1", BootEntries: BootEntries{Booted: parseEntryName(c.booted), Default: parseEntryVariable(c.variable)}}
		require.Equal(t, c.want, o.RunsDefaultEntry(), name)
	}
}

func FuzzParseEntryVariable(f *testing.F) {
	f.Add(efiVariable("Talos-v1.14.0-rc.1~2.efi"))
	f.Add(efiVariable("Talos-v1.14.1\x1b[31m.efi"))
	f.Fuzz(func(t *testing.T, variable string) {
		require.Regexp(t, `^[a-z0-9.~-]{0,90}$`, parseEntryVariable(variable))
	})
}
