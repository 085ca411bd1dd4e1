package plan

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/reconcile/report/settingtext"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/plainvalues"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate"
)

// Change is the change to plan.
type Change struct {
	// Base is the current fleet. If it is nil, all clusters are treated as new.
	Base       *schema.Fleet
	BaseCommit string
	Proposed   *schema.Fleet
	Findings   []validate.Finding
	// History has the commits before Base. It may be nil.
	History validate.History
	// Problems are those of the files in Proposed that do not decode.
	Problems []schema.Problem
	// RefusedBase has the clusters, by name, for which the agent refuses Base.
	RefusedBase map[string]RefusedBase
	// Unfinished says, by cluster, why its base has not succeeded. A plan that does not look at the
	// machines cannot find that out.
	Unfinished map[string]string
}

// RefusedBase describes a base that the agent does not apply to a cluster.
type RefusedBase struct {
	// Why is empty if the state names the commit, and the base is not known to be invalid.
	Why string
	// Applied is the fleet that the cluster stays on, or nil if that is unknown.
	Applied *schema.Fleet
	Commit  string
}

// Options configures [Of].
type Options struct {
	Now        time.Time
	Identities *sealed.Identities
	// Scrubber collects the secrets to redact.
	Scrubber *scrub.Scrubber
	// TrustedNetworks are the agent's trusted networks, or nil if unknown.
	TrustedNetworks []netip.Prefix
	// Look, if set, bases the plan on live observations.
	Look *Look
	// Cluster, if set, limits the plan to that cluster.
	Cluster string
	// ShowUnknown shows the running values that are not known to be public. The report can then
	// contain secrets.
	ShowUnknown bool
	// ShareDiffs gives a machine the diff of the first one whose configs differ from its own only in
	// the address and hostname. That saves time, and changes neither the text nor the Markdown.
	ShareDiffs bool
}

// Look provides read-only access to a cluster's machines and state for a live plan.
type Look struct {
	Nodes func(bundle *secretbundle.Bundle) Nodes
	// Kubernetes opens the Kubernetes API, as reconcile.OpenKubernetes does. It may be nil.
	Kubernetes func(bundle *secretbundle.Bundle, servers []string) (gate.Kubernetes, error)
	// State, if set, returns a cluster's state, or nil if it has none. Mark is the state's location
	// hash.
	State func(ctx context.Context, cluster string, bundle *secretbundle.Bundle) (*clusterstate.State, error)
	Mark  string
	// Submissions, if set, makes the plan forecast the operations that have not ended.
	Submissions func(ctx context.Context, cluster string) (Submissions, error)
	// Foreground is set if the plan precedes a run of 'ichor apply'.
	Foreground *Foreground
}

// Nodes observes one cluster's machines and sends dry runs.
type Nodes interface {
	Observe(ctx context.Context, target talos.Target) talos.Observation
	// DryRun checks whether a machine would accept a config. It is sent only if the connected
	// machine has the given UUID and its active and persistent configs match. A plan never sets
	// staged, because such a dry run stops the timer of a config in try mode.
	DryRun(ctx context.Context, target talos.Target, uuid string, config []byte, staged bool) error
	Close() error
}

// unknownMark stands in configs for the hash of the state's location, which isn't known without a state.
const unknownMark = "hash-of-the-state"

// Of returns the plan for a change.
func Of(ctx context.Context, change Change, options Options) (*Report, error) {
	if options.Scrubber == nil {
		options.Scrubber = scrub.New()
	}
	plainvalues.Publish(options.Scrubber, change.Base, change.Proposed)
	p := &planner{change: change, options: options, stopped: forecast.StoppedBy(change.Findings),
		report: &Report{Base: change.BaseCommit, Live: options.Look != nil, Findings: change.Findings, Notes: []string{}, Clusters: []Cluster{}}}
	if p.report.Findings == nil {
		p.report.Findings = []validate.Finding{}
	}
	p.compareShared()
	for _, name := range inRolloutOrder(p.clusters(), change.Proposed) {
		cluster, err := p.cluster(nodeproxy.Select(ctx, name), name)
		if err != nil {
			return nil, options.Scrubber.Error(err)
		}
		p.report.Clusters = append(p.report.Clusters, cluster)
	}
	p.conclude()
	return p.report, nil
}

