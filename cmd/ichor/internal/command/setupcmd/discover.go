package setupcmd

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/addresses"
	"ichor.maesh.dev/cmd/ichor/internal/author/approval"
	"ichor.maesh.dev/cmd/ichor/internal/author/discovery"
	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// discoverFlags are the command line of discover.
type discoverFlags struct {
	cluster, role, output string
	timeout               time.Duration
	parallel              int
	// names maps addresses to the names given as NAME=ADDRESS.
	names map[string]string
	// clusterGiven is false if cluster is the default.
	clusterGiven bool
}

// discoveredMachine is what `ichor discover -o json` prints of a machine. Its form is stable.
type discoveredMachine struct {
	Endpoint     string           `json:"endpoint"`
	UUID         string           `json:"uuid"`
	Fingerprint  string           `json:"fingerprint"`
	Hostname     string           `json:"hostname,omitempty"`
	Addresses    []string         `json:"addresses,omitempty"`
	TalosVersion string           `json:"talosVersion,omitempty"`
	InstallImage string           `json:"installImage,omitempty"`
	Extensions   string           `json:"extensions,omitempty"`
	SecureBoot   bool             `json:"secureBoot,omitempty"`
	Disks        []discoveredDisk `json:"disks,omitempty"`

	seen talos.Observation
}

type discoveredDisk struct {
	Path     string   `json:"path"`
	Size     uint64   `json:"size"`
	Model    string   `json:"model,omitempty"`
	Serial   string   `json:"serial,omitempty"`
	WWID     string   `json:"wwid,omitempty"`
	ReadOnly bool     `json:"readOnly,omitempty"`
	Contents []string `json:"contents,omitempty"`
}

func DiscoverCommand(a *cli.App) *cobra.Command {
	f := &discoverFlags{}
	cmd := &cobra.Command{
		Use:   "discover ADDRESS|CIDR...",
		Short: "Find machines in maintenance mode and print their YAML",
		Long: `Probes addresses or networks, and prints a TalosMachine with the UUID, fingerprint and disks of each
machine in maintenance mode. NAME=ADDRESS also sets the machine's name and hostname. Save the output
in the repository, then run 'ichor approve'.

Addresses that time out are retried once, unless that would take over three minutes. Raise
--parallel for networks larger than a /20. Exits 1 if no machine is found.`,
		Example: "  ichor discover 10.0.0.0/24\n  ichor discover 10.0.0.11 10.0.0.12 --cluster prod --role controlplane > machines.yaml",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.clusterGiven = cmd.Flags().Changed("cluster")
			return runDiscover(cmd.Context(), a, f, args)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.cluster, "cluster", "prod", "cluster that the machines will join; the only cluster of the current checkout replaces the default")
	flags.StringVar(&f.role, "role", "", "controlplane or worker (default: worker)")
	cli.AddOutput(flags, &f.output, "yaml", "json")
	flags.DurationVar(&f.timeout, "timeout", 2*time.Second, "connection timeout for each address")
	flags.IntVar(&f.parallel, "parallel", 64, "number of addresses to probe at once")
	return cmd
}

func runDiscover(ctx context.Context, a *cli.App, f *discoverFlags, args []string) error {
	switch {
	case f.role != "" && f.role != string(schema.RoleControlPlane) && f.role != string(schema.RoleWorker):
		return failure.New(fmt.Errorf("unknown --role %s", f.role), "use controlplane or worker")
	case f.parallel < 1 || f.parallel > 1024:
		return failure.New(fmt.Errorf("--parallel %d is out of range", f.parallel), "use a number from 1 to 1024")
	case f.timeout <= 0:
		return failure.New(fmt.Errorf("--timeout %s must be positive", f.timeout), "use a duration such as 2s")
	}
	if err := f.takeNames(args); err != nil {
		return err
	}
	list, err := addresses.Expand(args)
	if err != nil {
		return failure.New(err, "")
	}
	found, err := askAll(ctx, a, f, list)
	if err != nil {
		return err
	}
	if err := printDiscovered(a, f, found); err != nil {
		return err
	}
	if len(found) == 0 {
		return failure.Refuse(fmt.Errorf("no machine in maintenance mode found at %s", plural.Of(len(list), "address", "addresses")),
			"boot the machines from a Talos image, check that port 50000 is reachable, or increase --timeout")
	}
	return nil
}

