package disaster

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// loadFleet reads the cluster's machines from the checkout.
func (r *Recovery) loadFleet() error {
	tree, problems := access.LoadFleet(os.DirFS(r.source.Dir), r.source.Roots)
	r.source.Fleet = tree
	cluster, err := r.source.FindCluster()
	if err != nil {
		return err
	}
	if id := r.source.Owner.ClusterID; cluster.Spec.ID != "" && cluster.Spec.ID != id {
		return failure.Refuse(fmt.Errorf("the secrets bundle belongs to cluster %s, but the TalosCluster has spec.id: %s", id, cluster.Spec.ID), "use this cluster's bundle")
	}
	r.Name, r.declared = cluster.Metadata.Name, map[string]*schema.TalosMachine{}
	r.kubernetesVersion = cluster.Spec.KubernetesVersion
	for _, problem := range problems {
		r.source.Noticef("warning: in the checkout: %s", problem.Message)
	}
	for _, m := range tree.Machines {
		if m.Spec.ClusterRef.Name != r.Name {
			continue
		}
		if m.Spec.Role == schema.RoleControlPlane {
			r.declared[m.Metadata.Name] = m
		} else if m.Spec.Approved {
			r.workers = append(r.workers, recovery.Machine{Name: m.Metadata.Name, Endpoint: m.Spec.Endpoint, UUID: strings.ToLower(m.Spec.UUID)})
		}
	}
	return nil
}

// chooseMachines selects the control planes to recover.
func (r *Recovery) chooseMachines() error {
	given := r.ControlPlanes
	if len(given) == 0 {
		for name, m := range r.declared {
			if m.Spec.Approved {
				given = append(given, name)
			}
		}
	}
	for _, text := range given {
		name, endpoint, addressed := strings.Cut(text, "=")
		m := recovery.Machine{Name: name, Endpoint: endpoint}
		if declared := r.declared[name]; declared != nil {
			m.UUID = strings.ToLower(declared.Spec.UUID)
			if !addressed {
				m.Endpoint = declared.Spec.Endpoint
			}
		}
		switch {
		case name == "" || m.Endpoint == "":
			return failure.New(fmt.Errorf("--control-plane %s has no address", text), "use NAME=ADDRESS, or a control plane "+
				"from the checkout")
		case slices.ContainsFunc(r.machines, func(o recovery.Machine) bool { return o.Name == name || o.Endpoint == m.Endpoint }):
			return failure.New(fmt.Errorf("--control-plane %s repeats a name or address", text), "")
		}
		if !slices.Contains(r.Without, name) {
			r.machines = append(r.machines, m)
		}
	}
	slices.SortFunc(r.machines, func(a, b recovery.Machine) int { return strings.Compare(a.Name, b.Name) })
	if len(r.machines) == 0 {
		return failure.New(errors.New("no control planes specified"), "set --control-plane NAME=ADDRESS for each, or "+
			"set --fleet to a checkout")
	}
	return nil
}

// others returns the declared control planes that are not recovered.
func (r *Recovery) others() []recovery.Machine {
	var others []recovery.Machine
	for _, name := range slices.Sorted(maps.Keys(r.declared)) {
		if !slices.ContainsFunc(r.machines, func(m recovery.Machine) bool { return m.Name == name }) {
			others = append(others, recovery.Machine{Name: name, Endpoint: r.declared[name].Spec.Endpoint})
		}
	}
	return others
}

// Declares reports whether the checkout has a control plane of that name.
func (r *Recovery) Declares(name string) bool { return r.declared[name] != nil }

// checkNames refuses an unknown name in Wipe. One in Without is only a warning, because the command
// that an agent prints may name a machine that has left Git.
func (r *Recovery) checkNames(machines []recovery.Machine) error {
	is := func(name string) func(recovery.Machine) bool {
		return func(m recovery.Machine) bool { return m.Name == name }
	}
	for _, name := range r.Wipe {
		if !slices.ContainsFunc(machines, is(name)) || slices.Contains(r.Without, name) {
			return failure.New(fmt.Errorf("--wipe %s matches no control plane", name), "")
		}
	}
	for _, name := range r.Without {
		named := slices.ContainsFunc(r.ControlPlanes, func(text string) bool { return text == name || strings.HasPrefix(text, name+"=") })
		if !named && r.declared[name] == nil && !slices.ContainsFunc(machines, is(name)) {
			r.source.Noticef("WARNING: --without %s matches no control plane and has no effect; check the spelling", name)
		}
	}
	return nil
}

