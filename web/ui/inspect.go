package ui

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/report/status"
)

// The views of a machine that `ichor ui` reads from its Talos API. A Site serves only their frames.
// The script then requests the content with a POST, which needs the session's second secret.
const (
	ViewServices = "services"
	ViewLogs     = "logs"
	ViewConfig   = "config"
)

var viewTitles = map[string]string{ViewServices: "Services", ViewLogs: "Logs", ViewConfig: "Config"}

// The bounds of a Report.
const (
	maxRows      = 200
	maxLineBytes = 4000
	maxTextBytes = 1 << 20
)

// Report is what was read from a machine. Callers must redact the cluster's secrets.
type Report struct {
	// Problems are faults of the machine. Notes explain what is shown or missing.
	Problems []Problem
	Notes    []string
	Tables   []Table
	Texts    []Text
	// Logs are the names of the machine's logs.
	Logs []string
}

// Problem is a fault, and the URL of the log that explains it.
type Problem struct{ Message, LogURL string }

// Table lists objects such as services.
type Table struct {
	Title string
	// Columns name the object, its status and its cells.
	Columns []string
	Rows    []Row
	// Omitted counts the rows over the limit.
	Omitted int
}

// Row is an object in a Table.
type Row struct {
	Name, URL, Detail string
	Status            string
	// Good and Bad colour the status.
	Good, Bad bool
	Cells     []string
}

// Badge returns the status for a template.
func (r Row) Badge() any {
	switch {
	case r.Bad:
		return badge{r.Status, toneBad}
	case r.Good:
		return badge{r.Status, toneOK}
	}
	return badge{r.Status, toneIdle}
}

// Text is a log, a config or a diff.
type Text struct {
	Title, Caption string
	Lines          []string
	// Empty is shown if there are no lines.
	Empty string
	// Log keeps the end of a long text and scrolls to it. Diff colours added and removed lines.
	Log, Diff bool
	// Omitted counts the lines over the limit.
	Omitted int
}

// Class returns the CSS class of a line.
func (t Text) Class(line string) string {
	switch {
	case t.Diff && strings.HasPrefix(line, "+"):
		return "added"
	case t.Diff && strings.HasPrefix(line, "-"):
		return "removed"
	}
	return ""
}

func (t Text) bounded() Text {
	size := 0
	for n := range t.Lines {
		at := n
		if t.Log {
			at = len(t.Lines) - 1 - n
		}
		if size += min(len(t.Lines[at]), maxLineBytes) + 1; size <= maxTextBytes {
			continue
		}
		if t.Omitted = len(t.Lines) - n; t.Log {
			t.Lines = t.Lines[t.Omitted:]
		} else {
			t.Lines = t.Lines[:n]
		}
		break
	}
	return t
}

// WriteReport responds with the content of a view.
func (s *Site) WriteReport(w http.ResponseWriter, report Report) {
	report.Tables, report.Texts = slices.Clone(report.Tables), slices.Clone(report.Texts)
	for n, t := range report.Tables {
		report.Tables[n].Rows, report.Tables[n].Omitted = t.Rows[:min(len(t.Rows), maxRows)], max(len(t.Rows)-maxRows, 0)
	}
	for n, t := range report.Texts {
		report.Texts[n] = t.bounded()
	}
	report.Problems = report.Problems[:min(len(report.Problems), listLimit)]
	report.Notes = report.Notes[:min(len(report.Notes), listLimit)]
	report.Logs = report.Logs[:min(len(report.Logs), maxRows)]
	s.write(w, http.StatusOK, "inspect", "report", report)
}

// LogQuery selects a log. An empty name selects that of the failing component.
type LogQuery struct {
	Name     string
	Tail     int
	Previous bool
}

var tails = []int{200, 1000, 5000}

// ParseLogQuery reads the form of the Logs view.
func ParseLogQuery(form url.Values) (LogQuery, error) {
	q := LogQuery{Name: strings.TrimSpace(form.Get("log")), Tail: tails[0], Previous: form.Get("previous") != ""}
	if given := form.Get("tail"); given != "" {
		if q.Tail, _ = strconv.Atoi(given); q.Tail < 1 || q.Tail > slices.Max(tails) {
			return q, fmt.Errorf("the number of lines must be from 1 to %d", slices.Max(tails))
		}
	}
	if len(q.Name) > 600 {
		return q, errors.New("the name of the log is too long")
	}
	return q, nil
}

// LogURL returns the URL of a machine's log.
func LogURL(cluster, machine, log string) string {
	return MachineURL(cluster, machine) + "/" + ViewLogs + "?log=" + url.QueryEscape(log)
}

type inspectView struct {
	nodeHeader
	Log   LogQuery
	Tails []int
}

func (s *Site) inspectPage(p *page, r *http.Request, c *status.ClusterStatus) {
	name, view := r.PathValue("machine"), r.PathValue("view")
	m := xslices.Find(c.Machines, func(m status.MachineStatus) bool { return m.Name == name })
	query, err := ParseLogQuery(r.URL.Query())
	switch p.Live = false; {
	case m == nil:
		p.notFound("Machine", name)
	case viewTitles[view] == "":
		p.explain(http.StatusNotFound, "Page not found", "A machine has no such page.")
	case err != nil:
		p.explain(http.StatusBadRequest, "Invalid request", err.Error())
	default:
		v := inspectView{s.newNodeHeader(c, m, view), query, slices.Compact(slices.Sorted(slices.Values(append([]int{query.Tail}, tails...))))}
		p.Crumbs = append(p.Crumbs, Link{name, v.URL})
		p.show("inspect", viewTitles[view]+" · "+name+" · "+c.Name, v)
	}
}

// The files that `ichor ui` creates for a cluster.
const (
	DownloadKubeconfig = "kubeconfig"
	DownloadSupport    = "support"
)

type download struct{ ID, URL, Label, Help string }

// downloads omits the kubeconfig on a read-only site, because it permits changes.
func (s *Site) downloads(cluster string) (offered []download) {
	add := func(id, label, help string) {
		offered = append(offered, download{id, ClusterURL(cluster) + "/downloads/" + id, label, help})
	}
	if s.Inspect && s.Signer != nil {
		add(DownloadKubeconfig, "Kubeconfig", "Full access to Kubernetes for one hour")
	}
	if s.Inspect {
		add(DownloadSupport, "Support bundle", "Logs, status and redacted configs, encrypted")
	}
	return offered
}
