package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/operate/diagnose"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/web/ui"
)

// fleetTimeout is how long the Git server may take before the checkout is read instead.
const fleetTimeout = 10 * time.Second

var errNoIdentity = failure.New(errors.New("this needs the cluster's secrets"), "start 'ichor ui' with --age-identity")

// openFleet reads the watched branch for a request that needs a cluster's secrets, or the applied
// commit if the branch lacks the machine. An empty name stands for all machines.
func (s *Server) openFleet(ctx context.Context, cluster, machine string) (*submit.Workspace, error) {
	if len(s.config.IdentityFiles) == 0 {
		return nil, errNoIdentity
	}
	if !ui.ValidName(cluster) {
		return nil, fmt.Errorf("%q is not a valid name", cluster)
	}
	gitCtx, cancel := context.WithTimeout(ctx, fleetTimeout)
	defer cancel()
	workspace, err := submit.OpenWorkspace(gitCtx, s.config.Workspace)
	if err != nil {
		return nil, err
	}
	stateCtx, cancel := context.WithTimeout(ctx, fleetTimeout)
	defer cancel()
	workspace.Reveal(stateCtx, s.config.Store, cluster, machine)
	return workspace, nil
}

// inspection is one request for a view of a machine.
type inspection struct {
	workspace *submit.Workspace
	cluster   *diagnose.Cluster
	machine   *schema.TalosMachine
	query     ui.LogQuery
}

var views = map[string]func(*inspection, context.Context) (ui.Report, error){
	ui.ViewServices: (*inspection).services, ui.ViewLogs: (*inspection).logs, ui.ViewConfig: (*inspection).config,
}

func (s *Server) handleInspect(w http.ResponseWriter, r *http.Request) {
	view := views[r.PathValue("view")]
	if view == nil {
		http.NotFound(w, r)
		return
	}
	query, err := ui.ParseLogQuery(r.PostForm)
	if err != nil {
		s.site.WriteError(w, http.StatusBadRequest, err)
		return
	}
	cluster := r.PathValue("cluster")
	ctx := nodeproxy.Select(r.Context(), cluster)
	i, err := s.openInspection(ctx, cluster, r.PathValue("machine"))
	if err != nil {
		s.site.WriteError(w, http.StatusUnprocessableEntity, err)
		return
	}
	defer i.close()
	i.query = query
	report, err := view(i, ctx)
	if err != nil {
		s.site.WriteError(w, http.StatusBadGateway, i.cluster.Scrubber.Error(err))
		return
	}
	report.Notes = append(report.Notes, i.workspace.Warnings...)
	s.site.WriteReport(w, report)
}

func (s *Server) openInspection(ctx context.Context, cluster, machine string) (*inspection, error) {
	workspace, err := s.openFleet(ctx, cluster, machine)
	if err != nil {
		return nil, err
	}
	i := &inspection{workspace: workspace}
	i.machine, err = access.FindMachine(workspace.Fleet, cluster, machine)
	if err != nil {
		err = workspace.ExplainMissing(fmt.Errorf("the repository has no machine %s of %s", machine, cluster))
	} else {
		i.cluster, err = diagnose.Open(workspace.Fleet, cluster, s.config.IdentityFiles)
	}
	if err != nil {
		workspace.Close()
		return nil, err
	}
	return i, nil
}

func (i *inspection) close() {
	_ = i.cluster.Close()
	i.workspace.Close()
}

func (i *inspection) logs(ctx context.Context) (report ui.Report, err error) {
	node, err := i.cluster.Connect(ctx, i.machine, secretbundle.RoleReader)
	if err != nil {
		return report, err
	}
	defer node.Close()
	text := ui.Text{Title: cmp.Or(i.query.Name, "Log"), Empty: "The log is empty.", Log: true}
	err = node.Logs(ctx, diagnose.LogOptions{Name: i.query.Name, Tail: i.query.Tail, Previous: i.query.Previous},
		func(line string) { text.Lines = append(text.Lines, line) }, func(note string) { report.Notes = append(report.Notes, note) })
	if err != nil { // The list of logs and the lines so far are still useful.
		report.Problems = []ui.Problem{{Message: i.cluster.Scrubber.Text(err.Error())}}
	}
	if err == nil || len(text.Lines) > 0 {
		report.Texts = []ui.Text{text}
	}
	report.Logs = node.LogNames(ctx)
	return report, nil
}

