package ui

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
)

// approveID is the one action that is a commit and not an operation.
const approveID = "approve"

// action is something that a page offers. Its options, help and command follow from its
// schema.OperationType.
type action struct {
	// id names it in URLs. For the kind node, it is the operation's action.
	id   string
	kind schema.OperationKind
	// on selects the page that offers it.
	on schema.TargetType
	// label names it in menus. title is a format for the name of its subject.
	label, title string
	// help replaces the summary of the operation type.
	help   string
	danger bool
	// typeName requires the subject's name to be typed even if the operation does not.
	typeName bool
	applies  func(subject) bool
}

var actions = []action{
	{id: approveID, on: schema.TargetMachine, label: "Approve", title: "Approve %s", help: "Let the agent install this machine and give it the cluster's secrets",
		applies: func(s subject) bool { return awaitsApproval(*s.machine) || s.machine.Reason == "Removed" }},
	{id: "adopt", kind: schema.OperationAdopt, on: schema.TargetMachine, label: "Adopt", title: "Adopt %s",
		applies: func(s subject) bool { return reason.Status.Of(s.machine.Reason).Is(reason.Adoptable) }},
	{id: schema.ActionRetry, kind: schema.OperationNode, on: schema.TargetMachine, label: "Retry", title: "Retry the change of %s", applies: mayRetry},
	{id: schema.ActionReboot, kind: schema.OperationNode, on: schema.TargetMachine, label: "Reboot", title: "Reboot %s", applies: mayGoDown},
	{id: schema.ActionRestartService, kind: schema.OperationNode, on: schema.TargetMachine, label: "Restart the kubelet", title: "Restart a service on %s",
		help: "Restart the kubelet without draining the machine. Talos does not allow restarting its other services", applies: operable},
	{id: schema.ActionUpgrade, kind: schema.OperationNode, on: schema.TargetMachine, label: "Upgrade Talos", title: "Upgrade Talos on %s", applies: mayGoDown},
	{id: schema.ActionEtcdDefrag, kind: schema.OperationNode, on: schema.TargetMachine, label: "Defragment etcd", title: "Defragment etcd on %s",
		applies: func(s subject) bool { return operable(s) && s.machine.EtcdMember != "" }},
	{id: schema.ActionEtcdForfeit, kind: schema.OperationNode, on: schema.TargetMachine, label: "Forfeit leadership", title: "Forfeit etcd leadership on %s",
		applies: func(s subject) bool {
			return operable(s) && leader(s.cluster) == s.machine.Name && len(s.cluster.Etcd.Members) > 1
		}},
	{id: schema.ActionEtcdDisarm, kind: schema.OperationNode, on: schema.TargetMachine, label: "Disarm etcd alarms", title: "Disarm etcd alarms through %s",
		applies: func(s subject) bool {
			return operable(s) && s.machine.EtcdMember != "" && s.cluster.Etcd != nil && len(s.cluster.Etcd.Alarms) > 0
		}},
	{id: schema.ActionEtcdRejoin, kind: schema.OperationNode, on: schema.TargetMachine, label: "Rejoin etcd", title: "Wipe %s and rejoin etcd", danger: true,
		applies: func(s subject) bool {
			return operable(s) && (s.machine.Reason == "MemberRemoved" || s.machine.Reason == "EtcdCorrupt")
		}},
	{id: schema.ActionShutdown, kind: schema.OperationNode, on: schema.TargetMachine, label: "Shut down", title: "Shut down %s",
		help: "Drain the machine and power it off", danger: true, typeName: true, applies: mayGoDown},
	{id: schema.ActionRemove, kind: schema.OperationNode, on: schema.TargetMachine, label: "Remove", title: "Remove %s", danger: true,
		applies: func(s subject) bool {
			return (s.machine.Managed || s.machine.EtcdMember != "") && !s.machine.Removed && s.machine.Reason != "Removing"
		}},
	{id: schema.ActionReclaim, kind: schema.OperationNode, on: schema.TargetMachine, label: "Reclaim", title: "Reclaim %s", danger: true,
		help:    "Erase the data of an earlier installation. The plan lists what is on each disk",
		applies: func(s subject) bool { return s.machine.Reason == "DiskRefused" || s.machine.Reason == "RemovedAndBack" }},

	{id: "etcd-backup", kind: schema.OperationEtcdBackup, on: schema.TargetBackup, label: "Back up now", title: "Back up etcd (%s)",
		applies: mayBackUp},

	{id: "etcd-restore", kind: schema.OperationEtcdRestore, on: schema.TargetCluster, label: "Restore from backup", title: "Restore %s from backup",
		help: "Replace the data in etcd with a snapshot. Everything written to Kubernetes since then is lost", danger: true,
		applies: func(s subject) bool {
			return slices.ContainsFunc(s.cluster.Backups, func(b status.BackupStatus) bool {
				return slices.ContainsFunc(b.Snapshots, func(s status.SnapshotStatus) bool { return !s.Unavailable })
			})
		}},
	{id: "ca-rotation", kind: schema.OperationCARotation, on: schema.TargetCluster, label: "Rotate the CA", title: "Rotate the CA of %s",
		help: "Move the machines to the CA in the next secrets bundle. Certificates from the old CA stop working", danger: true,
		applies: func(s subject) bool { return s.cluster.NextCA != "" && s.cluster.Reason != "RotatingCA" }},
	{id: "cluster-shutdown", kind: schema.OperationShutdown, on: schema.TargetCluster, label: "Shut down the cluster", title: "Shut down cluster %s",
		help: "Take a snapshot and power off every machine. You must power them on yourself", danger: true,
		applies: func(s subject) bool {
			return slices.ContainsFunc(s.cluster.Machines, func(m status.MachineStatus) bool { return m.Managed })
		}},

	{id: "pause", kind: schema.OperationPause, on: schema.TargetOperation, label: "Pause", title: "Pause %s",
		applies: func(s subject) bool { return s.operation.Pausable }},
	{id: "resume", kind: schema.OperationResume, on: schema.TargetOperation, label: "Resume", title: "Resume %s",
		applies: func(s subject) bool { return paused(*s.operation) }},
	{id: "cancel", kind: schema.OperationCancel, on: schema.TargetOperation, label: "Cancel operation", title: "Cancel %s", danger: true,
		applies: func(s subject) bool { return s.operation.Cancellable }},
}