// fallbacks returns where the control planes may be before they have their configs.
func (r *Recovery) fallbacks() (targets []talos.Target) {
	for name, m := range r.declared {
		targets = append(targets, talos.Target{Name: name, UUID: m.Spec.UUID, Fallbacks: [3]string{m.Spec.MaintenanceEndpoint}})
	}
	return targets
}

// comparer renders the checkout's configs. A running cluster may have patches that exceed the
// agent's limits, and must remain recoverable.
func (r *Recovery) comparer(cluster *schema.TalosCluster) *compare.Comparer {
	comparer := compare.New(r.source.Fleet, cluster, r.source.Bundle, r.source.Identities, r.mark)
	comparer.AllowLargePatches()
	return comparer
}

// patchesEncryption reports whether a control plane may encrypt Secrets with keys outside the bundle.
func patchesEncryption(comparer *compare.Comparer, m *schema.TalosMachine, bundle *secretbundle.Bundle) bool {
	if m.Spec.Role != schema.RoleControlPlane {
		return false
	}
	rendered, err := comparer.Render(m, nil, true)
	if err != nil || bytes.Contains(rendered.Bytes, []byte("encryption-provider-config")) {
		return true
	}
	used, err := render.ImportBundle(rendered.Bytes)
	return err != nil || !slices.Equal(used.Scalars(), bundle.Scalars())
}

// firstConfigs renders first configs under the agent's rules for trust and install disks.
func (r *Recovery) firstConfigs(cluster *schema.TalosCluster, comparer *compare.Comparer) func(string, talos.Observation) (recovery.Config, string) {
	var warned sync.Map
	return func(name string, seen talos.Observation) (recovery.Config, string) {
		m := r.declared[name]
		if m == nil {
			return recovery.Config{}, fmt.Sprintf("cannot render a config for %s: it is in maintenance mode and not "+
				"in the fleet checkout", name)
		}
		if why := display.TextFor(converge.Untrusted(m, seen, r.Trusted), remedy.Renderer{Cluster: m.Spec.ClusterRef.Name}); why != "" {
			return recovery.Config{}, why
		}
		view := comparer.View(m, seen)
		switch {
		case view.Problem != "":
			return recovery.Config{}, fmt.Sprintf("cannot render the config of %s: %s", name, view.Problem)
		case view.DiskOutcome == installdisk.ReusesData:
			return recovery.Config{}, earlierData(m)
		case view.DiskOutcome == installdisk.Refused: // A fleet whose patch selects an empty disk must stay restorable.
			return recovery.Config{}, fmt.Sprintf("cannot install %s: %s", name, view.DiskProblem)
		}
		for _, loss := range firstInstallLosses(cluster, m, seen, view.Installer) {
			if loss.Of == installation.SecureBoot {
				return recovery.Config{}, loss.Message(name)
			}
			// Any boot image at hand must do in a disaster.
			if _, repeated := warned.LoadOrStore(loss.Of, true); !repeated {
				r.source.Noticef("warning: %s", loss.Message(name))
			}
		}
		rendered, err := comparer.Render(m, seen.Active, true)
		if err != nil {
			return recovery.Config{}, fmt.Sprintf("cannot render the config of %s: %s", name, err)
		}
		return recovery.Config{Bytes: rendered.Bytes, Digest: rendered.Digest, Disk: view.DiskText, Releases: restorecheck.Installed(seen, rendered)}, ""
	}
}

// earlierData refuses a disk that may hold a newer etcd than the snapshot.
func earlierData(m *schema.TalosMachine) string {
	name, cluster := m.Metadata.Name, m.Spec.ClusterRef.Name
	return display.Text(diag.Newf("%s has the data of an earlier Talos installation, which may include the only current etcd", name).With(
		remedy.KeepData,
		remedy.Reclaim(name).Bind(remedy.Cluster, cluster).As("erase that data").When("otherwise"),
	))
}

func firstInstallLosses(cluster *schema.TalosCluster, m *schema.TalosMachine, seen talos.Observation, installer render.Installer) []installation.Loss {
	if seen.Preinstalled == fact.Yes {
		return nil // No installer runs.
	}
	return installation.Next(cluster, m, seen, installer).Losses()
}
