package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// beforeEnv names a program that is already built from the commit before.
	beforeEnv = "ICHOR_BENCH_BEFORE"
	// beforeLimit ends a run of that program which only measures memory.
	beforeLimit = 8 * time.Second
	// longRun is the time above which a run is not repeated.
	longRun = 3 * time.Second
)

// aging holds what the rows of BenchmarkAge share.
type aging struct {
	dir, ichor, before string
	store              *farStore
	old, fresh         *fleet
}

// BenchmarkAge compares an old fleet with a new one. Each step finds the fleets as the one before left them.
func BenchmarkAge(b *testing.B) {
	a := &aging{dir: b.TempDir(), before: os.Getenv(beforeEnv)}
	succeed(b, "GOBIN="+a.dir, "go", "install", "-ldflags=-s", "ichor.maesh.dev/cmd/ichor")
	a.ichor = filepath.Join(a.dir, "ichor")
	if a.before == "" {
		source := b.TempDir()
		succeed(b, "", "sh", "-ec", `git -C ../../.. archive -o "$1/source.tar" "$0"; cd "$1"; tar -xf source.tar; go build -ldflags=-s -o before ./cmd/ichor`, before, source)
		a.before = filepath.Join(source, "before")
	}
	a.store = startStore(b, a.dir)
	a.old, a.fresh = a.generate(b, oldFleet), a.generate(b, newFleet)

	a.compare(b, "unpruned", readingCommands[0], a.old, a.fresh)
	a.prune(b)
	for _, c := range readingCommands {
		a.compare(b, c.name(""), c, a.old, a.fresh)
	}
	a.allClusters(b)
	a.plans(b)
	a.audits(b)
	a.ui(b)
	for _, c := range signingCommands {
		a.compare(b, c.name(""), c, a.old, a.fresh)
	}
	// An agent finds the machines unreachable, which blocks further operations.
	a.agentStarts(b)
	a.withAgents(b)
	b.Run("catch_up", a.catchUp)
}

func (a *aging) generate(b *testing.B, s shape) *fleet { return generateFleet(b, a.dir, a.store, s) }

// report makes a row's figures.
func report(b *testing.B, own, peer, before measured) {
	b.Run("ichor", own.report)
	b.Run("peer", peer.report)
	b.Run("before", before.report)
}

// fastest alternates two invocations, up to three times.
func fastest(b *testing.B, run func(invocation, *testing.B) measured, own, peer invocation) (ownBest, peerBest measured) {
	for round := 1; round <= 3 && ownBest.took < longRun && peerBest.took < longRun; round++ {
		own.round, peer.round = round, round
		ownBest = run(own, b).best(ownBest)
		peerBest = run(peer, b).best(peerBest)
	}
	return ownBest, peerBest
}

// earlier returns the invocation with which the commit before measures its memory.
func (a *aging) earlier(i invocation) invocation {
	i.program, i.near = a.before, true
	if !strings.Contains(i.args, "--yes") { // An interrupted commit could leave the checkout locked.
		i.limit = beforeLimit
	}
	return i
}

// measure makes a row of two invocations.
func (a *aging) measure(b *testing.B, name string, run func(invocation, *testing.B) measured, own, peer invocation) {
	b.Run(name, func(b *testing.B) {
		before := run(a.earlier(own), b)
		ownBest, peerBest := fastest(b, run, own, peer)
		report(b, ownBest, peerBest, before)
	})
}

func (a *aging) invoke(c command, f *fleet) invocation {
	return invocation{command: c, program: a.ichor, fleet: f}
}

// compare makes a row of one command in two fleets.
func (a *aging) compare(b *testing.B, name string, c command, own, peer *fleet) {
	a.measure(b, name, invocation.run, a.invoke(c, own), a.invoke(c, peer))
}

// againstBefore makes a row whose peer is the commit before.
func (a *aging) againstBefore(b *testing.B, c command, f *fleet) {
	own, peer := fastest(b, invocation.run, a.invoke(c, f), invocation{command: c, program: a.before, fleet: f})
	report(b, own, peer, peer)
}

// prune commits an operation, which removes those that expired long ago.
func (a *aging) prune(b *testing.B) {
	before := a.earlier(a.invoke(command{args: "backup now --cluster c01 --yes"}, a.old)).run(b)
	own, peer := a.requestBackup(b, a.old), a.requestBackup(b, a.fresh)
	b.Run("pruning", func(b *testing.B) { report(b, own, peer, before) })
}

func (a *aging) requestBackup(b *testing.B, f *fleet) measured {
	m := a.invoke(command{args: "backup now --cluster c00 --yes"}, f).run(b)
	added := f.git(b, nil, "-C", f.checkout(), "show", "--name-only", "--format=", "--no-renames", "--diff-filter=A", "HEAD", "--", "*.yaml")
	require.NotEmpty(b, added)
	f.operation = strings.TrimSuffix(filepath.Base(added), ".yaml")
	f.settle(b)
	return m
}

func (a *aging) allClusters(b *testing.B) {
	three := a.generate(b, oldThree)
	a.requestBackup(b, three)
	for _, c := range []command{{args: "status", says: "c02"}, {args: "history", says: "success"}} {
		a.compare(b, c.name("all_"), c, a.old, three)
	}
}

// plans change the shared patch of the first cluster, without committing it.
func (a *aging) plans(b *testing.B) {
	changed := func(b *testing.B, s shape) *fleet {
		f := a.generate(b, s)
		name, text := sharedPatch(0, 1)
		writeFile(b, filepath.Join(f.checkout(), name), []byte(text))
		return f
	}
	plan := command{args: "plan --base HEAD", says: "vm.max_map_count"}
	a.compare(b, "plan_one", plan, changed(b, newShape("ten", 10, 10)), changed(b, newShape("one", 1, 10)))
	b.Run("plan_50", func(b *testing.B) { a.againstBefore(b, plan, changed(b, newShape("fifty", 1, 50))) })
}

func (a *aging) audits(b *testing.B) {
	verify := func(args string) invocation {
		i := a.invoke(command{args: "audit verify " + args, says: ", intact; authenticity checked"}, a.old)
		i.near = true
		return i
	}
	b.Run("audit", func(b *testing.B) { a.againstBefore(b, verify("c01").command, a.old) })
	a.measure(b, "audit_memory", invocation.run, verify("c00"), verify("c01"))
	a.measure(b, "audit_events", invocation.run, verify("c00 --events"), verify("c01 --events"))
}