// takeNames replaces each NAME=ADDRESS argument with its address, and records the name.
func (f *discoverFlags) takeNames(args []string) error {
	f.names = map[string]string{}
	for n, arg := range args {
		if name, address, named := strings.Cut(arg, "="); named {
			list, err := addresses.Expand([]string{address})
			if err != nil || len(list) != 1 || name == "" {
				return failure.New(fmt.Errorf("%q does not name one machine", arg), "use NAME=ADDRESS, as in w-2=10.0.0.22")
			}
			f.names[list[0].Text], args[n] = name, address
		}
	}
	return nil
}

func (f *discoverFlags) scan() discovery.Scan {
	return discovery.Scan{Parallel: f.parallel, Timeout: f.timeout}
}

// askAll asks every address and gives the machines in maintenance mode, in the order of their addresses.
func askAll(ctx context.Context, a *cli.App, f *discoverFlags, list []addresses.Address) ([]discoveredMachine, error) {
	scan := f.scan()
	scan.Progress = func(done <-chan struct{}, asked *atomic.Int64, all int, again string) <-chan struct{} {
		return reportProgress(a, done, asked, all, again)
	}
	answers, once, err := scan.AskTwice(ctx, list, func(address string) discovery.Probe { return discovery.Ask(ctx, a.Clock, f.timeout, address) })
	if err != nil {
		return nil, err
	}
	silent := 0
	var found []discoveredMachine
	uuids := map[string]string{}
	for i, answer := range answers {
		where := list[i].Text
		if answer.Mode != talos.ModeMaintenance || !isUUID(answer.UUID) {
			if answer.Port == discovery.PortTimedOut && !list[i].Named {
				silent++
			} else if list[i].Named || answer.Port != discovery.PortClosed {
				fmt.Fprintf(a.Err, "%s: %s\n", a.Clean(where), a.Clean(discovery.ProbeFailure(answer)))
			}
			continue
		}
		if other, twice := uuids[answer.UUID]; twice {
			fmt.Fprintf(a.Err, "%s and %s have the same UUID %s: they are the same machine, or their firmware does "+
				"not set unique UUIDs\n", a.Clean(other), a.Clean(where), answer.UUID)
		}
		uuids[answer.UUID] = where
		found = append(found, describe(a, where, answer))
	}
	if silent > 0 {
		fmt.Fprintln(a.Err, f.silentText(silent, once))
	}
	return found, nil
}

// silentText says how many addresses of networks took no connection.
func (f *discoverFlags) silentText(silent int, once bool) string {
	text := fmt.Sprintf("%s did not respond within %s", plural.Of(silent, "address", "addresses"), f.timeout)
	if once {
		return text + fmt.Sprintf("; skipped the retry, which would take %s; for slow hosts, increase --timeout and "+
			"--parallel", f.scan().Duration(silent))
	}
	return text + " (tried twice); for slow hosts, increase --timeout"
}

func isUUID(text string) bool {
	return regexp.MustCompile(`^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`).MatchString(text)
}

// describe takes what is printed of a machine, without what could act on a terminal.
func describe(a *cli.App, endpoint string, o discovery.Probe) discoveredMachine {
	m := discoveredMachine{Endpoint: endpoint, UUID: strings.ToLower(o.UUID), Fingerprint: a.Clean(o.Fingerprint),
		Hostname: a.Clean(o.Hostname), TalosVersion: a.Clean(o.TalosVersion), InstallImage: o.Installation.FactoryImage(),
		Extensions: a.Clean(o.Installation.Extensions), SecureBoot: o.Installation.SecureBoot == fact.Yes}
	m.seen = o.Observation
	m.Addresses = xslices.Map(o.Addresses, a.Clean)
	for _, d := range o.Disks {
		disk := discoveredDisk{Path: a.Clean(d.Path), Size: d.Size, Model: a.Clean(d.Model), Serial: a.Clean(d.Serial), WWID: a.Clean(d.WWID), ReadOnly: d.ReadOnly}
		disk.Contents = xslices.Map(d.Contents, a.Clean)
		m.Disks = append(m.Disks, disk)
	}
	return m
}

