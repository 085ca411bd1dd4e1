package talos

import (
	"context"
	"regexp"
	"strings"

	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"golang.org/x/text/encoding/unicode"
)

// defaultEntryPath is the EFI variable in which systemd-boot keeps its default entry.
const defaultEntryPath = "/sys/firmware/efi/efivars/LoaderEntryDefault-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"

// efiAttributes is the length of the header that precedes a variable's value in efivarfs.
const efiAttributes = 4

// entryName matches the file of a system, such as talos-v1.14.1~1.efi. The number tells two installs of one version apart.
var entryName = regexp.MustCompile(`^talos-(v[0-9a-z.-]{1,64}?)(~\d{1,9})?\.efi$`)

// BootEntries names two entries of systemd-boot, in lower case. A name that could not be read is empty, as both are on GRUB.
type BootEntries struct {
	Booted, Default string
}

// RunsDefaultEntry reports whether the next boot starts the system that runs now.
func (o Observation) RunsDefaultEntry() Fact {
	booted := entryName.FindStringSubmatch(o.BootEntries.Booted)
	if booted == nil || o.BootEntries.Default == "" {
		return Unknown
	}
	// Talos infers the booted entry from EFI variables, which can be left over from the boot before a kexec.
	if booted[1] != o.TalosVersion {
		return Unknown
	}
	return factOf(o.BootEntries.Booted == o.BootEntries.Default, nil)
}

// readBootEntries reports no error, because a machine without EFI variables has no problem. kept remembers the booted entry.
func (s *Session) readBootEntries(ctx context.Context, kept *link) (found BootEntries) {
	if known := kept.installation.Load(); known != nil && known.SDBoot == No {
		return BootEntries{}
	}
	found.Booted, _ = kept.bootedEntry.Load().(string)
	if found.Booted == "" {
		booted, err := get[*runtimeres.BootedEntry](ctx, s.state, runtimeres.NamespaceName, runtimeres.BootedEntryType, runtimeres.BootedEntryID)
		if err != nil {
			return BootEntries{}
		}
		found.Booted = parseEntryName(booted.TypedSpec().BootedEntry)
		kept.bootedEntry.Store(found.Booted)
	}
	variable, err := readFile(ctx, s.machine, defaultEntryPath, 1024)
	if err == nil {
		found.Default = parseEntryVariable(variable)
	}
	return found
}

// parseEntryVariable returns the entry that an EFI variable names, or "".
func parseEntryVariable(variable string) string {
	if len(variable) < efiAttributes {
		return ""
	}
	text, err := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewDecoder().String(variable[efiAttributes:])
	if err != nil {
		return ""
	}
	return parseEntryName(strings.TrimRight(text, "\x00"))
}

// parseEntryName returns "" for a name that the installer cannot have written, such as a pattern.
func parseEntryName(name string) string {
	name = strings.ToLower(name)
	if !entryName.MatchString(name) {
		return ""
	}
	return name
}
