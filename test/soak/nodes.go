package soak

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
)

// route is one process's access to a cluster. It adds network faults and reports to the monitor.
type route struct {
	p *process
	c *cluster
	// restore marks the calls of a restore, whose intents are in the marker.
	restore bool
	// bundle has the CAs that the process trusts.
	bundle *secretbundle.Bundle
}

// session is a connection as a sabotage sees it.
type session struct {
	*model.Session
	route
}

func (r route) client() model.Client {
	return model.Client{Cluster: r.c.Cluster, Bundle: r.bundle, Reach: r.reach, Around: r.around, Accepted: r.accepted, View: r.p.w.see}
}

func (r route) reach(ctx context.Context, m *model.Machine, what string) error {
	if m == nil {
		return r.reachKubernetes(ctx, what)
	}
	p, w := r.p, r.p.w
	if err := p.point(ctx, m.Name, what); err != nil {
		return err
	}
	w.mu.Lock()
	mode, cutOff := p.host.link(m.IP).mode, p.host.cutOff(m)
	w.mu.Unlock()
	switch {
	case cutOff || mode == "refused":
		w.befell("agent and machine parted")
		return errors.New("no route to host")
	case mode == "hangs":
		w.befell("machine hangs")
		return model.ErrNoAnswer
	case mode == "slow":
		w.befell("machine slow")
		time.Sleep(w.span(time.Second, 4*time.Second, "slow", p.id, m.Name, what, time.Now().UnixNano()))
	}
	if what == "observe" && !w.unjudged {
		report := p.agent.Report()
		w.mu.Lock()
		defer w.mu.Unlock()
		if !m.LockedOut() {
			w.monitor.observed(p, m, report)
		}
	}
	return nil
}

func (r route) reachKubernetes(ctx context.Context, what string) error {
	if err := r.p.point(ctx, r.c.Name+"/kubernetes", "before "+what); err != nil {
		return err
	}
	if cancelled(ctx) {
		return ctx.Err()
	}
	r.p.w.mu.Lock()
	defer r.p.w.mu.Unlock()
	if on := r.p.host.on; on != nil && on.Partitioned {
		return kube.ErrUnavailable
	}
	return nil
}

func (r route) around(ctx context.Context, s *model.Session, call model.Call, send func(context.Context) error) error {
	switch {
	case s == nil:
		err := send(ctx)
		return cmp.Or(r.p.point(ctx, r.c.Name+"/kubernetes", "after "+call.Method), err)
	case r.p.w.hand != nil:
		return r.p.w.hand(ctx, &session{s, r}, taken{call, r.restore}, func(ctx context.Context) error { return r.send(ctx, s, call, send) })
	}
	return r.send(ctx, s, call, send)
}

// send makes a Talos call, whose answer may be lost.
func (r route) send(ctx context.Context, _ *model.Session, call model.Call, send func(context.Context) error) error {
	p, w, m := r.p, r.p.w, call.Machine
	err := send(ctx)
	if errors.Is(err, model.ErrKilled) {
		return err
	}
	w.mu.Lock()
	if _, bounded := ctx.Deadline(); !bounded {
		w.monitor.violate(ruleEndlessWait, "%s made a call without a deadline: %s on %s", p.id, call.Method, m.Name)
	}
	if broken := (*talos.CallError)(nil); errors.As(err, &broken) && broken.Code == codes.Unavailable && !w.unjudged {
		w.monitor.callCutOff(taken{call, r.restore})
	}
	if l := p.host.link(m.IP); l.lose > 0 {
		l.lose--
		w.faults["machine: answer lost"]++
		err = &talos.CallError{Machine: m.Name, Doing: "calling " + call.Method, Code: codes.DeadlineExceeded, Message: "no answer in time"}
	}
	w.mu.Unlock()
	return cmp.Or(p.point(ctx, m.Name, "after "+call.Method), err)
}

func (r route) accepted(call model.Call, effect func()) {
	w, m := r.p.w, call.Machine
	if w.calls[call.Method]++; w.unjudged {
		effect()
		return
	}
	switch call.Method {
	case "Evict":
		for _, h := range w.hosts {
			h.evicted = h.evicted || h.on == m && m.Node.Unschedulable && m.Node.Held == "" && r.c.another(m, time.Now())
		}
	case "Cordon", "Uncordon", "UpdateNode":
	default:
		w.announced(r.p, r.c, call)
		w.monitor.accepted(r.p, taken{call, r.restore})
		w.monitor.reports.accepted(r.p, taken{call, r.restore})
		w.sayLocked("%s took %s from %s", m.Name, strings.TrimSpace(call.Method+" "+call.Note), r.p.id)
	}
	effect()
	if call.Method == "Cordon" || call.Method == "Uncordon" {
		w.sayLocked("%s took %s from %s", m.Name, call.Method, r.p.id)
	}
	if call.Method == "Uncordon" {
		w.monitor.reports.uncordoned(m)
	}
	if call.Method == "Cordon" || call.Method == "Evict" {
		w.monitor.reports.draining(r.p, call)
	}
	if call.Dropped {
		w.faults["machine: call taken and dropped"]++
		w.sayLocked("%s drops it", m.Name)
	}
	if call.Action == string(recovery.ActRecover) {
		m.AfterEtcdStart(func() { w.monitor.restored(r.c, m.Etcd) })
	}
}

// hostNodes implements gate.Nodes and recovery.Nodes.
type hostNodes[S any] struct {
	model.Nodes[S]
	route route
}

func nodesOf[S any](r route) hostNodes[S] { return hostNodes[S]{model.Nodes[S]{Client: r.client()}, r} }

// Observe stamps the observation with the host's wall clock.
func (n hostNodes[S]) Observe(ctx context.Context, target talos.Target) talos.Observation {
	o := n.Nodes.Observe(ctx, target)
	o.At = hostClock{h: n.route.p.host}.Now()
	return o
}

func (n hostNodes[S]) Recovery() recovery.Nodes {
	return nodesOf[recovery.Session](route{n.route.p, n.route.c, true, n.route.bundle})
}
