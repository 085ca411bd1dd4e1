package main

import (
	"slices"
	"strings"
)

// before is the last commit without the work on old fleets. Rows compare their memory with it, and some their time.
const before = "9f79914e"

// command is a command line that runs on the old fleet and on a new one.
type command struct {
	// In args, {round} counts the runs from 1, and {operation} is the name of a signed operation.
	args string
	// says is part of the output. With it, the command may exit 1.
	says string
	// daily commands have targets.
	daily bool
}

const unreachable = "c00-cp-1 is unreachable"

var (
	readingCommands = []command{
		{"status c00", unreachable, true},
		{"history c00", "success", true},
		{"operation list c00", "etcd-backup", true},
		{"__complete node reboot c00", "c00-w-1", true},
		{args: "node reboot c00-w-1 --dry-run"},
		{args: "operation verify infra/operations/{operation}.yaml"},
		{args: "operation rights c00"},
		{args: "validate c00"},
		{args: "validate c00 --base HEAD"},
		{args: "plan c00 --base HEAD"},
		{args: "plan c00 --live"},
		{args: "apply c00 --dry-run"},
		{args: "render c00-w-1"},
		{args: "backup list c00"},
		{args: "backup verify c00"},
		{args: "check c00"},
		{args: "kubeconfig c00 --out ../kubeconfig-{round}"},
		{args: "talosconfig c00 --out ../talosconfig-{round}"},
		{args: "support c00 --out ../support-{round}.zip"},
	}
	// agentCommands run while an agent does.
	agentCommands = []command{
		{"status c00", "by the agent's heartbeat", true},
		{args: "operation get {operation} --cluster c00", says: "OperationAccepted"},
	}
	signingCommands = []command{
		{args: "node reboot c00-w-{round} --yes", daily: true},
		{args: "node shutdown c00-w-{round} --yes --via-state", daily: true},
	}
)

// name is that of the command's benchmark.
func (c command) name(prefix string) string {
	return prefix + strings.NewReplacer(" ", "_", "/", "_", "{", "", "}", "").Replace(c.args)
}

const (
	newPeer     = "A new fleet"
	agentPrefix = "agent_"
)

// ageRow is a row of BenchmarkAge that compares CPU time.
func ageRow(title, name, peerTitle string, target float64) row {
	name = "Age/" + name
	return row{title: title, jobs: once(here, "Age"), time: figure{name + "/ichor", cpu}, memory: anonymous,
		peer: figure{name + "/peer", cpu}, peerTitle: peerTitle, target: target, memoryBefore: figure{name + "/before", anonymous}}
}

// in changes the units of a row's two figures.
func (r row) in(own, peer string) row {
	r.time.unit, r.peer.unit = own, peer
	return r
}

func commandRows(commands []command, prefix, note string) (rows []row) {
	for _, c := range commands {
		title := strings.NewReplacer("{round}", "N", "{operation}", "NAME").Replace(c.args)
		title, _, _ = strings.Cut(title, " --out")
		r := ageRow("`"+title+"`"+note, c.name(prefix), newPeer, 0)
		if c.daily {
			r.target, r.mostRequests = 1.5, 12
		}
		rows = append(rows, r)
	}
	return rows
}

func memoryRow(title, name string) row {
	r := ageRow(title, name, "5,200 events", 1.2)
	r.byMemory = true
	return r
}

var ageRows = slices.Concat(
	[]row{
		ageRow("`status c00`, before expired operations leave Git", "unpruned", newPeer, 0),
		ageRow("`backup now`, which removes them", "pruning", newPeer, 0),
	},
	commandRows(readingCommands, "", ""),
	commandRows(signingCommands, "", ""),
	commandRows(agentCommands, agentPrefix, ", with an agent"),
	[]row{
		ageRow("`status --wait` while nothing happens", "wait", "The time waited", 0.01).in(cpu, wall),
		ageRow("`status` of 30 clusters", "all_status", "Three clusters", 10),
		ageRow("`history` of 30 clusters", "all_history", "Three clusters", 10),
		ageRow("`plan` when one of ten clusters changes", "plan_one", "That cluster alone", 1.3),
		ageRow("`plan` for 50 machines that all differ", "plan_50", before, 0.6),
		ageRow("`audit verify` of 5,200 events", "audit", before, 0.3).in(requests, requests),
		memoryRow("`audit verify` of 52,000 events, in memory", "audit_memory"),
		memoryRow("That with `--events`", "audit_events"),
		ageRow("An agent's first start, for 30 clusters", "first_start", newPeer, 0),
		ageRow("Its next start", "next_start", newPeer, 0),
		ageRow("An agent catches up on 1,000 commits, for 50 machines", "catch_up", before+", extrapolated", 0.05),
		ageRow("The API, for one cluster", "api_one", newPeer, 0).in(wall, wall),
		ageRow("The pages of one cluster", "pages_one", newPeer, 0).in(wall, wall),
		ageRow("The API, metrics and page for all clusters", "pages_all", newPeer, 0).in(wall, wall),
		ageRow("`ui`, with the pages of one cluster", "ui", newPeer, 0),
	},
)