type planner struct {
	change  Change
	options Options
	stopped validate.Stopped
	report  *Report
	standIn *secretbundle.Bundle
}

// clusters are the clusters of both sides, in the order of the proposal.
func (p *planner) clusters() []string {
	var names []string
	for _, fleet := range []*schema.Fleet{p.change.Proposed, p.change.Base} {
		if fleet == nil {
			continue
		}
		for _, c := range fleet.Clusters {
			if !slices.Contains(names, c.Metadata.Name) && (p.options.Cluster == "" || p.options.Cluster == c.Metadata.Name) {
				names = append(names, c.Metadata.Name)
			}
		}
	}
	return names
}

func (p *planner) cluster(ctx context.Context, name string) (Cluster, error) {
	c := &clusterPlan{planner: p, name: name, out: Cluster{Name: name, Change: "same", Refused: []string{}, Steps: []Step{}, Machines: []Machine{},
		Reboots: []Reboot{}, Backups: []Document{}, Operations: []Operation{}, Notes: []string{},
		Etcd: Etcd{Joins: []string{}, Removed: []string{}, Members: []string{}}}}
	if refused, is := p.change.RefusedBase[name]; is && refused.Applied == nil {
		c.note("the base is invalid (%s), and the commit that the agent stays on was not found; use --live to see all that would change", refused.Why)
	} else if is {
		if refused.Why == "" {
			c.note("this cluster is compared with its applied commit %.12s", refused.Commit)
		} else {
			c.note("the base is invalid (%s), so this plan starts from commit %.12s, on which the agent stays", refused.Why, refused.Commit)
		}
		own := *p
		own.change.Base, own.change.BaseCommit = refused.Applied, refused.Commit
		p, c.planner = &own, &own
	}
	var before *schema.TalosCluster
	if p.change.Base != nil {
		before = p.change.Base.Cluster(name)
	}
	after := p.change.Proposed.Cluster(name)
	if err := c.acceptUninstalled(ctx); err != nil {
		return Cluster{}, err
	}
	if err := c.acceptRunning(ctx); err != nil {
		return Cluster{}, err
	}
	c.refusals()
	c.out.Edits, c.out.Warnings = c.compare(func(cluster string) bool { return cluster == name })
	switch {
	case len(c.out.Refused) > 0:
		c.out.Reason, c.out.Message = "RevisionRefused", "Ichor would refuse this change and stay on the previous revision"
		ofCommit := func(f validate.Finding) bool { return refusesCommit(f) && f.Rule != validate.RuleFirewall }
		if !slices.ContainsFunc(p.stopped.Of(name), ofCommit) {
			c.out.Message = "Ichor would not send the new config to these machines"
		}
	case after == nil:
		c.removed()
	case c.isUntouched():
		if err := c.untouched(ctx, before); err != nil {
			return Cluster{}, err
		}
	default:
		if before == nil && p.options.Look == nil {
			c.out.Change = "new"
		}
		if err := c.plan(ctx, before); err != nil {
			return Cluster{}, err
		}
	}
	c.documents()
	c.describeEdits()
	if err := c.markDeadFields(); err != nil {
		return Cluster{}, err
	}
	if c.out.Change == "same" && c.changes() {
		c.out.Change = "changed"
	}
	if why := p.change.Unfinished[name]; why != "" {
		c.out.Unfinished = true
		c.note("%s; this plan omits that work, so see 'ichor status'", why)
	}
	return c.out, nil
}

// clusterPlan is the plan of one cluster in the making.
type clusterPlan struct {
	*planner
	name string
	out  Cluster
	// before and after are the two sides, without the sealed patches that can't be opened here.
	before, after side
	hasBase       bool
	// bundle is the one that the change has, and nodes reach the machines where they are looked at.
	bundle *secretbundle.Bundle
	nodes  Nodes
	// state is the stored state in a live plan. stateUnknown is set if an agent has one that was not read.
	state        *clusterstate.State
	stateUnknown bool
	// storage is what a live plan found of the storage systems.
	storage healthgate.Detected
	// upstreamBlocks is the result of upstreamProblem in a live plan.
	upstreamBlocks string
	// forecastsOperations and refusedBefore are set from Look.Submissions.
	forecastsOperations bool
	refusedBefore       []contract.Disruption
	// schematics caches the schematic files of both sides by ID.
	schematics map[string]schematic.Contents
	// plainKeys has the keys that a config without encrypted patches has shown.
	plainKeys map[settingtext.Key]bool
	// sharedChanges has the description of each change that several machines get.
	sharedChanges map[render.SharedChange]configChange
}

