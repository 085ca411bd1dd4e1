package reconcile

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/crashmatrix"
)

// tap is an agent's process, with a point before and after each write of the state and each call.
type tap struct {
	*crashmatrix.Process
	// unheard, if set, selects writes of the state whose acknowledgement is lost. The next read fails too.
	unheard func(write string) bool
	deaf    bool
}

func newTap(dies func(string) bool) *tap { return &tap{Process: crashmatrix.NewProcess(dies)} }

// tappedState is a state behind a tap.
type tappedState struct {
	tap   *tap
	inner gate.StateStore
}

func (s tappedState) Load(ctx context.Context) (*clusterstate.State, error) {
	if err := s.tap.Err(); err != nil {
		return nil, err
	}
	if s.tap.Hook != nil {
		s.tap.Hook("load")
	}
	if s.tap.deaf {
		s.tap.deaf = false
		return nil, errors.New("the store gives no answer")
	}
	return s.inner.Load(ctx)
}

func (s tappedState) Known() (*clusterstate.State, uint64) { return s.inner.Known() }

func (s tappedState) Create(ctx context.Context, state *clusterstate.State, events ...statefile.Event) error {
	return s.tap.Around("state created", func() error { return s.inner.Create(ctx, state, events...) })
}

func (s tappedState) TakeOver(ctx context.Context) (state *clusterstate.State, err error) {
	err = s.tap.Around("writer taken over", func() error { state, err = s.inner.TakeOver(ctx); return err })
	return state, err
}

func (s tappedState) Swap(ctx context.Context, change func(*clusterstate.State) error, events ...statefile.Event) error {
	name := "state"
	for _, e := range events {
		call := e.Details["call"]
		if word := strings.Fields(call); len(word) > 0 {
			call = word[0]
		}
		name += strings.TrimRight(fmt.Sprintf(" %s %s %s", e.Action, call, e.Machine), " ")
	}
	err := s.tap.Around(name, func() error { return s.inner.Swap(ctx, change, events...) })
	if err == nil && s.tap.unheard != nil && s.tap.unheard(name) {
		s.tap.deaf = true
		return fmt.Errorf("writing the state: %w", objectstore.ErrUnacknowledged)
	}
	return err
}

func (s tappedState) Traces(ctx context.Context) ([]string, error) { return s.inner.Traces(ctx) }

func (s tappedState) Begin(ctx context.Context, name, digest, nonce string) error {
	return s.tap.Around("begin "+name, func() error { return s.inner.Begin(ctx, name, digest, nonce) })
}

// tappedNodes are machines behind a tap.
type tappedNodes struct {
	tap   *tap
	inner gate.Nodes
}

func (n tappedNodes) Observe(ctx context.Context, target talos.Target) talos.Observation {
	if err := n.tap.Err(); err != nil {
		return talos.Observation{Problem: err.Error()}
	}
	return n.inner.Observe(ctx, target)
}

func (n tappedNodes) Dial(ctx context.Context, target talos.Target) (gate.Session, error) {
	return n.session(target, func() (gate.Session, error) { return n.inner.Dial(ctx, target) })
}

func (n tappedNodes) DialMaintenance(ctx context.Context, target talos.Target, fingerprint string) (gate.Session, error) {
	return n.session(target, func() (gate.Session, error) { return n.inner.DialMaintenance(ctx, target, fingerprint) })
}

func (n tappedNodes) session(target talos.Target, dial func() (gate.Session, error)) (session gate.Session, err error) {
	err = n.tap.Around("dial "+target.Name, func() error {
		session, err = dial()
		return err
	})
	if err != nil {
		if session != nil {
			session.Close()
		}
		return nil, err
	}
	return tappedSession{tap: n.tap, name: target.Name, Session: session}, nil
}

func (n tappedNodes) Recovery() recovery.Nodes { return tappedRecovery{n.tap, n.inner.Recovery()} }

func (n tappedNodes) Member(target talos.Target) backup.Node { return n.inner.Member(target) }

func (n tappedNodes) Close() error { return n.inner.Close() }

// tappedSession is a session behind a tap.
type tappedSession struct {
	tap  *tap
	name string
	gate.Session
}

func (s tappedSession) UUID(ctx context.Context) (uuid string, err error) {
	err = s.tap.Around("UUID "+s.name, func() error { uuid, err = s.Session.UUID(ctx); return err })
	return uuid, err
}

func (s tappedSession) BootID(ctx context.Context) (id string, err error) {
	err = s.tap.Around("BootID "+s.name, func() error { id, err = s.Session.BootID(ctx); return err })
	return id, err
}

func (s tappedSession) EtcdData(ctx context.Context) (data fact.Fact, err error) {
	err = s.tap.Around("EtcdData "+s.name, func() error { data, err = s.Session.EtcdData(ctx); return err })
	return data, err
}

func (s tappedSession) ApplyConfig(ctx context.Context, request talos.ApplyRequest) error {
	return s.tap.Around("ApplyConfig "+s.name, func() error { return s.Session.ApplyConfig(ctx, request) })
}

func (s tappedSession) Bootstrap(ctx context.Context) error {
	return s.tap.Around("Bootstrap "+s.name, func() error { return s.Session.Bootstrap(ctx) })
}

func (s tappedSession) RemoveMember(ctx context.Context, id uint64) error {
	return s.tap.Around("RemoveMember "+s.name, func() error { return s.Session.RemoveMember(ctx, id) })
}

func (s tappedSession) Reset(ctx context.Context, request talos.ResetRequest) error {
	return s.tap.Around("Reset "+s.name, func() error { return s.Session.Reset(ctx, request) })
}

