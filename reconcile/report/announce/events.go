package announce

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// maxEventAge keeps an agent whose notifications were off from sending weeks of events.
const maxEventAge = 24 * time.Hour

// event is something that happened once, and needs no recovery.
type event struct {
	key      string
	at       time.Time
	title    string
	lines    []string
	priority notice.Priority
	// silent is set if the event is only worth a message as the end of a problem.
	silent bool
	// endsKind and endsID name the problems that the event ends.
	endsKind status.ProblemKind
	endsID   string
}

func (e event) ends(p clusterstate.TrackedProblem) bool {
	return e.endsID != "" && e.endsID == p.ID || string(e.endsKind) == p.Kind
}

// newEvents returns the keys to remember, and the events that have not been announced.
func newEvents(before *clusterstate.Notices, o Observation) (keys []string, fresh []event) {
	c, oldest := o.Status, o.Now.Add(-maxEventAge)
	var known []string
	if before != nil {
		known = before.Events
	}
	changed := false
	for _, e := range slices.Concat(operationEvents(c), historyEvents(c), revertEvents(c), deletionEvents(o)) {
		if e.at.Before(oldest) {
			continue
		}
		key := digest(e.key)
		if keys = append(keys, key); slices.Contains(known, key) {
			continue
		}
		changed = true
		// Without a record, whatever preceded this agent was another's to announce.
		if before != nil || !e.at.Before(o.State.Writer.Since.Truncate(time.Second)) {
			fresh = append(fresh, e)
		}
	}
	if !changed {
		return known, nil // Forgetting old events is not worth a write.
	}
	return keys, fresh
}

func historyEvents(c *status.ClusterStatus) (events []event) {
	finishedWith := func(e clusterstate.HistoryEntry, upgrade bool) int {
		return slices.IndexFunc(c.History, func(other clusterstate.HistoryEntry) bool {
			return (other.Upgrade != "") == upgrade && other.Result == clusterstate.ResultSuccess && other.FinishedAt.Equal(e.FinishedAt)
		})
	}
	for _, e := range c.History {
		id := fmt.Sprint(e.Hash, e.Upgrade, e.StartedAt.UnixMilli())
		done := event{key: "succeeded " + id, at: e.FinishedAt, lines: []string{describeCommit(e.Commit)}, endsKind: status.KindChange}
		switch {
		case e.Result == clusterstate.ResultPending && e.Upgrade != "":
			events = append(events, event{key: "started " + id, at: e.StartedAt, title: "the upgrade to " + e.Upgrade + " has started",
				lines: []string{"From: " + runningVersions(c), describeCommit(e.Commit)}})
		case e.Result != clusterstate.ResultSuccess:
		case e.Upgrade == "":
			done.title = fmt.Sprintf("commit %.12s succeeded", e.Hash)
			if n := finishedWith(e, true); n >= 0 {
				done.title += ", and the cluster runs " + c.History[n].Upgrade
			}
			if e.Message != "" {
				done.lines = append(done.lines, "Note: "+e.Message)
			}
			events = append(events, done)
		case finishedWith(e, false) < 0:
			done.title = "the upgrade to " + e.Upgrade + " succeeded"
			events = append(events, done)
		}
	}
	return events
}

func runningVersions(c *status.ClusterStatus) string {
	var talos, kubernetes []string
	for _, m := range c.Machines {
		if m.Managed && !m.Removed {
			talos, kubernetes = append(talos, m.TalosVersion), append(kubernetes, m.KubernetesVersion)
		}
	}
	list := func(versions []string) string {
		slices.Sort(versions)
		return cmp.Or(plural.List(slices.DeleteFunc(slices.Compact(versions), func(v string) bool { return v == "" }), 3), "unknown")
	}
	return fmt.Sprintf("Talos %s, Kubernetes %s", list(talos), list(kubernetes))
}

func revertEvents(c *status.ClusterStatus) (events []event) {
	for _, e := range c.Reverts {
		events = append(events, event{key: fmt.Sprint("revert ", e.StartedAt.UnixMilli()), at: e.StartedAt, priority: notice.Normal,
			title: "undoing a manual change on " + plural.List(strings.Split(e.Machines, ", "), 5),
			lines: []string{"Fields: " + printable.Truncate(e.Fields, maxCause), "Remedy: to keep the change, commit it to Git"}})
	}
	return events
}

func deletionEvents(o Observation) []event {
	if o.Status.Reason != "NoCluster" {
		return nil
	}
	since := readout.Of(o.State.Ready).Since
	return []event{{key: fmt.Sprint("deleted ", since.UnixMilli()), at: since, priority: notice.Normal,
		title: "the cluster was deleted from Git", lines: []string{"Effect: its machines keep running, and Ichor no longer manages, observes or backs them up"}}}
}

func operationEvents(c *status.ClusterStatus) (events []event) {
	for _, op := range c.Operations {
		if op.Phase == string(clusterstate.OperationSkipped) {
			continue
		}
		e := event{key: op.Digest + op.File, at: status.ParseTime(op.FinishedAt), priority: notice.Normal, silent: !destructive(op),
			lines: []string{describeOperation(op)}}
		switch phase := clusterstate.OperationPhase(op.Phase); {
		case phase == clusterstate.OperationRefused:
			e.key, e.at = "refused "+e.key+op.FailureReason, status.ParseTime(cmp.Or(op.FinishedAt, op.FirstSeen))
			e.title = fmt.Sprintf("operation %s was refused (%s)", op.Name, op.FailureReason)
			e.lines = append(e.lines, "Cause: "+printable.Truncate(op.Message, maxCause))
		case phase.Over():
			e.key, e.endsID, e.title = "ended "+e.key, status.OperationID(op.Name), fmt.Sprintf("operation %s is %s", op.Name, op.Phase)
			e.lines = append(e.lines, "Result: "+printable.Truncate(op.Message, maxCause))
		case op.StartedAt != "":
			e.key, e.at, e.title = "started "+e.key, status.ParseTime(op.StartedAt), fmt.Sprintf("operation %s has started", op.Name)
		default:
			continue
		}
		if !e.silent || e.endsID != "" {
			events = append(events, e)
		}
	}
	return events
}

// destructive reports whether an operation erases data, revokes credentials or powers machines off.
func destructive(op status.OperationStatus) bool {
	return slices.ContainsFunc(schema.OperationTypes(), func(t schema.OperationType) bool {
		return string(t.Kind) == op.Kind && t.Action == op.Action && (t.Override || t.Action == schema.ActionShutdown)
	})
}
