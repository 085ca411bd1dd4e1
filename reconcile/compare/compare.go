// Package compare renders the configs that Git declares, and compares them with those of the machines.
package compare

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/effect"
	"ichor.maesh.dev/reconcile/engine/nodeaddress"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/canonical"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/kernelsettings"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/machineconfig/transition"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// Comparer renders each machine's desired config and compares it with the observed ones. It caches
// results by revision and machine, because most passes have the same inputs.
type Comparer struct {
	fleet      *schema.Fleet
	cluster    *schema.TalosCluster
	bundle     *secretbundle.Bundle
	identities *sealed.Identities
	mark       string
	// largePatches is [talos.RenderOptions.LargePatches].
	largePatches bool
	// assumedTalos, if not nil, replaces the version that a machine reports. "" keeps the installer tag of its active config.
	assumedTalos *string
	// shared and batch are set by ShareWork.
	shared *sharedWork
	batch  *render.Batch

	mu       sync.Mutex
	rendered map[renderKey]renderResult
	digests  map[[sha256.Size]byte]string
	views    map[viewKey]core.ConfigView
	// otherDisks has the results of otherDisk.
	otherDisks map[diskKey]string
	// earlier is what was rendered for the revision before, if it was of the same cluster, and earlierDigests what was hashed then.
	earlier        map[renderKey]renderResult
	earlierDigests map[[sha256.Size]byte]string
	// settings has the settings digests by config digest, and earlierSettings those of the revision before.
	settings, earlierSettings map[string]string

	// previous has the target of each machine's rollback. Compare sets it.
	previous map[string]*previousConfig
	// successful is set by UseSuccessful.
	successful *schema.Fleet
	// join has the versions of first configs.
	join upgrade.Versions
	// versionIsConfig renders the Kubernetes version in Git, instead of the one that a machine runs.
	versionIsConfig bool
	// state has the etcd and CoreDNS images that are held.
	state *clusterstate.State
}

type renderKey struct {
	machine      string
	running      render.Versions
	talosVersion string
	marked       bool
	pin          render.Versions
	// If keepsStage is set, the config keeps the machine's stage of a CA rotation.
	stage      secretbundle.CAStage
	keepsStage bool
}

// renderResult is a config, the machine that it was rendered for, and the files that it was rendered from.
type renderResult struct {
	config  *render.Rendered
	err     error
	machine *schema.TalosMachine
	files   []renderedFile
}

type renderedFile struct {
	from string
	ref  schema.FileRef
	name string
	sum  [sha256.Size]byte
}

type viewKey struct {
	machine, wanted, active, persistent, talosVersion, hostname string
	installation                                                render.Installation
}

// New returns a Comparer for a cluster. The mark is the state annotation of its managed
// machines.
func New(fleet *schema.Fleet, cluster *schema.TalosCluster, bundle *secretbundle.Bundle, identities *sealed.Identities, mark string) *Comparer {
	return &Comparer{fleet: fleet, cluster: cluster, bundle: bundle, identities: identities, mark: mark, state: &clusterstate.State{},
		rendered: map[renderKey]renderResult{}, digests: map[[sha256.Size]byte]string{}, views: map[viewKey]core.ConfigView{},
		settings: map[string]string{}, otherDisks: map[diskKey]string{}}
}

// Follow takes over from the comparer of the revision before: what a commit doesn't touch is not rendered again.
func (c *Comparer) Follow(before *Comparer) {
	before.mu.Lock()
	defer before.mu.Unlock()
	c.earlierDigests = maps.Clone(before.digests)
	c.earlierSettings = maps.Clone(before.settings)
	if before.bundle == c.bundle && before.mark == c.mark && reflect.DeepEqual(before.cluster, c.cluster) {
		c.earlier = maps.Clone(before.rendered)
	}
}

// UseFleet replaces the fleet with one that has the same files for the cluster, which releases the older revision.
func (c *Comparer) UseFleet(fleet *schema.Fleet) { c.fleet = fleet }

// UseSuccessful sets the fleet of the last successful commit, or nil. Only a lost config needs it.
func (c *Comparer) UseSuccessful(fleet *schema.Fleet) { c.successful = fleet }

