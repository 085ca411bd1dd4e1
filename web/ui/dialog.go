package ui

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
)

// dialogView is the form of an action. The script shows it in a dialog; it also works as a page.
type dialogView struct {
	Title, Help, Button string
	URL, Back           string
	Danger              bool
	// Signing is false on a read-only site.
	Signing bool
	// Subject holds the hidden fields that identify what is acted on.
	Subject   url.Values
	Options   []option
	HasReason bool
	// For a restore: the snapshots, the preselected one, and the control planes that are not Ready.
	Snapshots []snapshotRow
	Selected  string
	Down      []string
	Review    Review
}

// Review is the part of a dialog that follows from its options.
type Review struct {
	Command string
	// Plan is nil until the action has been planned.
	Plan *Plan
	// Notes are warnings about the planning itself.
	Notes []string
	// SubmitURL is empty if the plan cannot be submitted.
	SubmitURL string
	Key       string
}

// Plan is what the user approves. If any of it changes, it must be reviewed again.
type Plan struct {
	opplan.OperationPlan
	// Facts describe a machine that is being approved.
	Facts []Fact
	// File is the path of the file to commit, and Lines are its content.
	File  string
	Lines []string
	// Destination is a phrase such as "branch main".
	Destination string
	// Checks must all be ticked, and Confirm must be typed.
	Checks []Check
}

// Fact is a labelled value.
type Fact struct{ Label, Value string }

// Check is a statement that the user must accept.
type Check struct{ Name, Label, Help string }

// Notice reports a submitted action.
type Notice struct {
	Title, Text string
	// Link is the text of the link to URL.
	Link, URL string
}

// ErrStale means that a plan must be reviewed again. The dialog then requests a new one.
var ErrStale = errors.New("the plan is out of date")

// DetailedError is shown as its summary, with the whole text folded below the hint.
type DetailedError struct {
	Summary string
	Err     error
}

func (e *DetailedError) Error() string { return e.Err.Error() }
func (e *DetailedError) Unwrap() error { return e.Err }

type errorView struct {
	Message, Hint, Details string
	Stale                  bool
}

// WriteReview responds with the review part of a dialog.
func (s *Site) WriteReview(w http.ResponseWriter, review Review) {
	if review.Plan != nil {
		review.Plan = review.Plan.forDialog()
	}
	s.write(w, http.StatusOK, "dialog", "review", review)
}

// WriteNotice responds to a submission that succeeded.
func (s *Site) WriteNotice(w http.ResponseWriter, notice Notice) {
	s.write(w, http.StatusOK, "dialog", "notice", notice)
}

// WriteError responds with an error for a dialog to show.
func (s *Site) WriteError(w http.ResponseWriter, code int, err error) {
	view := errorView{Message: err.Error(), Stale: errors.Is(err, ErrStale)}
	if failed, ok := errors.AsType[*failure.Error](err); ok {
		view.Hint = failed.Hint
	}
	if detailed, ok := errors.AsType[*DetailedError](err); ok {
		view.Message, view.Details = detailed.Summary, err.Error()
	}
	s.write(w, code, "dialog", "error", view)
}

func (s *Site) actionPage(p *page, r *http.Request, c *status.ClusterStatus) {
	p.Live = false
	query := r.URL.Query()
	a := actionByID(r.PathValue("action"))
	if a == nil {
		p.explain(http.StatusNotFound, "Unknown action", "This version of Ichor has no such action.")
		return
	}
	on, found := findSubject(c, a.on, query)
	if !found || !a.appliesTo(on) {
		p.explain(http.StatusConflict, "Action not available", "“"+a.titleFor(c, query.Get("target"))+"” does not apply now. "+withheld(c, on.machine))
		return
	}
	v := dialogView{
		Title: on.name(a.titleFor(c, on.target())), Help: a.summary(), Button: on.name(a.label), URL: actionURL(c.Name, a.id), Back: on.pageURL(),
		Danger: a.danger, Signing: s.Signer != nil, Subject: on.query(), Options: a.options(), HasReason: a.id != approveID,
	}
	if a.kind == schema.OperationEtcdRestore {
		v.addSnapshots(c, query.Get("snapshot"), p.now)
		query.Set("snapshot", v.Selected)
	}
	choice, err := ParseChoice(c.Name, a.id, query)
	if err != nil {
		p.explain(http.StatusBadRequest, "Invalid request", err.Error())
		return
	}
	v.Review.Command = choice.Command()
	p.show("dialog", v.Title, v)
}

// maxChoices bounds the snapshots per backup in the restore dialog. The Backups page links to older
// ones.
const maxChoices = 50

// addSnapshots lists the restorable snapshots, newest first. It selects the wanted one, or else the
// newest that is not a pre-restore snapshot.
func (v *dialogView) addSnapshots(c *status.ClusterStatus, wanted string, now time.Time) {
	for _, b := range c.Backups {
		for n, s := range b.Snapshots {
			if !s.Unavailable && (n < maxChoices || b.Name+"/"+s.Name == wanted) {
				v.Snapshots = append(v.Snapshots, snapshotRow{SnapshotStatus: s, Backup: b.Name, Taken: parseInstant(s.Time, now)})
			}
		}
	}
	slices.SortStableFunc(v.Snapshots, func(a, b snapshotRow) int { return status.ParseTime(b.Time).Compare(status.ParseTime(a.Time)) })
	for _, suitable := range []func(snapshotRow) bool{
		func(s snapshotRow) bool { return s.Value() == wanted },
		func(s snapshotRow) bool { return !s.PreRestore },
		func(snapshotRow) bool { return true },
	} {
		if s := xslices.Find(v.Snapshots, suitable); s != nil {
			v.Selected = s.Value()
			break
		}
	}
	for _, m := range c.Machines {
		if m.Role == string(schema.RoleControlPlane) && !m.Ready && !m.Removed {
			v.Down = append(v.Down, m.Name)
		}
	}
}

// Value identifies the snapshot in the restore form.
func (s snapshotRow) Value() string { return s.Backup + "/" + s.Name }

// pageURL returns the page that shows the subject.
func (s subject) pageURL() string {
	switch {
	case s.machine != nil:
		return MachineURL(s.cluster.Name, s.machine.Name)
	case s.backup != nil:
		return ClusterURL(s.cluster.Name) + "/backups"
	case s.operation != nil:
		return OperationURL(s.cluster.Name, s.operation.Name, s.operation.Digest)
	}
	return ClusterURL(s.cluster.Name)
}