// side is a cluster in one of the two fleets, with what renders its configs.
type side struct {
	cluster core.Cluster
	compare *compare.Comparer
	// closed are the sealed patches of each machine that can't be opened here: their names and digests.
	closed map[string][]string
	// byUUID has the machines by their UUID in lower case.
	byUUID map[string]*schema.TalosMachine
}

func (c *clusterPlan) refusals() {
	for _, f := range c.stopped.Of(c.name) {
		refusal := c.options.Scrubber.Text(f.Rule + ": " + f.Message)
		if look := c.options.Look; look != nil && look.Foreground != nil && look.Foreground.Applied {
			c.note("the applied commit breaks a rule, which the next commit must correct: %s", refusal)
		} else {
			c.out.Refused = append(c.out.Refused, refusal)
		}
	}
}

// removed is a cluster that is taken out of Git.
func (c *clusterPlan) removed() {
	c.out.Change, c.out.Reason = "removed", "NoCluster"
	c.out.Message = "the TalosCluster is no longer in Git; its machines keep running unmanaged"
	for _, m := range c.change.Base.MachinesOf(c.name) {
		c.out.Machines = append(c.out.Machines, Machine{Name: m.Metadata.Name, Role: string(m.Spec.Role), Address: m.Spec.Endpoint,
			Outcome: OutcomeUnmanaged, Reason: "NoCluster", Message: m.Metadata.Name + " keeps running unmanaged"})
	}
	c.out.Counts.Unmanaged = len(c.out.Machines)
}

// plan puts together what the agent would look at, and follows its decisions.
func (c *clusterPlan) plan(ctx context.Context, before *schema.TalosCluster) error {
	c.hasBase = before != nil
	c.plainKeys = map[settingtext.Key]bool{}
	oldBundle, newBundle, real, blocked, err := c.bundles(before)
	if err != nil || blocked {
		return err
	}
	c.bundle = newBundle
	mark := unknownMark
	if look := c.options.Look; look != nil && look.Mark != "" {
		mark = look.Mark
	}
	c.after = c.side(c.change.Proposed, c.change.BaseCommit+"+", newBundle, mark)
	if c.hasBase {
		c.before = c.side(c.change.Base, c.change.BaseCommit, oldBundle, mark)
	}
	if c.options.Look == nil {
		compare.ShareWork(c.before.compare, c.after.compare)
		c.sharedChanges = map[render.SharedChange]configChange{}
	}
	c.after.cluster.RenderedEndpoint = c.after.compare.Endpoint()
	c.noteClosed()
	in := core.Input{Cluster: c.after.cluster, Now: c.options.Now, Timing: core.DefaultTiming(), Mark: mark,
		TrustedNetworks: c.options.TrustedNetworks, Backups: &core.Listing{}}
	var started map[string]string
	if c.options.Look != nil {
		if !real {
			return fmt.Errorf("cannot probe the machines of %s without decrypting its secrets bundle; pass --age-identity, or compare with a commit with 'ichor plan --base REVISION'", c.name)
		}
		in.NextBundle.Rotation = newBundle.Rotation()
		closeNodes, err := c.look(ctx, &in, newBundle)
		if err != nil {
			return err
		}
		defer closeNodes()
		if err := checkRotationBundles(newBundle, in.State); err != nil {
			c.refuse("WrongBundle", err.Error())
			return nil
		}
	} else {
		c.after.compare.FollowState(nil)
		started = c.imagine(&in)
	}
	forecast := c.forecast(in)
	c.options.Identities.HideIn(c.options.Scrubber)
	c.describe(in, forecast, started)
	c.manifestSync(ctx, in, forecast)
	c.noteInitialManifests(forecast)
	c.noteKubeProxy(ctx)
	c.noteKubernetes(ctx, &in, forecast)
	if err := c.gates(ctx); err != nil {
		return err
	}
	return c.dryRuns(ctx, in)
}