// Identities returns those that decrypt the cluster's patches.
func (c *Comparer) Identities() *sealed.Identities { return c.identities }

// stands says whether a config of the revision before is the one that would be rendered for a machine now: it is made of the machine's
// document, the cluster's and the files that they name.
func (c *Comparer) stands(r renderResult, m *schema.TalosMachine) bool {
	return r.err == nil && reflect.DeepEqual(r.machine, m) && !slices.ContainsFunc(r.files, func(file renderedFile) bool {
		name, data, err := c.fleet.ReadRef(file.from, file.ref)
		return err != nil || name != file.name || sha256.Sum256(data) != file.sum
	})
}

// Render returns a machine's desired config, keeping the versions in active.
func (c *Comparer) Render(m *schema.TalosMachine, active config.Provider, marked bool) (*render.Rendered, error) {
	return c.render(m, c.keyFor(m, active, marked))
}

// keyFor keeps the versions and CAs of the active config, which only upgrades and rotations change.
func (c *Comparer) keyFor(m *schema.TalosMachine, active config.Provider, marked bool) renderKey {
	key := renderKey{machine: m.Metadata.Name, running: render.VersionsOf(active), marked: marked}
	if stage, known := c.bundle.Rotation().StageOf(active); known && !core.LeftAccepting(c.state, key.machine, stage) {
		key.stage, key.keepsStage = stage, true
	}
	return key
}

// FollowMembers makes first configs use the lowest versions that the observed etcd members run.
// It must not be called concurrently with other methods.
func (c *Comparer) FollowMembers(observed map[string]talos.Observation) {
	c.join = upgrade.JoinVersions(observed)
}

// FollowState lets the etcd and CoreDNS images move to the versions in Git, unless the state holds
// them. s may be nil. It must not be called concurrently with other methods.
func (c *Comparer) FollowState(s *clusterstate.State) { c.state = s }

// AllowLargePatches sets [talos.RenderOptions.LargePatches]. Call it before the other methods.
func (c *Comparer) AllowLargePatches() { c.largePatches = true }

// Desired returns the config that the agent sends to an observed machine. Unlike Render, it takes
// the Talos version that the machine reports into account.
func (c *Comparer) Desired(m *schema.TalosMachine, o talos.Observation) (*render.Rendered, error) {
	desired, err := c.renderPinned(m, o)
	if err == nil && o.InContainer && o.Active != nil {
		return desired.WithInstallOf(o.Active)
	}
	return desired, err
}

func (c *Comparer) renderPinned(m *schema.TalosMachine, o talos.Observation) (*render.Rendered, error) {
	key := c.keyFor(m, o.Active, true)
	switch {
	case o.Active == nil:
		key.pin = c.join.OrOwn(c.state, m, o).Pin(c.cluster, m, o)
	case c.assumedTalos != nil:
		key.talosVersion = *c.assumedTalos
	default:
		key.talosVersion = o.TalosVersion
	}
	pinned, err := c.render(m, key)
	if err != nil || len(pinned.Pending) == 0 {
		return pinned, err
	}
	key.running = upgrade.Unpin(key.running, pinned.Desired, c.state, key.machine)
	if c.versionIsConfig || c.joinsLate(m) {
		key.running = render.Versions{Etcd: key.running.Etcd, CoreDNS: key.running.CoreDNS, Installer: key.running.Installer}
		key.pin = render.Versions{Installer: key.pin.Installer}
	}
	if c.joinsLate(m) {
		installer := key.pin.Installer
		key.pin = c.join.Pin(c.cluster, m, o)
		key.pin.Installer = installer
	}
	return c.render(m, key)
}

// joinsLate is false while the version of the control planes is not known.
func (c *Comparer) joinsLate(m *schema.TalosMachine) bool {
	return c.join.Kubernetes != "" && upgrade.JoinsLate(c.state, m)
}

