package model

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// SettingStopsWorkload, anywhere in a manifest, keeps its workload from rolling out.
const SettingStopsWorkload = "soak-stops-workload"

// SettingCrashesWorkload, anywhere in a manifest, lets its workload roll out and fail after [Cluster.LateAfter].
const SettingCrashesWorkload = "soak-crashes-workload"

// Manifests returns one object per manifest. Its spec is a summary of the settings.
func (s *Session) Manifests(ctx context.Context) ([]talos.Manifest, error) {
	return read(ctx, s, "Manifests", (*Machine).manifests)
}

var knownDigests sync.Map // by config and Talos version

func (m *Machine) manifestDigests() talos.ManifestDigests {
	key := [2]string{m.Active.Digest, m.Version}
	known, ok := knownDigests.Load(key)
	if !ok {
		known = talos.DigestManifests(m.manifests(), m.Active.Provider)
		knownDigests.Store(key, known)
	}
	return known.(talos.ManifestDigests)
}

func (m *Machine) manifests() (all []talos.Manifest) {
	add := func(id string, spec ...any) {
		o := &unstructured.Unstructured{Object: map[string]any{"spec": fmt.Sprintln(spec...)}}
		o.SetName(id)
		all = append(all, talos.Manifest{ID: id, Objects: []*unstructured.Unstructured{o}})
	}
	if m.Active == nil || m.Active.Provider == nil {
		add("05-flannel", m.Version)
		return all
	}
	p := m.Active.Provider
	server, mtu := p.K8sClusterConfig().ClusterEndpoint().String(), uint32(0)
	if prism := p.K8sKubePrismConfig(); prism != nil {
		server = fmt.Sprint("https://127.0.0.1:", prism.Port())
	}
	if span := p.NetworkKubeSpanConfig(); span != nil && span.Enabled() && talosrelease.AtLeast(m.Version, "v1.14") {
		mtu = span.MTU()
	}
	add("05-flannel", m.Version, "mtu", mtu)
	if proxy := p.K8sProxyConfig(); proxy.Enabled() {
		add("10-kube-proxy", proxy.Image(), proxy.Mode(), proxy.ExtraArgs())
	}
	add("11-core-dns", m.Active.Images.CoreDNS)
	add("11-kube-config-in-cluster", server)
	for _, inline := range p.K8sInlineManifestConfigs() {
		add("99-"+inline.Name(), inline.Contents())
	}
	return all
}

// SyncManifests records the objects in [Cluster.Synced].
func (k Kubernetes) SyncManifests(ctx context.Context, manifests kube.Manifests) (report kube.ManifestReport, err error) {
	stuck := ""
	err = k.around(ctx, nil, Call{Method: "ApplyManifests", Action: "sync-manifests"}, func(ctx context.Context) error {
		return k.call(ctx, "ApplyManifests", func() error {
			c := k.Cluster
			left := maps.Clone(c.Synced)
			for _, o := range slices.Concat(manifests.Selected, manifests.Others) {
				delete(left, o.GetName())
			}
			report.Leftovers = slices.Sorted(maps.Keys(left))
			for _, o := range manifests.Others {
				if c.Deleted[o.GetName()] {
					report.Missing = append(report.Missing, o.GetName())
				}
			}
			if manifests.CheckOnly {
				return nil
			}
			if c.Syncs++; c.Synced == nil {
				c.Synced = map[string]string{}
			}
			for _, o := range manifests.Selected {
				delete(c.Deleted, o.GetName())
				c.applyManifest(o.GetName(), o.Object["spec"].(string))
				if strings.Contains(c.Synced[o.GetName()], SettingStopsWorkload) {
					stuck = o.GetName()
				}
			}
			return nil
		})
	})
	if err == nil && stuck != "" {
		<-ctx.Done()
		err = errors.New(stuck + " has not rolled out")
	}
	return report, err
}

// applyManifest stores a manifest, and replaces the pods of its workload if it has changed.
func (c *Cluster) applyManifest(id, spec string) {
	if c.Synced[id] == spec {
		return
	}
	c.Synced[id] = spec
	for _, w := range c.Workloads {
		if w.Manifest == id {
			w.generation++
			w.replicas = make([]replica, len(w.replicas))
		}
	}
}

// RESTConfig returns nil: the model has no objects of removed APIs.
func (Kubernetes) RESTConfig() *rest.Config { return nil }
