package validate

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// RuleConfig reports a machine whose Talos config cannot be rendered from its spec and patches.
const RuleConfig = "config"

// StandInContract is the version contract for placeholder secrets. It is old enough to use an ECDSA
// service account key, because generating an RSA key takes seconds. The key type does not affect a
// config's validity.
const StandInContract = "v1.6"

// Rendering is the result of rendering a fleet's configs.
type Rendering struct {
	Findings []Finding
	// Rendered counts the configs checked, and Distinct the renders needed. Similar machines share
	// one.
	Rendered, Distinct int
	// Sealed counts the configs that were checked without a patch that could not be decrypted.
	Sealed int
	// Locked lists the clusters that used placeholder secrets because no identity decrypts their own.
	Locked []string
}

// RenderConfigs renders every machine's initial config and runs the Talos validator on it. It uses
// the cluster's secrets if identities decrypt them, and placeholders otherwise. It omits problems
// that the rules already report, such as a missing cluster or file.
func RenderConfigs(fleet *schema.Fleet, identities *sealed.Identities) (Rendering, error) {
	return RenderChange(nil, fleet, identities, nil)
}

// standInBundle is generated once, because the agent renders for every commit.
var standInBundle = sync.OnceValues(func() (*secretbundle.Bundle, error) { return secretbundle.Generate(StandInContract) })

// depth selects the optional work of renderConfigs.
type depth struct {
	// partial renders a config without the patches that cannot be decrypted.
	partial bool
	// compared lists the clusters whose settings are kept for a comparison.
	compared map[string]bool
}

func renderConfigs(fleet *schema.Fleet, identities *sealed.Identities, depth depth) (*configs, error) {
	standIn, err := standInBundle()
	if err != nil {
		return nil, fmt.Errorf("cannot generate temporary secrets for rendering: %w", err)
	}
	c := &configs{fleet: fleet, identities: identities, depth: depth, standIn: standIn, tries: make([]renderTry, len(fleet.Machines)),
		schematics: map[string]schematic.Contents{}}
	c.renderAll()
	return c, nil
}

func (c *configs) rendering() Rendering {
	result := c.gather()
	for _, cluster := range c.clusters {
		result.Distinct += cluster.distinct()
		result.Findings = append(result.Findings, cluster.findings...)
		if cluster.locked {
			result.Locked = append(result.Locked, cluster.spec.Metadata.Name)
		}
	}
	return result
}

// configs is one RenderConfigs.
type configs struct {
	fleet      *schema.Fleet
	identities *sealed.Identities
	depth      depth
	standIn    *secretbundle.Bundle
	tries      []renderTry
	clusters   []*clusterConfigs
	// dead is set by gather.
	dead deadSet
	// ofRemaining are the further findings that a base would have without the machines that a change deletes.
	ofRemaining []Finding
	// causes caches what reports looks up.
	causes map[causeKey]bool
	// schematics caches the contents of schematic files by ID.
	schematics map[string]schematic.Contents
}

// clusterConfigs renders the configs of one cluster.
type clusterConfigs struct {
	spec *schema.TalosCluster

	once    sync.Once
	checker *render.Checker
	// readable is checker without the patches that cannot be decrypted.
	readable *render.Checker
	locked   bool
	findings []Finding

	// left is how many machines are still to be checked; what the checker keeps is let go with the last.
	mu       sync.Mutex
	left     int
	rendered int
}

// renderTry is how one rendering ended; with neither field set, the rules say why it could not begin.
type renderTry struct {
	rendered bool
	// partial is set if the other fields omit patches that cannot be decrypted.
	partial bool
	failed  *render.Error
	render.Inspection
	lint    render.Lint
	cluster *schema.TalosCluster
}

// errUnread marks the failure to read a file, which the rule file-exists reports.
var errUnread = errors.New("unread")

// maxRenderBatch is the most machines that one processor takes at a time.
const maxRenderBatch = 128

// renderAll checks every machine, on all processors.
func (c *configs) renderAll() {
	byName := map[string]*clusterConfigs{}
	for _, cluster := range c.fleet.Clusters {
		if byName[cluster.Metadata.Name] == nil {
			byName[cluster.Metadata.Name] = &clusterConfigs{spec: cluster}
			c.clusters = append(c.clusters, byName[cluster.Metadata.Name])
		}
	}
	of := map[*clusterConfigs][]int{}
	for n, machine := range c.fleet.Machines {
		if cluster := byName[machine.Spec.ClusterRef.Name]; cluster != nil {
			of[cluster] = append(of[cluster], n)
			cluster.left++
		}
	}
	// Machines that are alike wait for one rendering, so processors should work on different clusters.
	// A fleet with few machines gets smaller batches, in case each needs its own rendering.
	size := min(max(len(c.fleet.Machines)/(4*runtime.GOMAXPROCS(0)), 1), maxRenderBatch)
	type batch struct {
		cluster  *clusterConfigs
		machines []int
	}
	var batches []batch
	for _, cluster := range c.clusters {
		for machines := range slices.Chunk(of[cluster], size) {
			batches = append(batches, batch{cluster, machines})
		}
	}
	onAllCores(len(batches), func(n int) {
		b := batches[n]
		for _, machine := range b.machines {
			c.tries[machine] = c.try(b.cluster, c.fleet.Machines[machine])
			b.cluster.done()
		}
	})
}