// config shows the config in Git even if the machine does not respond.
func (i *inspection) config(ctx context.Context) (report ui.Report, err error) {
	var config diagnose.Config
	pending := ui.Text{Title: "Differences from Git", Caption: "− on the machine, + in Git", Diff: true, Empty: "Not known, because no active config could be read from the machine."}
	if node, unreachable := i.cluster.Connect(ctx, i.machine, secretbundle.RoleReader); unreachable != nil {
		report.Problems = []ui.Problem{{Message: i.cluster.Scrubber.Text(unreachable.Error())}}
		config, err = i.cluster.DesiredConfig(i.machine)
	} else {
		defer node.Close()
		config, err = node.Config(ctx)
	}
	if err != nil {
		return report, err
	}
	if config.Compared {
		pending.Empty = "None. The active config matches Git, apart from versions that an upgrade changes."
	}
	if config.Diff != "" {
		pending.Lines = lines([]byte(config.Diff))
	}
	report.Texts = []ui.Text{pending, {Title: "Config in Git, with secrets hidden", Caption: i.workspace.ReadAt, Lines: lines([]byte(config.Desired))}}
	return report, nil
}

func (i *inspection) services(ctx context.Context) (ui.Report, error) {
	node, err := i.cluster.Connect(ctx, i.machine, secretbundle.RoleReader)
	if err != nil {
		return ui.Report{}, err
	}
	defer node.Close()
	d, err := node.Describe(ctx)
	if err != nil {
		return ui.Report{}, err
	}
	return reportOf(d), nil
}

func reportOf(d *diagnose.Description) (report ui.Report) {
	logURL := func(name string) string { return ui.LogURL(d.Cluster, d.Name, name) }
	for _, p := range d.Problems {
		report.Problems = append(report.Problems, ui.Problem{Message: p.Message, LogURL: logURL(p.Log)})
	}
	if d.Mode == string(talos.ModeMaintenance) {
		report.Notes = append(report.Notes, d.Name+" is in maintenance mode.")
	}
	for _, text := range d.Unavailable {
		report.Notes = append(report.Notes, "Unavailable: "+text)
	}
	report.Tables = []ui.Table{
		table("Services", "Service,State,Health", d.Services, func(s diagnose.Service) ui.Row {
			bad := s.Health == "unhealthy" || s.State == "Failed"
			return ui.Row{Name: s.Name, URL: logURL(s.Name), Detail: s.Message, Status: s.State, Good: s.State == "Running", Bad: bad, Cells: []string{s.Health}}
		}),
		table("Static pods", "Pod,State,Restarts", d.StaticPods, func(p diagnose.StaticPod) ui.Row {
			if p.State == "Running" && !p.Ready {
				p.State = "NotReady"
			}
			return ui.Row{Name: p.Name, URL: logURL(p.Name), Detail: p.Image, Status: p.State, Good: p.Ready, Bad: !p.Ready, Cells: []string{strconv.Itoa(p.Restarts)}}
		}),
		table("Node conditions", "Condition,Status,Reason", d.Conditions, func(c diagnose.Condition) ui.Row {
			good := c.Status != "Unknown" && (c.Type == "Ready") == (c.Status == "True")
			return ui.Row{Name: c.Type, Detail: c.Message, Status: c.Status, Good: good, Bad: !good && c.Type == "Ready", Cells: []string{c.Reason}}
		}),
		table("Volumes", "Volume,Phase,Location,Size", d.NotableVolumes(), func(v diagnose.Volume) ui.Row {
			return ui.Row{Name: v.ID, Detail: v.Message, Status: v.Phase, Good: v.Phase == "ready", Bad: v.Phase == "failed", Cells: []string{v.Location, size(v.Size)}}
		}),
		table("Disks", "Disk,,Model,Size", d.Disks, func(k diagnose.Disk) ui.Row {
			return ui.Row{Name: k.Path, Detail: strings.Join(k.Contents, ", "), Cells: []string{strings.TrimSpace(fmt.Sprint(k.Model, " ", k.Serial)), size(k.Size)}}
		}),
		table("Extensions", "Extension,,Version", d.Extensions, func(e diagnose.Extension) ui.Row {
			return ui.Row{Name: e.Name, Cells: []string{e.Version}}
		}),
	}
	return report
}

func table[T any](title, columns string, items []T, row func(T) ui.Row) ui.Table {
	t := ui.Table{Title: title, Columns: strings.Split(columns, ",")}
	for _, item := range items {
		t.Rows = append(t.Rows, row(item))
	}
	return t
}

func size(bytes uint64) string {
	if bytes == 0 {
		return ""
	}
	return bytesize.Text(bytes)
}