// operable reports whether the agent can send calls to the machine.
func operable(s subject) bool {
	m := s.machine
	return m.Managed && !m.Removed && !awaitsApproval(*m) && !reason.Status.Of(m.Reason).Is(reason.Inoperable)
}

// mayRetry follows the remedies, which name the retry only while there is something to retry.
func mayRetry(s subject) bool {
	retries := func(r remedy.Remedy) bool { return r.Runs("ichor", "node", schema.ActionRetry, s.machine.Name) }
	return slices.ContainsFunc(s.cluster.Problems, func(p status.Problem) bool { return slices.ContainsFunc(p.Remedies, retries) })
}

// mayGoDown reports whether the machine can be rebooted or shut down.
func mayGoDown(s subject) bool { return operable(s) && !holdsQuorum(s.cluster, s.machine.Name) }

// mayBackUp allows a snapshot during a restore only to another destination.
func mayBackUp(s subject) bool {
	restore := activeRestore(s.cluster)
	return !s.backup.Suspended && !shutDown(s.cluster) && (restore == nil || restore.Target != s.backup.Name)
}

func shutDown(c *status.ClusterStatus) bool {
	return c.Reason == "ShuttingDown" || c.Reason == "ShutDown"
}

// heldBy returns the activity that holds all operations on a cluster and its machines, or "".
func heldBy(c *status.ClusterStatus) string {
	switch {
	case activeRestore(c) != nil:
		return "restore"
	case shutDown(c):
		return "cluster shutdown"
	}
	return ""
}

// withheld explains why a machine, which may be nil, lacks its usual actions.
func withheld(c *status.ClusterStatus, m *status.MachineStatus) string {
	switch {
	case heldBy(c) != "":
		return "No other operation can run until the " + heldBy(c) + " has ended."
	case m != nil && holdsQuorum(c, m.Name):
		return m.Name + " cannot be rebooted, upgraded or shut down now, because etcd would lose its quorum."
	}
	return ""
}

func awaitsApproval(m status.MachineStatus) bool {
	return m.Reason == "NotApproved" && !m.Managed || reason.Status.Of(m.Reason).Is(reason.Approvable)
}