func (c *configs) try(cluster *clusterConfigs, machine *schema.TalosMachine) renderTry {
	cluster.once.Do(func() { cluster.open(c) })
	inspection, err := cluster.checker.Inspect(machine)
	try := renderTry{rendered: err == nil, Inspection: inspection, lint: cluster.checker.Lint(machine), cluster: cluster.spec}
	if sealed.LacksIdentity(err) && c.depth.partial {
		try.partial = true
		try.Inspection, err = cluster.readable.Inspect(machine)
	}
	if !errors.Is(err, errUnread) {
		try.failed, _ = errors.AsType[*render.Error](err)
	}
	return try
}

// open takes the cluster's own secrets if they can be opened, and begins.
func (k *clusterConfigs) open(c *configs) {
	bundle := c.standIn
	own, err := ownBundle(c.fleet, k.spec, c.identities)
	switch {
	case sealed.LacksIdentity(err):
		k.locked = true
	case err != nil:
		k.findings = append(k.findings, Finding{
			Rule: RuleConfig, Severity: Error, Position: k.spec.Source.At("spec.secrets.file"), Kind: schema.KindCluster,
			Name: k.spec.Metadata.Name, Cluster: k.spec.Metadata.Name, Message: err.Error(), cause: err.Error(),
		})
	case own != nil:
		bundle = own
		if err := own.CheckBootstrapToken(); err != nil {
			k.findings = append(k.findings, Finding{
				Rule: ruleFileFormat, Severity: Error, Position: k.spec.Source.At("spec.secrets.file"), Kind: schema.KindCluster,
				Name: k.spec.Metadata.Name, Cluster: k.spec.Metadata.Name, Message: err.Error(), cause: err.Error(), tolerated: true,
			})
		}
		if _, err := bundles.WithNext(own, c.fleet, k.spec, c.identities); err != nil { // It stops only a rotation.
			k.findings = append(k.findings, Finding{
				Rule: RuleConfig, Severity: Warning, Position: k.spec.Source.At("spec.secrets.file"), Kind: schema.KindCluster,
				Name: k.spec.Metadata.Name, Cluster: k.spec.Metadata.Name, Message: err.Error(), cause: err.Error(),
			})
		}
	}
	options := render.Options{
		KeepMeaning: c.depth.compared[k.spec.Metadata.Name],
		Identities:  c.identities,
		Read: func(from string, ref schema.FileRef) (string, []byte, error) {
			name, data, err := c.fleet.ReadRef(from, ref)
			if err != nil {
				return name, nil, fmt.Errorf("%w: %w", errUnread, err)
			}
			return name, data, nil
		},
	}
	k.checker = render.NewChecker(k.spec, bundle, options)
	options.OmitEncrypted = true
	k.readable = render.NewChecker(k.spec, bundle, options)
}

// ownBundle returns the cluster's own secrets, or nil if their file is missing.
func ownBundle(fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (*secretbundle.Bundle, error) {
	if identities.Len() == 0 {
		return nil, sealed.ErrNoIdentity
	}
	name, data, err := fleet.ReadRef(cluster.Source.File, cluster.Spec.Secrets)
	if err != nil {
		return nil, nil // the rule file-exists says so
	}
	plain, _, err := identities.Open(name, data)
	if err != nil {
		return nil, err
	}
	bundle, err := secretbundle.Load(plain)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if id := schema.ClusterID(bundle.ClusterID()); id != cluster.Spec.ID {
		return nil, fmt.Errorf("%s contains the secrets of another cluster: their ID is %s, but spec.id is %s; "+
			"reference this cluster's file, or correct spec.id if the cluster never ran",
			name, id, cluster.Spec.ID)
	}
	return bundle, nil
}

// done counts one machine as checked.
func (k *clusterConfigs) done() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.left--; k.left == 0 {
		k.rendered, k.checker, k.readable = k.checker.Distinct(), nil, nil
	}
}

func (k *clusterConfigs) distinct() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.rendered
}

