package backupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
)

func backupListCommand(a *cli.App) *cobra.Command {
	f := &cli.BackupFlags{}
	var output string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List snapshots and report problems",
		Long: `Compares the bucket with the backup index, newest snapshot first. A snapshot may be marked:

  missing      in the index, but absent from the bucket or modified
  deleting     expired by the retention policy
  unlisted     claims to belong to this cluster, but is not in the index
  foreign      belongs to another or an unknown cluster
  pre-restore  holds the data that a restore replaced; used only when named

Exits 1 if a snapshot is missing or foreign, the index is not authentic, or there are no snapshots.`,
		Example: `  ichor backup list --fleet . --cluster prod --age-identity key.txt
  ichor backup list --bundle secrets.age --age-identity key.txt --from s3://talos-backups/prod --s3-endpoint https://s3.example.com`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return listBackups(a, cmd, f, output) },
	}
	f.Add(cmd)
	cli.AddOutput(cmd.Flags(), &output, "table", "json")
	return cmd
}

// backupList is list's answer in JSON.
type backupList struct {
	Location string `json:"location"`
	Cluster  string `json:"cluster"`
	// Index is "checked", "missing", or why it can't be trusted.
	Index     string           `json:"index"`
	Restoring bool             `json:"restoreMarker"`
	Snapshots []listedSnapshot `json:"snapshots"`
}

// listedSnapshot is a snapshot in a list; those that the index doesn't know have a name, a time and a size alone.
type listedSnapshot struct {
	Name              string              `json:"name"`
	Time              time.Time           `json:"time"`
	AgeSeconds        int64               `json:"ageSeconds"`
	Size              int64               `json:"size,omitempty"`
	SealedSize        int64               `json:"sealedSize"`
	SHA256            string              `json:"sha256,omitempty"`
	Revision          int64               `json:"revision,omitempty"`
	Member            string              `json:"member,omitempty"`
	TalosVersion      string              `json:"talosVersion,omitempty"`
	KubernetesVersion string              `json:"kubernetesVersion,omitempty"`
	Drill             *backup.DrillResult `json:"drill,omitempty"`
	PreRestore        bool                `json:"preRestore,omitempty"`
	PreUpgrade        bool                `json:"preUpgrade,omitempty"`
	Requested         bool                `json:"requested,omitempty"`
	// State is "listed", "missing", "deleting", "unlisted" or "foreign".
	State string `json:"state"`
}

func listBackups(a *cli.App, cmd *cobra.Command, f *cli.BackupFlags, output string) error {
	if err := f.Load(a, cmd); err != nil {
		return err
	}
	destination, err := f.Source.Destination(cmd.Context())
	if err != nil {
		return err
	}
	defer func() { _ = destination.Close() }()
	contents, err := destination.Look(cmd.Context())
	if err != nil {
		return f.Source.Fail(err)
	}
	answer := backupList{Location: destination.Location(), Cluster: f.Source.Owner.ClusterID, Index: "checked", Restoring: contents.Marker,
		Snapshots: listedOf(contents, a.Clock.Now())}
	switch {
	case contents.IndexProblem != nil:
		answer.Index = f.Source.Scrubber.Text(contents.IndexProblem.Error())
	case !contents.Indexed:
		answer.Index = "missing"
	}
	if output == "json" {
		err = status.WriteJSON(a.Out, answer)
	} else if len(answer.Snapshots) > 0 {
		err = printBackups(a, answer)
	}
	if err != nil {
		return failure.New(err, "")
	}
	return f.Source.Fail(problemOf(answer, contents))
}

