package machined

import (
	"path"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"golang.org/x/mod/semver"
	"google.golang.org/grpc"
)

const (
	efiDirectory = "/sys/firmware/efi/efivars"
	loaderVendor = "-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
	// setInMenu stands for the default entry's file in lower case, which is how the boot menu writes it.
	setInMenu = "menu"
)

// bootMenu is what a run of systemd-boot leaves in its variables. It outlasts a kexec.
type bootMenu struct {
	Selected string   `json:"selected,omitempty"`
	Listed   []string `json:"listed,omitempty"`
}

// KeepForeignDefault sets LoaderEntryDefault to a file that does not exist.
func (s *Store) KeepForeignDefault(file string) error {
	return s.changeDisks(func(d *diskState) { d.Variable = file })
}

// runBootMenu records what systemd-boot has found and started.
func (m *Machine) runBootMenu() {
	systems := m.installedSystems()
	if len(systems) == 0 {
		systems = []system{m.release}
	}
	slices.SortFunc(systems, func(a, b system) int { return semver.Compare(b.Version, a.Version) })
	menu := bootMenu{Selected: strings.ToLower(m.release.file())}
	for _, s := range systems {
		id := strings.ToLower(s.file())
		menu.Listed = append(menu.Listed, id, id+"@reset-maintenance")
	}
	if err := m.cfg.Store.changeDisks(func(d *diskState) { d.Menu = menu }); err != nil {
		m.log.Error("cannot record the boot menu", "err", err)
	}
}

// publishBootLoader follows Talos, which recognizes systemd-boot only by the installer's spelling of the default entry.
func (m *Machine) publishBootLoader() {
	if m.usesSDBoot() && !m.cfg.Kexec {
		m.runBootMenu()
	}
	variables := m.loaderVariables()
	security := runtime.NewSecurityStateSpec(runtime.NamespaceName)
	security.TypedSpec().SecureBoot = m.cfg.SecureBoot
	security.TypedSpec().BootedWithUKI = strings.HasPrefix(variables["LoaderEntryDefault"], "Talos-")
	if m.enforcesSELinux() {
		security.TypedSpec().SELinuxState = runtime.SELinuxStateEnforcing
	}
	m.put(security)
	if !security.TypedSpec().BootedWithUKI {
		return
	}
	booted := runtime.NewBootedEntrySpec()
	booted.TypedSpec().BootedEntry = variables["LoaderEntrySelected"]
	if m.cfg.Kexec {
		booted.TypedSpec().BootedEntry = variables["LoaderEntryDefault"]
	}
	m.put(booted)
}

// loaderVariables returns the text of each variable by its name.
func (m *Machine) loaderVariables() map[string]string {
	if !m.usesSDBoot() {
		return nil
	}
	disks := m.cfg.Store.disks()
	variables := map[string]string{
		"LoaderEntryDefault":  m.defaultSystem().file(),
		"LoaderEntrySelected": disks.Menu.Selected,
		"LoaderEntries":       strings.Join(disks.Menu.Listed, "\x00"),
	}
	switch disks.Variable {
	case "":
	case setInMenu:
		variables["LoaderEntryDefault"] = strings.ToLower(m.defaultSystem().file())
	default:
		variables["LoaderEntryDefault"] = disks.Variable
	}
	if m.cfg.Kexec {
		variables["LoaderEntryOneShot"] = "kexec reboot"
	}
	return variables
}

// efiFile returns a variable as efivarfs shows it: its attributes, and then its text in UTF-16.
func (m *Machine) efiFile(file string) ([]byte, bool) {
	name, ofLoader := strings.CutSuffix(path.Base(file), loaderVendor)
	text, exists := m.loaderVariables()[name]
	if !ofLoader || !exists {
		return nil, false
	}
	content := []byte{7, 0, 0, 0}
	for _, b := range []byte(text + "\x00") {
		content = append(content, b, 0)
	}
	return content, true
}

// listEFIVariables dates each variable to the start of the boot, unless it was written since.
func (m *Machine) listEFIVariables(srv grpc.ServerStreamingServer[machine.FileInfo]) error {
	written := m.cfg.Store.disks().Written
	for name := range m.loaderVariables() {
		modified := m.bootTime
		if name == "LoaderEntryDefault" && written.After(modified) {
			// The interval is in the machine's own time, which passes faster than the clock.
			speed := float64(time.Hour) / float64(m.pace.Of(time.Hour))
			modified = m.bootTime.Add(time.Duration(speed * float64(written.Sub(m.bootTime))))
		}
		file := name + loaderVendor
		if err := srv.Send(&machine.FileInfo{Name: path.Join(efiDirectory, file), RelativeName: file, Modified: modified.Unix()}); err != nil {
			return err
		}
	}
	return nil
}
