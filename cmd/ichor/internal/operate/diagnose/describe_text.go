package diagnose

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/bytesize"
)

// Text formats the description for a file. Problems come first.
func (d *Description) Text() string {
	var text strings.Builder
	d.print(&text)
	return text.String()
}

// WriteText writes the description, fitted to the terminal if out is one.
func (d *Description) WriteText(out io.Writer) error {
	var text strings.Builder
	d.print(screen.New(&text, screen.SizeOf(out)))
	_, err := io.WriteString(screen.Verbatim(out), text.String())
	return err
}

func (d *Description) print(out io.Writer) {
	fmt.Fprintf(out, "machine %s of %s at %s: %s, Talos %s\n", d.Name, d.Cluster, d.Address, cmp.Or(d.Stage, d.Mode), cmp.Or(d.TalosVersion, "(unknown)"))
	fmt.Fprintf(out, "  hostname %s, UUID %s\n", cmp.Or(d.Hostname, "(none)"), cmp.Or(d.UUID, "(unknown)"))
	if d.Cordoned {
		fmt.Fprintln(out, "  its Node is cordoned")
	}
	section(out, "Problems", "", d.Problems, func(p Problem) []any { return []any{p.Message + "; run '" + p.Command + "'"} })
	section(out, "Services", "NAME STATE HEALTH MESSAGE", d.Services, func(s Service) []any { return []any{s.Name, s.State, s.Health, s.Message} })
	section(out, "Static pods", "NAME STATE READY RESTARTS IMAGE", d.StaticPods, func(p StaticPod) []any {
		return []any{p.Name, p.State, p.Ready, p.Restarts, p.Image}
	})
	if e := d.Etcd; e != nil {
		fmt.Fprintf(out, "\netcd:\n  member %s, leader %s, database %s (%s in use)\n", e.ID, cmp.Or(e.Leader, "(none)"), bytesize.Text(e.DBSize), bytesize.Text(e.DBSizeInUse))
		for _, text := range e.Errors {
			fmt.Fprintf(out, "  error: %s\n", text)
		}
		section(out, "etcd members", "ID NAME LEARNER PEERS", e.Members, func(m Member) []any { return []any{m.ID, m.Name, m.Learner, m.PeerURLs} })
	}
	section(out, "Node conditions", "TYPE STATUS REASON MESSAGE", d.Conditions, func(c Condition) []any { return []any{c.Type, c.Status, c.Reason, c.Message} })
	section(out, "Disks", "PATH SIZE MODEL SERIAL CONTENTS", d.Disks, func(k Disk) []any { return []any{k.Path, k.Size, k.Model, cmp.Or(k.Serial, k.WWID), k.Contents} })
	section(out, "Volumes", "ID PHASE LOCATION SIZE MESSAGE", d.NotableVolumes(), func(v Volume) []any { return []any{v.ID, v.Phase, v.Location, v.Size, v.Message} })
	interfaces := slices.DeleteFunc(slices.Clone(d.Interfaces), func(i Interface) bool { return len(i.Addresses) == 0 })
	section(out, "Interfaces", "NAME STATE ADDRESSES", interfaces, func(i Interface) []any { return []any{i.Name, i.State, i.Addresses} })
	section(out, "Extensions", "NAME VERSION", d.Extensions, func(e Extension) []any { return []any{e.Name, e.Version} })
	section(out, "Unavailable", "", d.Unavailable, func(text string) []any { return []any{text} })
}

// NotableVolumes omits Talos's dozens of directories and overlays, unless they fail.
func (d *Description) NotableVolumes() []Volume {
	return slices.DeleteFunc(slices.Clone(d.Volumes), func(v Volume) bool {
		return v.Phase == "ready" && !strings.HasPrefix(v.ID, "u-") && slices.Contains([]string{"directory", "overlay", "symlink"}, v.Type)
	})
}

// section writes a table, unless it has no rows. A uint64 is a size.
func section[T any](out io.Writer, title, header string, rows []T, cells func(T) []any) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(out, "\n%s:\n", title)
	table := screen.NewTable(out)
	if header != "" {
		fmt.Fprintln(table, "  "+strings.ReplaceAll(header, " ", "\t"))
	}
	for _, row := range rows {
		texts := xslices.Map(cells(row), func(cell any) string { return cmp.Or(cellText(cell), "-") })
		fmt.Fprintln(table, "  "+strings.Join(texts, "\t"))
	}
	table.Flush()
}

func cellText(cell any) string {
	switch v := cell.(type) {
	case []string:
		return strings.Join(v, ", ")
	case uint64:
		if v == 0 {
			return ""
		}
		return bytesize.Text(v)
	}
	return fmt.Sprint(cell)
}
