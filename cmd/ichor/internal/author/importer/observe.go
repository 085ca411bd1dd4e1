package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// Observer reads from machines. It has no way to change one.
type Observer interface {
	Observe(ctx context.Context, target talos.Target) talos.Observation
}

// Identify adds the UUIDs and running versions to a source that was read from files.
func (s *Source) Identify(ctx context.Context, nodes Observer) error {
	candidates := xslices.Map(s.Nodes, func(node *Node) []string { return []string{node.Endpoint} })
	for i, found := range observeAll(ctx, nodes, candidates) {
		if err := s.identify(s.Nodes[i], found.Observation); err != nil {
			return failure.New(fmt.Errorf("%s: %s", s.Nodes[i].Origin, s.Secrets.Redact(err.Error())), "use --offline to import without contacting the nodes")
		}
	}
	return nil
}

func (s *Source) identify(node *Node, o talos.Observation) error {
	if o.Mode == talos.ModeMaintenance && o.UUID != "" {
		node.UUID = o.UUID
		s.Notef("%s: %s is in maintenance mode and stays unapproved; approving it installs Talos", node.Origin, node.Hostname)
		return nil
	}
	if err := incomplete(o); err != nil {
		return err
	}
	if o.Active.Machine().Type().IsControlPlane() != node.Config.Machine().Type().IsControlPlane() {
		return fmt.Errorf("the node at %s is not a %s", node.Endpoint, node.role())
	}
	if active, err := node.tree(o.Active); err == nil && hasOtherEncryptionKey(active) {
		return errors.New("the node encrypts Secrets under another key name than key2, so the fleet's configs could not decrypt them")
	}
	s.record(node, o)
	node.Hostname = cmp.Or(node.Hostname, o.Hostname)
	declared, running := render.ImagesOf(node.Config), render.ImagesOf(o.Active)
	for _, c := range []render.Component{render.Kubelet, render.APIServer, render.ControllerManager, render.Scheduler, render.Proxy} {
		was, is := imagename.ReleaseOf(declared.Of(c)), imagename.ReleaseOf(running.Of(c))
		if was == is || was == "" || is == "" {
			continue
		}
		edited, err := render.SetImage(node.Config, c, imagename.WithRelease(declared.Of(c), is))
		if err != nil {
			return err
		}
		node.Config = edited.Config
		s.Notef("the files specify Kubernetes %s but nodes run %s; the fleet declares the running version", was, is)
	}
	fields, err := node.differences(o.Active)
	if fields != "" {
		s.Notef("%s: the running config of %s differs in %s; review 'ichor plan --live', or use 'ichor import cluster'", node.Origin, node.Hostname, fields)
	}
	return err
}

// hasOtherEncryptionKey detects custom keys, and the name key1 that pre-releases of Talos 1.14 generate.
func hasOtherEncryptionKey(tree configdiff.Tree) bool {
	keys := configdiff.Change{Value: tree.Find("KubeEtcdEncryptionConfig")}.Scalars()
	return keys != nil && !slices.Contains(keys, "key2")
}

// record stores what a configured node reported.
func (s *Source) record(node *Node, o talos.Observation) {
	node.UUID, node.TalosVersion, node.Installation, node.Running = o.UUID, o.TalosVersion, o.Installation, true
	node.InContainer = o.InContainer
	if o.PersistentDigest != "" && o.PersistentDigest != o.ActiveDigest {
		s.Notef("%s: the node has another config staged for its next boot, which was not imported", node.Origin)
	}
	if render.StateAnnotationOf(o.Active) != "" {
		s.Notef("another Ichor instance already manages this cluster; use its --state, because a new state needs 'ichor cluster adopt' to take it over")
	}
}

// incomplete returns an error unless the observation has all that an import needs.
func incomplete(o talos.Observation) error {
	switch {
	case o.Mode == talos.ModeMaintenance:
		return errors.New("the node is in maintenance mode")
	case o.Active == nil || o.Active.RawV1Alpha1() == nil || o.UUID == "" || o.TalosVersion == "" || !o.Installation.Known:
		return fmt.Errorf("cannot read the node: %s", cmp.Or(o.DialProblem, o.Problem, "it has not reported its config, UUID, version and extensions"))
	}
	return nil
}

type observed struct {
	talos.Observation
	address string
}

// observeAll observes each candidate at the first of its addresses that responds.
func observeAll(ctx context.Context, nodes Observer, candidates [][]string) []observed {
	results := make([]observed, len(candidates))
	var group errgroup.Group
	group.SetLimit(32)
	for i, addresses := range candidates {
		group.Go(func() error {
			for _, address := range addresses {
				results[i] = observed{observe(ctx, nodes, talos.Target{Name: "node", Endpoint: address}), address}
				results[i].Discovery = nil // Every node lists all others, which would take quadratic memory.
				if results[i].Mode == talos.ModeConfigured {
					break
				}
			}
			return nil
		})
	}
	_ = group.Wait()
	return results
}

func observe(ctx context.Context, nodes Observer, target talos.Target) talos.Observation {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return nodes.Observe(ctx, target)
}
