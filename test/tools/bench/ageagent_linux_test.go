package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	clusterPages = []string{"/clusters/c00", "/clusters/c00/machines/c00-w-1", "/clusters/c00/backups", "/clusters/c00/operations", "/clusters/c00/history"}
	// agentURL and loginURL are what the agent and `ichor ui` print.
	agentURL  = regexp.MustCompile(`url=(http://[0-9.:]+)/`)
	loginURL  = regexp.MustCompile(`(http://[0-9.:]+)(/login\S+)\n`)
	wholePass = regexp.MustCompile(`(?m)^ichor_cluster_pass_whole\{.*\} 1$`)
)

func (a *aging) agent(f *fleet, flags string) invocation {
	return a.invoke(command{args: fmt.Sprintf("agent --repo file://%s --cache %s/agent %s", f.origin(), f.dir, flags)}, f)
}

// serve starts an agent, and returns once every cluster has had a pass, or the limit has come.
func serve(b *testing.B, i invocation) (p *process, url string) {
	// An agent that was killed still holds its lease.
	require.NoError(b, os.RemoveAll(filepath.Join(i.fleet.store.dir, "state", i.fleet.name, "leases")))
	p = i.start(b)
	p.await(b, func() bool {
		match := agentURL.FindStringSubmatch(p.output())
		if match == nil {
			return false
		}
		url = match[1]
		metrics, _ := get(http.DefaultClient, url+"/metrics") // The agent may be too busy to answer.
		return len(wholePass.FindAllString(metrics, -1)) == i.fleet.clusters
	})
	return p, url
}

func get(client *http.Client, url string) (string, error) {
	response, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %.300s", url, response.Status, body)
	}
	return string(body), err
}

const anyPort = "--listen 127.0.0.1:0"

func (a *aging) agentStarts(b *testing.B) {
	next := func(i invocation, b *testing.B) measured {
		p, _ := serve(b, i)
		return p.stop(b)
	}
	first := func(i invocation, b *testing.B) measured {
		require.NoError(b, os.RemoveAll(filepath.Join(i.fleet.dir, "agent")))
		return next(i, b)
	}
	a.measure(b, "first_start", first, a.agent(a.old, anyPort), a.agent(a.fresh, anyPort))
	a.measure(b, "next_start", next, a.agent(a.old, anyPort), a.agent(a.fresh, anyPort))
}

// withAgents makes the rows that need a running agent in both fleets.
func (a *aging) withAgents(b *testing.B) {
	var urls []string
	for _, f := range []*fleet{a.old, a.fresh} {
		agent := a.agent(f, anyPort)
		agent.near = true
		p, url := serve(b, agent)
		defer p.stop(b)
		urls = append(urls, url)
	}
	b.Run("wait", a.idleWait)
	for _, c := range agentCommands {
		a.compare(b, c.name(agentPrefix), c, a.old, a.fresh)
	}
	pages := func(name string, paths ...string) {
		b.Run(name, func(b *testing.B) {
			var own, peer measured
			for range 10 {
				own = load(b, http.DefaultClient, urls[0], paths).best(own)
				peer = load(b, http.DefaultClient, urls[1], paths).best(peer)
			}
			report(b, own, peer, measured{})
		})
	}
	pages("api_one", "/api/v1/clusters/c00", "/api/v1/clusters/c00/machines/c00-w-1")
	pages("pages_one", clusterPages...)
	pages("pages_all", "/api/v1/status", "/metrics", "/")
}

// load requests each path once.
func load(b *testing.B, client *http.Client, url string, paths []string) measured {
	began := time.Now()
	for _, path := range paths {
		_, err := get(client, url+path)
		require.NoError(b, err)
	}
	return measured{took: time.Since(began)}
}

// idleWait subtracts a short wait from a long one, which leaves the cost of polling.
func (a *aging) idleWait(b *testing.B) {
	wait := func(limit string) invocation {
		return a.invoke(command{args: "status c00 --wait " + limit, says: "timed out waiting"}, a.old)
	}
	long, short := wait("22s").run(b), wait("2s").run(b)
	polling := measured{anonymous: long.anonymous, took: long.took - short.took, processor: max(long.processor-short.processor, 0)}
	report(b, polling, polling, a.earlier(wait("22s")).run(b))
}

func (a *aging) ui(b *testing.B) {
	browse := func(i invocation, b *testing.B) measured {
		i.limit = 0 // A stop would fail the requests.
		p := i.start(b)
		p.await(b, func() bool { return loginURL.MatchString(p.output()) })
		login := loginURL.FindStringSubmatch(p.output())
		jar, err := cookiejar.New(nil)
		require.NoError(b, err)
		for _, path := range append([]string{login[2]}, clusterPages...) {
			// The commit before reads the old fleet too slowly for its own pages. Only its memory counts.
			if _, err := get(&http.Client{Jar: jar}, login[1]+path); i.program == a.ichor {
				require.NoError(b, err)
			}
		}
		return p.stop(b)
	}
	a.measure(b, "ui", browse, a.invoke(command{args: "ui"}, a.old), a.invoke(command{args: "ui"}, a.fresh))
}

// catchUp starts an agent whose state is some commits behind. The commit before would take minutes,
// so its time is extrapolated from its start and from a tenth of the commits.
func (a *aging) catchUp(b *testing.B) {
	behind := func(program string, commits int) measured {
		s := newShape(fmt.Sprint("behind-", commits), 1, 50)
		s.missed = commits
		f := a.generate(b, s)
		agent := a.agent(f, "--once --listen none")
		agent.program, agent.near, agent.says = program, true, "MachinesNotReady"
		m := agent.run(b)
		state, err := os.ReadFile(filepath.Join(a.store.dir, "state", f.name, "c00", "state.json"))
		require.NoError(b, err)
		head := f.git(b, nil, "-C", f.origin(), "rev-parse", "main")
		require.True(b, strings.Contains(string(state), `"applied":"`+head), "the agent has not applied %s", head)
		return m
	}
	own, start, tenth := behind(a.ichor, 1000), behind(a.before, 0), behind(a.before, 100)
	report(b, own, measured{processor: start.processor + 10*(tenth.processor-start.processor)}, tenth)
}