func (s tappedSession) Reboot(ctx context.Context, mode talos.RebootMode) error {
	return s.tap.Around("Reboot "+s.name, func() error { return s.Session.Reboot(ctx, mode) })
}

func (s tappedSession) Shutdown(ctx context.Context, force bool) error {
	return s.tap.Around("Shutdown "+s.name, func() error { return s.Session.Shutdown(ctx, force) })
}

func (s tappedSession) RestartService(ctx context.Context, id string) error {
	return s.tap.Around("RestartService "+s.name, func() error { return s.Session.RestartService(ctx, id) })
}

func (s tappedSession) Defragment(ctx context.Context) error {
	return s.tap.Around("Defragment "+s.name, func() error { return s.Session.Defragment(ctx) })
}

func (s tappedSession) ForfeitLeadership(ctx context.Context) error {
	return s.tap.Around("ForfeitLeadership "+s.name, func() error { return s.Session.ForfeitLeadership(ctx) })
}

func (s tappedSession) AlarmList(ctx context.Context) ([]talos.EtcdAlarm, error) {
	return s.Session.(gate.TalosSession).AlarmList(ctx)
}

func (s tappedSession) DisarmAlarms(ctx context.Context) error {
	return s.tap.Around("DisarmAlarms "+s.name, func() error { return s.Session.(gate.TalosSession).DisarmAlarms(ctx) })
}

// tappedKubernetes is the Kubernetes API behind a tap.
type tappedKubernetes struct {
	tap   *tap
	inner gate.Kubernetes
}

func (k tappedKubernetes) Nodes(ctx context.Context) ([]kube.Node, error) {
	if err := k.tap.Err(); err != nil {
		return nil, err
	}
	return k.inner.Nodes(ctx)
}

func (k tappedKubernetes) Cordon(ctx context.Context, node kube.Node, owner string) error {
	return k.tap.Around("Cordon "+node.Name, func() error { return k.inner.Cordon(ctx, node, owner) })
}

func (k tappedKubernetes) Uncordon(ctx context.Context, node kube.Node, owner string) (lifted bool, err error) {
	err = k.tap.Around("Uncordon "+node.Name, func() error { lifted, err = k.inner.Uncordon(ctx, node, owner); return err })
	return lifted, err
}

func (k tappedKubernetes) Evict(ctx context.Context, node kube.Node, options kube.EvictOptions) (drain kube.Drain, err error) {
	err = k.tap.Around("Evict "+node.Name, func() error { drain, err = k.inner.Evict(ctx, node, options); return err })
	return drain, err
}

func (k tappedKubernetes) Revision(ctx context.Context) (int64, error) {
	if err := k.tap.Err(); err != nil {
		return 0, err
	}
	return k.inner.Revision(ctx)
}

func (k tappedKubernetes) Agents(ctx context.Context) ([]kube.Agent, error) {
	if err := k.tap.Err(); err != nil {
		return nil, err
	}
	return k.inner.Agents(ctx)
}

func (k tappedKubernetes) DeleteAgent(ctx context.Context, agent kube.Agent) error {
	return k.tap.Around("DeleteAgent "+agent.Name, func() error { return k.inner.DeleteAgent(ctx, agent) })
}

func (k tappedKubernetes) DeleteNode(ctx context.Context, name, uid string) error {
	return k.tap.Around("DeleteNode "+name, func() error { return k.inner.DeleteNode(ctx, name, uid) })
}

// tapped puts a tap between a config's agent and the world.
func tapped(config Config, p *tap) Config {
	openState, openNodes := config.OpenState, config.OpenNodes
	config.OpenState = func(cluster string, bundle *secretbundle.Bundle) (gate.StateStore, error) {
		inner, err := openState(cluster, bundle)
		if err != nil {
			return nil, err
		}
		return tappedState{tap: p, inner: inner}, nil
	}
	openKubernetes := config.OpenKubernetes
	config.OpenKubernetes = func(bundle *secretbundle.Bundle, servers []string) (gate.Kubernetes, error) {
		inner, err := openKubernetes(bundle, servers)
		if err != nil {
			return nil, err
		}
		return tappedKubernetes{tap: p, inner: inner}, nil
	}
	config.OpenNodes = func(bundle *secretbundle.Bundle) gate.Nodes { return tappedNodes{tap: p, inner: openNodes(bundle)} }
	if config.Backups != nil {
		backups := *config.Backups
		backups.Opener = tappedPlaces{tap: p, vault: backups.Opener.(*vault)}
		config.Backups = &backups
	}
	return config
}

func (s tappedSession) Disks(ctx context.Context) (disks []talos.Disk, err error) {
	err = s.tap.Around("Disks "+s.name, func() error { disks, err = s.Session.(gate.TalosSession).Disks(ctx); return err })
	return disks, err
}

func (s tappedSession) WipeDevices(ctx context.Context, devices []talos.DeviceWipe) error {
	return s.tap.Around("WipeDevices "+s.name, func() error { return s.Session.(gate.TalosSession).WipeDevices(ctx, devices) })
}

func (k tappedKubernetes) Objects(ctx context.Context, q kube.Query) ([]unstructured.Unstructured, error) {
	if err := k.tap.Err(); err != nil {
		return nil, err
	}
	return k.inner.(healthgate.API).Objects(ctx, q)
}

func (k tappedKubernetes) PatchSpec(ctx context.Context, p kube.SpecPatch) error {
	return k.tap.Around("PatchSpec "+p.Object.Name, func() error { return k.inner.(healthgate.API).PatchSpec(ctx, p) })
}