// problemOf is what is wrong with a destination as a whole.
func problemOf(answer backupList, contents backup.Contents) error {
	var problems []string
	if contents.IndexProblem != nil {
		problems = append(problems, answer.Index)
	} else if !contents.Indexed && len(answer.Snapshots) > 0 {
		problems = append(problems, "the index etcd-index.json is missing, so the snapshots cannot be authenticated; "+
			"check who can write to the destination")
	}
	if missing := contents.Missing(); len(missing) > 0 {
		problems = append(problems, fmt.Sprintf("%s missing or modified (first: %s); check who can write to the destination",
			plural.Of(len(missing), "indexed snapshot is", "indexed snapshots are"), missing[0]))
	}
	if foreign := contents.Foreign; len(foreign) > 0 {
		problems = append(problems, fmt.Sprintf("%s not from this cluster (first: %s); move them away, or give this "+
			"backup its own prefix",
			plural.Of(len(foreign), "snapshot is", "snapshots are"), foreign[0]))
	}
	switch {
	case len(problems) > 0:
		return failure.Refuse(errors.New(strings.Join(problems, "; ")), "see docs/backups.md")
	case len(answer.Snapshots) == 0:
		return failure.Refuse(fmt.Errorf("%s contains no snapshots", backup.DisplayLocation(answer.Location)), "check the bucket and prefix, or the "+
			"directory; it usually ends in the cluster's name")
	}
	return nil
}

// listedOf puts what the index lists and what else is there into one list, newest first.
func listedOf(contents backup.Contents, now time.Time) []listedSnapshot {
	list := []listedSnapshot{}
	for _, s := range contents.Snapshots {
		one := listedSnapshot{Name: s.Name, Time: s.Time, Size: s.Size, SealedSize: s.SealedSize, SHA256: s.SHA256, Revision: s.Revision, Member: s.Member,
			TalosVersion: s.TalosVersion, KubernetesVersion: s.KubernetesVersion, Drill: s.Drill, PreRestore: s.PreRestore, PreUpgrade: s.PreUpgrade,
			Requested: s.Requested, State: "listed"}
		switch {
		case s.Deleting:
			one.State = "deleting"
		case s.Missing:
			one.State = "missing"
		}
		list = append(list, one)
	}
	add := func(names []string, state string) {
		for _, name := range names {
			at, _ := backup.ParseName(name)
			list = append(list, listedSnapshot{Name: name, Time: at, SealedSize: contents.Sizes[name], State: state})
		}
	}
	add(contents.Unlisted, "unlisted")
	add(contents.Foreign, "foreign")
	for n := range list {
		list[n].AgeSeconds = int64(now.Sub(list[n].Time).Seconds())
	}
	slices.SortStableFunc(list, func(x, y listedSnapshot) int { return strings.Compare(y.Name, x.Name) })
	return list
}

func printBackups(a *cli.App, answer backupList) error {
	table := a.Table("REVISION", "KUBERNETES", "TALOS", "SIZE", "AGE", "DRILLED")
	fmt.Fprintln(table, "NAME\tAGE\tSIZE\tREVISION\tTALOS\tKUBERNETES\tDRILLED\tSTATE")
	for _, s := range answer.Snapshots {
		size, revision := bytesize.Text(s.SealedSize), "-"
		if s.Revision > 0 {
			size, revision = bytesize.Text(s.Size), fmt.Sprint(s.Revision)
		}
		state := s.State + SnapshotLabel(s.PreRestore, s.PreUpgrade, s.Requested)
		if s.Drill != nil && !s.Drill.Passed && screen.Columns(a.Out) > 0 { // A terminal may omit DRILLED.
			state += ", drill FAILED"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", s.Name, SnapshotAge(time.Duration(s.AgeSeconds)*time.Second), size, revision,
			cmp.Or(a.Clean(s.TalosVersion), "-"), cmp.Or(a.Clean(s.KubernetesVersion), "-"), DrilledText(s.Drill), state)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if answer.Restoring {
		fmt.Fprintln(a.Err, "the destination contains a restore marker (etcd-restore.marker.json)")
	}
	return nil
}

func SnapshotLabel(preRestore, preUpgrade, requested bool) string {
	switch {
	case preRestore:
		return " (pre-restore)"
	case preUpgrade:
		return " (pre-upgrade)"
	case requested:
		return " (requested)"
	}
	return ""
}

func DrilledText(d *backup.DrillResult) string {
	switch {
	case d == nil:
		return "no"
	case !d.Passed:
		return "FAILED " + d.At.UTC().Format(time.DateOnly)
	}
	return d.At.UTC().Format(time.DateOnly)
}

// SnapshotAge points out a snapshot whose time comes from a wrong clock.
func SnapshotAge(age time.Duration) string {
	if age < 0 {
		return "in the future"
	}
	return duration.Age(age)
}