func printDiscovered(a *cli.App, f *discoverFlags, found []discoveredMachine) error {
	if f.output == "json" {
		if found == nil {
			found = []discoveredMachine{}
		}
		return status.WriteJSON(a.Out, found)
	}
	fleet, _ := cli.LoadTree(a.Fleet.Dir, a.Paths...) // 'ichor validate' reports the problems.
	if !f.clusterGiven && len(fleet.Clusters) == 1 {
		f.cluster = fleet.Clusters[0].Metadata.Name
	}
	for i, m := range found {
		name := cmp.Or(f.names[m.Endpoint], "m-"+m.UUID[len(m.UUID)-12:])
		document := scaffold.Machine{
			Name: name, Hostname: name, Cluster: f.cluster, Role: schema.Role(f.role),
			Endpoint: m.Endpoint, UUID: m.UUID, Fingerprint: m.Fingerprint, Notes: notes(m),
		}
		if f.role == "" {
			document.Role, document.RoleIsGuessed = schema.RoleWorker, true
		}
		document.InstallImage = approval.OwnImage(fleet, document, m.seen)
		text, err := document.YAML()
		if err != nil {
			return failure.New(err, "")
		}
		if i > 0 {
			fmt.Fprintln(a.Out, "---")
		}
		if _, err := a.Data().Write(text); err != nil {
			return failure.New(fmt.Errorf("printing: %w", err), "")
		}
	}
	return nil
}

// notes tell what a person wants to know before giving the machine a name and a disk.
func notes(m discoveredMachine) []string {
	var about []string
	if m.Hostname != "" {
		about = append(about, m.Hostname)
	}
	if m.TalosVersion != "" {
		about = append(about, "Talos "+m.TalosVersion)
	}
	if m.SecureBoot {
		about = append(about, "Secure Boot")
	}
	if len(m.Addresses) > 0 {
		about = append(about, "addresses "+strings.Join(m.Addresses, " "))
	}
	var lines []string
	if len(about) > 0 {
		lines = append(lines, strings.Join(about, ", "))
	}
	if m.Extensions != "" {
		lines = append(lines, "extensions "+m.Extensions)
	}
	for _, d := range m.Disks {
		line := fmt.Sprintf("disk %s, %s", d.Path, bytesize.Text(d.Size))
		for _, part := range []struct{ name, value string }{{"model", d.Model}, {"serial", d.Serial}, {"wwid", d.WWID}} {
			if part.value != "" {
				line += ", " + part.name + " " + part.value
			}
		}
		if d.ReadOnly {
			line += ", read-only"
		}
		if len(d.Contents) > 0 {
			line += ", contains " + strings.Join(d.Contents, ", ")
		} else {
			line += ", empty"
		}
		lines = append(lines, line)
	}
	return lines
}

// reportProgress says every two seconds how far it is: on one line of a terminal, on lines of their own elsewhere. The channel
// that it gives is closed once it has said its last word after done.
func reportProgress(a *cli.App, done <-chan struct{}, asked *atomic.Int64, all int, again string) <-chan struct{} {
	finished := make(chan struct{})
	ticker := a.Clock.NewTicker(2 * time.Second)
	go func() {
		defer close(finished)
		defer ticker.Stop()
		said := false
		for {
			select {
			case <-done:
				if said && a.Interactive {
					fmt.Fprint(a.Err, "\r\x1b[K")
				}
				return
			case <-ticker.C():
				said = true
				if a.Interactive {
					fmt.Fprintf(a.Err, "\r\x1b[Kprobed %d of %d addresses%s", asked.Load(), all, again)
				} else {
					fmt.Fprintf(a.Err, "probed %d of %d addresses%s\n", asked.Load(), all, again)
				}
			}
		}
	}()
	return finished
}