// imagine is the cluster as it stands at the base, every machine that is new or not approved there waiting in maintenance mode. It
// gives what was said of each machine before the change.
func (c *clusterPlan) imagine(in *core.Input) map[string]string {
	started := map[string]string{}
	in.State, in.Seen = &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion,
		Writer: clusterstate.Writer{ID: "plan", Epoch: 1, Since: in.Now}}, map[string]core.Seen{}
	stood := map[string]core.Seen{} // by UUID
	if c.hasBase {
		configs := map[string]core.ConfigView{}
		for _, m := range c.before.cluster.Machines {
			configs[m.Metadata.Name] = c.before.compare.View(m, waiting(m))
		}
		base := *in
		base.Cluster = c.before.cluster
		base.Cluster.Machines = slices.DeleteFunc(slices.Clone(base.Cluster.Machines), c.hasSuccessor)
		settled := forecast.Settled(base, configs)
		in.State = settled.State
		for _, m := range base.Cluster.Machines {
			name := m.Metadata.Name
			seen := settled.Seen[name]
			if rendered, err := c.before.compare.Render(m, nil, true); err == nil && seen.Mode == talos.ModeConfigured {
				seen.Active, seen.Persistent = rendered.Config, rendered.Config
				seen.TalosVersion = rendered.Installer.Version
				seen.Installation = installation.Assumed(rendered.Installer)
				seen.Keys = map[string]talos.OpenedVolume{} // No enrollment is known to have failed.
			}
			stood[strings.ToLower(m.Spec.UUID)] = seen
			if c.after.cluster.Machine(name) == nil {
				in.Seen[name] = seen
			}
			started[name] = c.standing(m, settled.State.Machines[name])
		}
		c.assumeRecovery(in, stood)
	}
	for _, m := range c.after.cluster.Machines {
		name := m.Metadata.Name
		seen, known := stood[strings.ToLower(m.Spec.UUID)]
		if !known || seen.Mode != talos.ModeConfigured {
			in.Seen[name] = forecast.Waiting(m, c.after.compare.View(m, waiting(m)))
			continue
		}
		seen.Config = c.after.compare.View(m, seen.Observation)
		if why := c.closedDiffer(name, m.Spec.UUID); why != "" {
			seen.Config.Problem = why
		}
		in.Seen[name] = seen
	}
	forecast.Approve(in.State, in.Cluster, in.Now)
	if in.TrustedNetworks == nil {
		in.TrustedNetworks = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}
	}
	return started
}

// standing is what is said of a machine at the base: pauses count there too.
func (c *clusterPlan) standing(m *schema.TalosMachine, memory *clusterstate.MachineState) string {
	if _, paused := m.Metadata.Annotations[schema.AnnotationPaused]; paused {
		return "Paused"
	}
	if _, paused := c.before.cluster.Object.Metadata.Annotations[schema.AnnotationPaused]; paused {
		return "Paused"
	}
	if memory == nil {
		return ""
	}
	return readout.Of(memory.Ready).Reason
}

func waiting(m *schema.TalosMachine) talos.Observation {
	return talos.Observation{Mode: talos.ModeMaintenance, UUID: m.Spec.UUID}
}

// side makes one side, leaving out the sealed patches that can't be opened here unless the machines are looked at.
func (c *clusterPlan) side(fleet *schema.Fleet, commit string, bundle *secretbundle.Bundle, mark string) side {
	s := side{cluster: forecast.ClusterOf(fleet, c.name, commit), closed: map[string][]string{}}
	if c.options.Look == nil {
		c.leaveOutSealed(fleet, &s)
	}
	s.byUUID = map[string]*schema.TalosMachine{}
	for _, m := range s.cluster.Machines {
		s.byUUID[strings.ToLower(m.Spec.UUID)] = m
	}
	s.compare = compare.New(fleet, s.cluster.Object, bundle, c.options.Identities, mark)
	return s
}

// note adds a sentence to the cluster once.
func (c *clusterPlan) note(format string, args ...any) {
	text := c.options.Scrubber.Text(fmt.Sprintf(format, args...))
	c.out.Notes = xslices.AppendNew(c.out.Notes, text)
}