// MayApproveAgain reports whether a machine that Git has approved may need a new approval.
func MayApproveAgain(c *status.ClusterStatus, machine string) bool {
	return slices.ContainsFunc(c.Machines, func(m status.MachineStatus) bool {
		return m.Name == machine && (m.Removed || reason.Status.Of(m.Reason).Is(reason.Approvable))
	})
}

func actionByID(id string) *action {
	return xslices.Find(actions, func(a action) bool { return a.id == id })
}

func (a *action) operationType() schema.OperationType { return a.kind.Type(a.id) }

// titleFor describes the action. One on another operation quotes that operation's title, if the status has it.
func (a *action) titleFor(c *status.ClusterStatus, target string) string {
	switch a.on {
	case schema.TargetCluster:
		target = c.Name
	case schema.TargetOperation:
		if op := findOperation(c, target, ""); op != nil && typeOf(*op).Target != schema.TargetOperation {
			target = "“" + operationTitle(c, *op) + "”"
		}
	}
	return fmt.Sprintf(a.title, target)
}

// subject is what an action is done to. At most one field besides cluster is set.
type subject struct {
	cluster   *status.ClusterStatus
	machine   *status.MachineStatus
	backup    *status.BackupStatus
	operation *status.OperationStatus
}

// target returns the subject's name, or "" for a cluster.
func (s subject) target() string {
	switch {
	case s.machine != nil:
		return s.machine.Name
	case s.backup != nil:
		return s.backup.Name
	case s.operation != nil:
		return s.operation.Name
	}
	return ""
}

// name makes the label or title of a CA rotation say which CA it replaces.
func (s subject) name(text string) string {
	if s.cluster.NextCA == "" {
		return text
	}
	return strings.Replace(text, "Rotate the CA", "Rotate the "+capitalize(s.cluster.NextCA)+" CA", 1)
}

// query identifies the subject in the URL of an action.
func (s subject) query() url.Values {
	query := url.Values{}
	if target := s.target(); target != "" {
		query.Set("target", target)
	}
	if s.operation != nil {
		query.Set("digest", s.operation.Digest)
	}
	return query
}

// findSubject is the inverse of query. ok is false if the subject does not exist.
func findSubject(c *status.ClusterStatus, on schema.TargetType, query url.Values) (s subject, ok bool) {
	s.cluster = c
	switch name := query.Get("target"); on {
	case schema.TargetMachine:
		s.machine = xslices.Find(c.Machines, func(m status.MachineStatus) bool { return m.Name == name })
	case schema.TargetBackup:
		s.backup = xslices.Find(c.Backups, func(b status.BackupStatus) bool { return b.Name == name })
	case schema.TargetOperation:
		s.operation = findOperation(c, name, query.Get("digest"))
	case schema.TargetCluster:
		return s, true
	}
	return s, s.target() != ""
}

var namePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)

// ValidName reports whether Git could declare the name. Any other comes from a forged state or
// request, and could be read as a flag in a copied command.
func ValidName(name string) bool { return namePattern.MatchString(name) }

func (a *action) appliesTo(s subject) bool {
	if a.id != approveID && (a.on == schema.TargetMachine || a.on == schema.TargetCluster) && heldBy(s.cluster) != "" {
		return false
	}
	return ValidName(s.cluster.Name) && (a.on == schema.TargetCluster || ValidName(s.target())) && a.applies(s)
}

// actionLink opens the dialog of an action.
type actionLink struct {
	ID, Label, Help, URL string
	Danger               bool
}

// offered returns the actions of a page that apply to its subject.
func offered(s subject, on schema.TargetType) (links []actionLink) {
	for _, a := range actions {
		if a.on == on {
			links = append(links, offeredByID(s, a.id)...)
		}
	}
	return links
}

// offeredByID returns the link to one action, if it applies.
func offeredByID(s subject, id string) []actionLink {
	a := actionByID(id)
	if !a.appliesTo(s) {
		return nil
	}
	link := actionLink{ID: a.id, Label: s.name(a.label), Help: a.summary(), URL: actionURL(s.cluster.Name, a.id), Danger: a.danger}
	if query := s.query(); len(query) > 0 {
		link.URL += "?" + query.Encode()
	}
	return []actionLink{link}
}

func (a *action) summary() string {
	return cmp.Or(a.help, a.operationType().Short)
}

func actionURL(cluster, id string) string { return ClusterURL(cluster) + "/actions/" + id }
