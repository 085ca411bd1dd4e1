package talos

import (
	"context"
	"errors"
	"io"
	"path"
	"strings"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"golang.org/x/text/encoding/unicode"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/internal/helper/fact"
)

const (
	efiDirectory = "/sys/firmware/efi/efivars"
	// loaderVendor ends the file names of systemd-boot's variables.
	loaderVendor = "-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
	// efiAttributes is the length of the header that precedes a variable's value in efivarfs.
	efiAttributes   = 4
	maxVariableSize = 16 << 10
	maxVariables    = 4096
	// mountSpread bounds the difference between the modification times of variables that existed when efivarfs was mounted.
	mountSpread = 10 * time.Second
)

// readBootEntries reports no error, because a machine without EFI variables has no problem. kept
// remembers what cannot change during a boot.
func (s *Session) readBootEntries(ctx context.Context, kept *link) BootEntries {
	if kept.bootMenu.Load() == nil {
		menu, err := s.readBootMenu(ctx)
		if err != nil {
			return BootEntries{Unread: true}
		}
		kept.bootMenu.Store(&menu)
	}
	found := *kept.bootMenu.Load()
	known := kept.installation.Load()
	if found.Selected == "" && known != nil && known.SDBoot == fact.No {
		return BootEntries{}
	}
	if found.Booted == "" { // Talos publishes it during the boot, or never.
		booted, err := get[*runtimeres.BootedEntry](ctx, s.state, runtimeres.NamespaceName, runtimeres.BootedEntryType, runtimeres.BootedEntryID)
		if err == nil {
			found.Booted = parseEntryName(booted.TypedSpec().BootedEntry)
			kept.bootMenu.Store(new(found))
		}
		found.Unread = unlessMissing(err) != nil
	}
	name, err := s.readLoaderVariable(ctx, "LoaderEntryDefault")
	found.setDefault(name)
	found.Unread = found.Unread || err != nil
	if found.Default != "" && found.Listed != "" && !found.lists(found.Default) {
		found.DefaultRewritten = s.defaultRewritten(ctx)
	}
	return found
}

// readBootMenu reads what the last run of systemd-boot has left.
func (s *Session) readBootMenu(ctx context.Context) (BootEntries, error) {
	selected, err := s.readLoaderVariable(ctx, "LoaderEntrySelected")
	if err != nil {
		return BootEntries{}, err
	}
	// The kernel writes this before a kexec, and systemd-boot deletes it.
	oneShot, err := s.readLoaderVariable(ctx, "LoaderEntryOneShot")
	menu := BootEntries{Selected: parseEntryName(selected), Kexec: oneShot == "kexec reboot"}
	if err != nil || menu.Selected == "" {
		return menu, err
	}
	listed, err := s.readLoaderVariable(ctx, "LoaderEntries")
	if err != nil {
		return BootEntries{}, err
	}
	menu.Listed = parseEntryList(listed)
	preferred, err := s.readLoaderVariable(ctx, "LoaderEntryPreferred")
	menu.Preferred = parseEntryName(preferred)
	return menu, err
}

// readLoaderVariable returns the text of one of systemd-boot's variables, or "" if it does not exist.
func (s *Session) readLoaderVariable(ctx context.Context, name string) (string, error) {
	content, err := readFile(ctx, s.machine, path.Join(efiDirectory, name+loaderVendor), maxVariableSize)
	if err == nil {
		return decodeVariable(content)
	}
	// Older releases of Talos return the kernel's error without a code.
	if status.Code(err) == codes.NotFound || strings.HasSuffix(err.Error(), "no such file or directory") {
		return "", nil
	}
	return "", err
}

// defaultRewritten reports whether the default entry was set during this boot. efivarfs dates each
// variable to the mount, until it is written. Talos never writes LoaderEntries.
func (s *Session) defaultRewritten(ctx context.Context) fact.Fact {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.machine.List(ctx, &machineapi.ListRequest{Root: efiDirectory})
	if err != nil {
		return fact.Unknown
	}
	modified := map[string]time.Time{}
	for range maxVariables {
		file, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fact.Unknown
		}
		name := strings.TrimSuffix(file.GetRelativeName(), loaderVendor)
		if file.GetError() == "" && (name == "LoaderEntryDefault" || name == "LoaderEntries") {
			modified[name] = time.Unix(file.GetModified(), 0)
		}
	}
	if len(modified) < 2 {
		return fact.Unknown
	}
	return factOf(modified["LoaderEntryDefault"].Sub(modified["LoaderEntries"]).Abs() > mountSpread, nil)
}

// decodeVariable returns the text in a file of efivarfs.
func decodeVariable(content string) (string, error) {
	if len(content) < efiAttributes {
		return "", nil
	}
	text, err := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewDecoder().String(content[efiAttributes:])
	return strings.TrimRight(text, "\x00"), err
}

// setDefault records the text of LoaderEntryDefault.
func (e *BootEntries) setDefault(text string) {
	e.Default = parseEntryName(text)
	e.DefaultFromMenu = e.Default != "" && !strings.HasPrefix(text, "Talos-")
	if text != "" && e.Default == "" { // A pattern can match any entry.
		e.Unread = true
	}
}

// parseEntryList returns the Talos entries in the text of LoaderEntries.
func parseEntryList(text string) string {
	var names []string
	for id := range strings.SplitSeq(text, "\x00") {
		if name := parseEntryName(id); name != "" {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

// parseEntryName returns "" for a name that belongs to no Talos system, such as a pattern.
func parseEntryName(name string) string {
	name = strings.ToLower(name)
	if !entryName.MatchString(name) {
		return ""
	}
	return name
}