// bundles opens the secrets bundle of both sides. Where it can't be opened, secrets that are made up stand for it on both sides, so
// that nothing differs by them. blocked says that the agent would do nothing because of it.
func (c *clusterPlan) bundles(before *schema.TalosCluster) (old, proposed *secretbundle.Bundle, real, blocked bool, err error) {
	proposed, err = reconcile.OpenBundle(c.change.Proposed, c.change.Proposed.Cluster(c.name), c.options.Identities)
	closed := sealed.LacksIdentity(err)
	switch {
	case closed:
		if c.standIn == nil {
			if c.standIn, err = secretbundle.Generate(validate.StandInContract); err != nil {
				return nil, nil, false, false, fmt.Errorf("generating placeholder secrets: %w", err)
			}
		}
		c.note("the secrets bundle cannot be decrypted here, so configs are rendered with placeholder secrets; diffs never show secrets")
		if c.bundleChanged(before) {
			c.note("the secrets bundle file changed; pass --age-identity to check its contents, because the agent refuses a bundle of another cluster")
		}
		return c.standIn, c.standIn, false, false, nil
	case err != nil:
		c.refuse("secrets", "Ichor could not manage this cluster: "+err.Error())
		return nil, nil, false, true, nil
	}
	c.options.Scrubber.Add(proposed.Scalars()...)
	if before == nil {
		return proposed, proposed, true, false, nil
	}
	if c.hasSameBundles(before) {
		return proposed, proposed, true, false, nil
	}
	old, err = reconcile.OpenBundle(c.change.Base, before, c.options.Identities)
	if err != nil {
		if c.bundleChanged(before) {
			c.note("the base's secrets bundle cannot be decrypted here, so the proposed bundle is used for both sides")
		}
		return proposed, proposed, true, false, nil
	}
	c.options.Scrubber.Add(old.Scalars()...)
	if old.Fingerprint() != proposed.Fingerprint() {
		if warning := c.restoresBundle(); warning != "" {
			c.note("%s", warning)
			return proposed, proposed, true, false, nil
		}
		c.refuse("WrongBundle", secretbundle.ErrReplaced.Error())
		return nil, nil, false, true, nil
	}
	old, proposed, blocked = c.rotationBundles(old, proposed)
	return old, proposed, !blocked, blocked, nil
}

// restoresBundle returns the warning of 'ichor validate' for a return to an earlier bundle, or "".
func (c *clusterPlan) restoresBundle() string {
	proposed := validate.OnlyCluster(c.change.Proposed, c.name)
	for _, f := range validate.CheckBundles(c.change.Base, proposed, c.options.Identities, c.change.History) {
		if f.Severity == validate.Warning {
			return f.Message
		}
	}
	return ""
}

func (c *clusterPlan) refuse(reason, message string) {
	c.out.Reason, c.out.Message = "RevisionRefused", "Ichor would not apply this change"
	c.out.Refused = append(c.out.Refused, c.options.Scrubber.Text(reason+": "+message))
}

// bundleChanged says whether the file that holds the bundle is another one than at the base.
func (c *clusterPlan) bundleChanged(before *schema.TalosCluster) bool {
	if before == nil {
		return false
	}
	after := c.change.Proposed.Cluster(c.name)
	_, was, errBefore := c.change.Base.ReadRef(before.Source.File, before.Spec.Secrets)
	_, is, errAfter := c.change.Proposed.ReadRef(after.Source.File, after.Spec.Secrets)
	return errBefore != nil || errAfter != nil || string(was) != string(is)
}

// hasSameBundles reports whether opening the base's bundle would give the proposed one again.
func (c *clusterPlan) hasSameBundles(before *schema.TalosCluster) bool {
	after := c.change.Proposed.Cluster(c.name)
	if before.Spec.ID != after.Spec.ID || c.bundleChanged(before) {
		return false
	}
	_, was, _ := c.change.Base.ReadRef(before.Source.File, before.Spec.NextSecrets()) // An unreadable next bundle is ignored.
	_, is, _ := c.change.Proposed.ReadRef(after.Source.File, after.Spec.NextSecrets())
	return string(was) == string(is)
}

// clean makes a text from elsewhere fit to be shown.
func (p *planner) clean(text string) string { return p.options.Scrubber.Text(text) }

// cleanDiff is clean for the diff of a config. It changes no key.
func (p *planner) cleanDiff(text string) string {
	return p.options.Scrubber.YAML(printable.Lines(text))
}