func (c *Comparer) render(m *schema.TalosMachine, key renderKey) (*render.Rendered, error) {
	c.mu.Lock()
	known, ok := c.rendered[key]
	earlier, was := c.earlier[key]
	c.mu.Unlock()
	if ok {
		return known.config, known.err
	}
	result := renderResult{machine: m}
	if was && c.stands(earlier, m) {
		result.config, result.files = earlier.config, earlier.files
	} else {
		options := render.Options{Identities: c.identities, Running: key.running, Pin: key.pin, TalosVersion: key.talosVersion, LargePatches: c.largePatches}
		options.Read = func(from string, ref schema.FileRef) (string, []byte, error) {
			name, data, err := c.fleet.ReadRef(from, ref)
			if err == nil {
				result.files = append(result.files, renderedFile{from, ref, name, sha256.Sum256(data)})
			}
			return name, data, err
		}
		if key.marked {
			options.StateAnnotation = c.mark
		}
		bundle := c.bundle
		if key.keepsStage {
			bundle = bundle.At(key.stage)
		}
		result.config, result.err = c.renderConfig(m, bundle, options)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rendered[key] = result
	delete(c.earlier, key)
	return result.config, result.err
}

// seen is what is known of a machine by a look at it. One that isn't approved, or that Git doesn't have any more (m is nil), is compared with nothing,
// and may be removed all the same: whose it is counts.
func (c *Comparer) seen(m *schema.TalosMachine, o talos.Observation) core.Seen {
	if m == nil || o.Mode == talos.ModeUnknown || !m.Spec.Approved {
		return core.Seen{Observation: o, Config: core.ConfigView{Owner: render.StateAnnotationOf(o.Active)}}
	}
	view := c.View(m, o)
	view.VersionIsConfig = c.versionIsConfig || c.joinsLate(m)
	return core.Seen{Observation: o, Config: view}
}

// View compares an observed machine with its desired config.
func (c *Comparer) View(m *schema.TalosMachine, o talos.Observation) core.ConfigView {
	var v core.ConfigView
	v.Owner = render.StateAnnotationOf(o.Active)
	v.Active, v.Persistent = c.digest(o.Active), c.digest(o.Persistent)
	v.ActiveSettings = c.settingsDigest(v.Active, o.Active)
	wanted, err := c.Desired(m, o)
	if err != nil {
		v.Problem = err.Error()
		return v
	}
	v.Wanted, v.NeedsTalos = wanted.Digest, talosrelease.OldestRelease(wanted.Config)
	v.WantedSettings = c.settingsOf(wanted)
	v.Installer, v.Images, v.Targets = wanted.Installer, render.ImagesOf(o.Active), wanted.Desired
	v.OtherDisk = c.otherDisk(wanted, o.SystemDisk)
	v.LinkProblem, v.LinkHarm = o.CheckLinks(m.Metadata.Name, wanted)
	v.LinkHarm = v.LinkHarm && !transition.MissingLink.AllowedBy(c.cluster)
	if o.Mode == talos.ModeMaintenance {
		v.Targets = render.ImagesOf(wanted.Config)
		v.Installer.Version = cmp.Or(imagename.ReleaseOf(v.Targets.Installer), v.Installer.Version)
		c.viewDisks(&v, m, wanted, o.Disks)
		v.Problem = render.FilesProblem(wanted.Config)
		if install := wanted.Config.UnattendedInstallConfig(); install != nil && o.Installation.Platform != imagename.Container {
			v.InstallReboots = *cmp.Or(install.RebootAfterInstall(), new(install.InstallerImage() != ""))
		}
		return v
	}
	v.Upgrade = pendingUpgrade(wanted, o.Installation)
	v.Keys.Active = keysOf(o.Active)
	v.Keys.Wanted = v.Keys.Active
	if v.Active != "" {
		v.Unsafe = effect.BreaksBoot(o.Active, wanted.Config, o.Installation)
	}
	if v.Active == "" || v.Active == v.Wanted {
		v.BareSame = v.Active == v.Wanted
		return v
	}
	key := viewKey{m.Metadata.Name, v.Wanted, v.Active, v.Persistent, o.TalosVersion, o.Hostname, o.Installation}
	c.mu.Lock()
	known, ok := c.views[key]
	c.mu.Unlock()
	if !ok {
		c.compareOnce(&v, m, o, wanted)
		c.mu.Lock()
		c.views[key], known = v, v
		c.mu.Unlock()
	}
	known.OtherDisk = v.OtherDisk
	if effect.MovesNode(o.Active, wanted.Config, nodeaddress.Reported(o)) { // The key lacks the addresses.
		known.NeedsReboot = true
		known.Why = strings.TrimPrefix(known.Why+", "+effect.NodeAddress, ", ")
	}
	known.Stranded = nodeaddress.Stranded(wanted.Config, o)
	known.LinkProblem, known.LinkHarm = v.LinkProblem, v.LinkHarm
	known.Unsafe = cmp.Or(known.Unsafe, effect.SkipsUpgrade(o, wanted.Config)) // The key lacks the running images.
	if known.Unsafe == "" {
		known.Unsafe = c.misfit(m.Metadata.Name, known, o, wanted)
		known.Misfit = known.Unsafe != ""
	}
	if known.Keys.Change && known.Unsafe == "" {
		var change *clusterstate.DiskKeys
		if c.state != nil && c.state.Machines[m.Metadata.Name] != nil {
			change = core.FollowKeys(c.state.Machines[m.Metadata.Name].Keys, core.Seen{Observation: o, Config: known})
		}
		known.Unsafe, known.Diagnosis = display.Split(locksOut(m.Metadata.Name, change, o, wanted.Config))
	}
	known.Unsafe = cmp.Or(known.Unsafe, known.Networks.Refusal) // It comes last, so that accepting it hides no other.
	return known
}

func (c *Comparer) compare(v *core.ConfigView, m *schema.TalosMachine, o talos.Observation, wanted *render.Rendered) {
	before, after := meaning.Of(o.Active), meaning.Of(wanted.Config)
	always, withData := transition.Refusals(c.cluster, before, after)
	v.Unsafe = cmp.Or(v.Unsafe, render.FilesProblem(wanted.Config), always)
	v.HarmsCluster = transition.ClusterWideRefusal(c.cluster, before, after, nil) != ""
	if withData != "" {
		v.Networks = core.NetworkChange{From: transition.NetworksOf(o.Active), To: transition.NetworksOf(wanted.Config), Refusal: withData}
	}
	changes := before.Changes(after)
	v.Edits = editDigests(changes, wanted)
	v.ChangesKubernetes = slices.ContainsFunc(changes, meaning.Change.ConfiguresKubernetes)
	v.ChangesAddresses = slices.ContainsFunc(changes, changesAddresses)
	v.ChangesEtcdProcess = slices.ContainsFunc(changes, changesEtcdProcess)
	v.ChangesTime = slices.ContainsFunc(changes, changesTime)
	v.OnlyInstallOptions = render.InstallOptionsOf(o.Active) != wanted.Installer.Options && !slices.ContainsFunc(changes, outsideInstall)
	v.Registries = strings.Join(before.ChangedRegistries(after), " ")
	v.ChangesPulls = v.Registries != "" || slices.ContainsFunc(changes, changesPathToRegistry)
	v.NodeGains = strings.Join(effect.AddedToNode(o.Active, wanted.Config), " ")
	v.NodeLoses = strings.Join(effect.AddedToNode(wanted.Config, o.Active), " ")
	v.Keys.Wanted, v.Keys.Change = keysOf(wanted.Config), changesKeys(o.Active, wanted.Config)
	var err error
	if v.Diff, err = render.DiffSince(o.Active, wanted, c.shared.origin(o.Active)); err != nil {
		v.Problem = err.Error()
		return
	}
	v.Replaced = replacedValues(v.Diff, o.Active, wanted)
	if c.state != nil && c.state.Machines[m.Metadata.Name] != nil && c.state.Machines[m.Metadata.Name].ConfigDigest != v.Active {
		v.Fields = plural.List(effect.ChangedFields(o.Active, wanted.Config), maxDriftFields)
	}
	change, err := effect.Classify(o.Active, wanted.Config, o.TalosVersion)
	if err != nil {
		v.Problem = err.Error()
		return
	}
	if o.RenamesNode(wanted.Config) {
		// Talos would do it live, and stop every pod without a drain.
		change.Reboot = append(change.Reboot, core.FieldHostname)
	}
	v.NeedsReboot, v.Why = len(change.Reboot) > 0, strings.Join(change.Reboot, ", ")
	v.Deferred = strings.Join(slices.DeleteFunc(change.Deferred, func(field string) bool {
		return field == effect.InstallImage && wanted.Installer.SameSchematic(o.Installation) == fact.Yes ||
			field == effect.Proxy && c.cluster.Spec.Network.DisablesKubeProxy()
	}), " ")
	v.Synced = strings.Join(slices.DeleteFunc(strings.Fields(v.Deferred), func(field string) bool {
		return !effect.Synced(c.cluster.Spec.Rollout.ManifestPolicy(), wanted.Config, field)
	}), " ")
	v.DeclaresKernel = len(kernelsettings.Of(wanted.Config)) > 0
	v.ChangesManager = core.IsControlPlane(m) && effect.ChangesControllerManager(o.Active, wanted.Config)
	v.ManagerStaged = v.ChangesManager && o.Persistent != nil && effect.ChangesControllerManager(o.Active, o.Persistent)
	v.OldEndpoint = effect.ReplacedEndpoint(o.Active, wanted.Config)
	v.RestartsAPIServer = effect.MayRestartAPIServer(o.Active, wanted.Config)
	v.RestartsEtcd = effect.RestartsEtcd(o.Active, wanted.Config, o.TalosVersion)
	v.EtcdChanges = core.IsControlPlane(m) && render.VersionsOf(wanted.Config).Etcd != render.VersionsOf(o.Active).Etcd
	if image := render.ImagesOf(wanted.Config).Installer; image != v.Images.Installer {
		edited, err := render.SetImage(o.Active, render.Talos, image)
		v.OnlyInstaller = err == nil && edited.Digest == wanted.Digest
	}
	// An installer tag that an upgrade left behind does not prevent adoption.
	if render.VersionsOf(wanted.Config).Installer != render.VersionsOf(o.Active).Installer {
		wanted, err = c.Render(m, o.Active, true)
	}
	if err == nil {
		v.BareSame, err = render.Equivalent(o.Active, wanted.Config, m.Spec.Host())
	}
	if err == nil && !v.BareSame {
		v.BareFields, err = bareFields(o, wanted, m.Spec.Host())
	}
	if err != nil {
		v.Problem = err.Error()
	}
}

// bareFields returns ConfigView.BareFields.
func bareFields(o talos.Observation, wanted *render.Rendered, host string) (string, error) {
	active, err := render.WithoutAdditions(o.Active, host)
	if err != nil {
		return "", err
	}
	desired, err := render.WithoutAdditions(wanted.Config, host)
	if err != nil {
		return "", err
	}
	return plural.List(effect.ChangedFields(active, desired), maxDriftFields), nil
}

func outsideInstall(c meaning.Change) bool {
	return !strings.HasPrefix(c.Setting, "machine.install.") && !strings.HasPrefix(c.Setting, "UnattendedInstallConfig.")
}

// pendingUpgrade lists the versions and the schematic that the machine should run but does not.
func pendingUpgrade(wanted *render.Rendered, on render.Installation) string {
	pending := slices.Clip(wanted.Pending)
	if wanted.Installer.SameSchematic(on) == fact.No {
		pending = append(pending, fmt.Sprintf("schematic %.12s, desired %.12s", cmp.Or(on.Schematic, "none"), wanted.Installer.Schematic))
	}
	return strings.Join(pending, "; ")
}

// digest is canonical.Digest, remembered by the config's bytes; empty when there is no config.
func (c *Comparer) digest(provider config.Provider) string {
	if provider == nil {
		return ""
	}
	if rendered := c.shared.origin(provider); rendered != nil {
		return rendered.Digest
	}
	text, err := provider.Bytes()
	if err != nil {
		return ""
	}
	key := sha256.Sum256(text)
	c.mu.Lock()
	digest := cmp.Or(c.digests[key], c.earlierDigests[key])
	c.mu.Unlock()
	if digest == "" {
		if digest, err = canonical.Digest(provider); err != nil {
			return ""
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.digests[key] = digest
	delete(c.earlierDigests, key)
	return digest
}

// maxDriftFields is how many fields the condition Drifted names.
const maxDriftFields = 10
