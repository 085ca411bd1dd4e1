package approval

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
	"ichor.maesh.dev/talos/render"
)

// Identities loads the user's keys. It is called only for an encrypted patch, because it may ask for a passphrase.
type Identities func() (*sealed.Identities, error)

// predictInstall fails if it cannot show the disk that Talos would be installed on.
func (c *Candidate) predictInstall(fleet *schema.Fleet, cluster *schema.TalosCluster, identities Identities) error {
	name := c.Machine.Metadata.Name
	install, err := installDiskOf(fleet, cluster, c.Machine, identities)
	c.Install = installdisk.Predict(c.Machine, install, c.Disks)
	if c.Install.Outcome == installdisk.StartsTalos || c.Install.Outcome == installdisk.ReusesData {
		c.OtherDisk = c.otherDisk(install.Selected)
		return nil
	}
	if install.Selected.Name != "" || err == nil {
		return nil
	}
	if sealed.LacksIdentity(err) {
		return failure.Refuse(fmt.Errorf("cannot show the install disk of %s, because an encrypted patch may select it", name),
			"set spec.install.disk in "+c.Machine.Source.File+", or set ICHOR_AGE_IDENTITY to a key that decrypts the patch")
	}
	return failure.Refuse(fmt.Errorf("cannot show the install disk of %s: %w", name, err), "run 'ichor validate' and correct the errors")
}

// installDiskOf reads the rendered config. If that fails, it also returns the declared disk, because the
// agent installs on no other.
func installDiskOf(fleet *schema.Fleet, cluster *schema.TalosCluster, m *schema.TalosMachine, identities Identities) (render.InstallDisk, error) {
	declared := render.InstallDisk{}.For(cluster, m)
	declared.Selected = declared.Declared
	declared.Shown = declared.Declared.Name
	bundle, err := standInBundle()
	if err != nil {
		return declared, err
	}
	options := render.Options{Read: fleet.ReadRef}
	rendered, err := render.Render(cluster, m, bundle, options)
	if sealed.LacksIdentity(err) {
		options.Identities, _ = identities() // Without them, the first error is repeated.
		rendered, err = render.Render(cluster, m, bundle, options)
	}
	if err != nil {
		return declared, err
	}
	return rendered.InstallDisk(cluster, m), nil
}

// otherDisk returns the disk that holds Talos if the config selects another, or "".
func (c Candidate) otherDisk(selected render.DiskChoice) string {
	for _, disk := range c.Disks {
		if slices.Contains(c.Install.Disks, disk.Path) && installdisk.Rejects(selected, disk) {
			return disk.Path
		}
	}
	return ""
}

// DiskRefused reports whether the agent would withhold the config, whatever its state says.
func (c Candidate) DiskRefused() bool {
	return c.Install.Outcome == installdisk.Refused || c.Install.Outcome == installdisk.Overridden
}

func (c Candidate) diskWarning() string {
	if c.DiskRefused() {
		return "the agent will not install it: " + display.Text(c.Install.Problem)
	}
	switch c.Install.Outcome {
	case installdisk.Erases:
		return "spec.install.wipe is set: the data on " + c.Install.Disks[0] + " will be erased"
	case installdisk.ReusesData:
		return "it has the data of an earlier installation; that is kept if the machine still belongs to this cluster, and refused otherwise"
	}
	return ""
}

// DescribeDisks returns one line for each disk.
func (c Candidate) DescribeDisks() (lines []string) {
	for _, disk := range c.Disks {
		parts := []string{disk.Path, bytesize.Text(disk.Size), disk.Model, disk.Serial, cmp.Or(strings.Join(disk.Contents, ", "), "empty")}
		line := strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ", ")
		if slices.Contains(c.Install.Disks, disk.Path) {
			line += " (" + c.diskRole() + ")"
		}
		lines = append(lines, line)
	}
	return lines
}

func (c Candidate) diskRole() string {
	if c.Install.Outcome == installdisk.StartsTalos || c.Install.Outcome == installdisk.ReusesData {
		return "has Talos"
	}
	if len(c.Install.Disks) > 1 {
		return "possible install disk"
	}
	return "install disk"
}