// maxNamed is how many machines a finding names; the others are counted.
const maxNamed = 3

// gather makes one finding of what several machines have in common: a patch for all of them fails on each.
func (c *configs) gather() Rendering {
	result := Rendering{}
	var groups findingGroups
	var rendered, withSchematic []renderedMachine
	deadFields := c.deadFields()
	c.dead = deadSetOf(deadFields)
	for n, try := range c.tries {
		add := func(rule string, failures ...*render.Error) {
			for _, failed := range failures {
				if (rule == ruleUnfilledVariable || rule == ruleFileFormat) && try.failed != nil && strings.HasSuffix(try.failed.Message, failed.Message) {
					continue
				}
				groups.add(c.fleet.Machines[n], rule, Error, failed.Position, strings.TrimPrefix(failed.Message, failed.Machine+": "))
			}
		}
		add(ruleUnquotedValue, try.lint.Retyped...)
		add(ruleUnfilledVariable, try.lint.Variables...)
		add(ruleDocumentVersion, try.lint.Kinds...)
		for _, secret := range try.lint.Secrets {
			groups.addFinding(c.fleet.Machines[n], Finding{Rule: RuleSecret, Severity: Error, Position: secret.Position, cause: secret.Message, fingerprint: secret.Fingerprint})
		}
		add(ruleFileFormat, try.lint.Misread...)
		for _, found := range try.lint.Impossible {
			groups.add(c.fleet.Machines[n], ruleImpossible, Error, found.Position, found.Message)
		}
		if try.partial || try.failed != nil && sealed.LacksIdentity(try.failed) {
			result.Sealed++
		} else if try.rendered || try.failed != nil {
			result.Rendered++
		}
		switch {
		case try.rendered, try.partial && try.failed == nil && try.Settings != nil:
			if try.partial {
				groups.doubt = mayOverride
			}
			add(RuleMachineFiles, try.Files...)
			add(ruleComponentImage, try.Defaulted...)
			add(RuleNodeRestriction, try.Restricted...)
			machine := renderedMachine{try.Settings, try.cluster, c.fleet.Machines[n], &groups}
			machine.check(c.dead)
			if try.partial {
				groups.doubt = mayComplete
			} else { // An encrypted patch often sets the hostname.
				rendered = append(rendered, machine)
			}
			c.checkExtensions(machine)
			if try.cluster.Spec.Install.Schematic != nil && !c.dead.has(machine, "spec.install.schematic") {
				withSchematic = append(withSchematic, machine)
			}
		case try.failed != nil && !sealed.LacksIdentity(try.failed):
			groups.doubt = doubtOf(try.failed)
			add(RuleConfig, try.failed)
		}
		groups.doubt = noDoubt
	}
	checkNodeNames(rendered)
	checkControlPlaneNeeds(rendered)
	c.checkFirewalls(&groups)
	checkSchematicsUsed(withSchematic)
	result.Findings = slices.Concat(groups.findings(), xslices.Map(deadFields, (*fieldUse).finding), c.unmatchedDeletions())
	for n, f := range result.Findings {
		result.Findings[n].tolerated = f.Rule != RuleConfig // A machine may run any config that renders.
	}
	return result
}

// findingGroups merges the findings of machines that have the same cause and position.
type findingGroups struct {
	order    []Finding
	machines map[Finding][]string
	// doubt applies to the findings that are added next.
	doubt doubt
}

func (g *findingGroups) add(m *schema.TalosMachine, rule string, severity Severity, at schema.Position, cause string) {
	g.addFinding(m, Finding{Rule: rule, Severity: severity, Position: at, cause: cause})
}

func (g *findingGroups) addFinding(m *schema.TalosMachine, f Finding) {
	f.Kind = schema.KindMachine
	f.Cluster = m.Spec.ClusterRef.Name
	f.doubt = g.doubt
	if g.machines == nil {
		g.machines = map[Finding][]string{}
	}
	if g.machines[f] == nil {
		g.order = append(g.order, f)
	}
	g.machines[f] = append(g.machines[f], m.Metadata.Name)
}

func (g *findingGroups) findings() []Finding {
	var findings []Finding
	for _, f := range g.order {
		machines := slices.Compact(slices.Sorted(slices.Values(g.machines[f])))
		f.Name, f.Message = machines[0], someOf(machines)+": "+f.cause
		if f.Rule == RuleConfig {
			f.Message = "cannot render a config for " + f.Message
		}
		findings = append(findings, f)
	}
	return findings
}

// someOf names the first few and counts the rest.
func someOf(names []string) string {
	if len(names) > maxNamed {
		return plural.List(names, maxNamed)
	}
	return plural.Join(names, "and")
}
