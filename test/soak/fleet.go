package soak

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing/fstest"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

// fleet is what the people of a history mean to have in Git.
type fleet struct {
	clusters []*wantedCluster
	// operations are the files under operations/, bad what spoils the next commit.
	operations map[string]string
	bad        map[string]string
	// shared is the value of a setting in a patch that the clusters share, or 0 if there is no such patch.
	shared int
	// sharesLive also changes that patch with each live change of the first cluster.
	sharesLive bool
}

type wantedCluster struct {
	// ungated sets the annotation ungated-storage.
	ungated bool
	// keepsLocalData signs restores without localDataLoss.
	keepsLocalData bool

	// stateKeys, if set, encrypt STATE.
	stateKeys []string
	c         *cluster
	// endpoint is that of the Kubernetes API.
	endpoint string
	// issuer, if set, is an earlier endpoint that a patch keeps as the issuer of tokens.
	issuer string
	count  int
	// lower is the count that it is to have again, which was raised for a restore; 0: it wasn't.
	lower   int
	reboots string
	// rollout holds further fields of spec.rollout, and spec further lines of spec.
	rollout, spec string
	// live and reboot are the values of a setting that takes effect live and of one that needs a boot; 0: it isn't there. spoiled is a setting
	// that machines refuse, or that locks the agents out.
	live, reboot int
	spoiled      string
	machines     map[string]*wantedMachine
	// backups says that snapshots of its etcd are taken.
	backups bool
	// suspendedBackup gives a cluster without backups a suspended one. lacksBackup forbids that.
	suspendedBackup, lacksBackup bool
	// firstVersions are those of its first commit.
	firstVersions versions
	// copyTo is the recipient of the copy of its files, or "" if the backup keeps none.
	copyTo string
	// versions and contract are empty for the defaults.
	versions versions
	contract string
	// schematics counts the schematics that it has had. Each needs its own setting, which then stays.
	schematics int
	// schematic, if set, is the ID of a schematic that needs no setting.
	schematic string
	// installerFor is the platform of the declared installer, or "" for metal.
	installerFor string
	keepLast     int // zero for keptSnapshots
	rotations    rotations
	// quota is etcd's, or "" for the default. defragments is set while it has a schedule.
	quota       string
	defragments bool
	// reference is set by makeReference.
	reference bool
	// nextTalos, if set, is the version that the first raise of Talos leads to.
	nextTalos string
	// patches raises the versions. before is what a revert returns to.
	patches, before patches
	harmful         harmful
	// dedicated keeps pods off the control planes, and tainted names a worker with a taint.
	dedicated bool
	tainted   string
	// poolKey, if set, is a label that every worker has, with the value "apps".
	poolKey string
	// paused is the name of the cluster, or of a machine, with the pause annotation.
	paused string
	// network is the value of spec.network, or "".
	network string
	// ownPatchesOnly is set if it does not use the shared patch.
	ownPatchesOnly bool
	// frozen is set while a freeze is in force.
	frozen bool
}

// backupName is what each cluster's backup is called.
const backupName = "often"

type wantedMachine struct {
	m        *model.Machine
	approved bool
	at       time.Time
	// reused is set once it has been approved again after a removal.
	reused bool
	// allowsDelete is set if it has the annotation allow-delete.
	allowsDelete bool
}

func (c *wantedCluster) names() []string { return slices.Sorted(maps.Keys(c.machines)) }

// settings are the sysctls that every machine of the cluster should have.
func (c *wantedCluster) settings() map[string]string {
	s := map[string]string{}
	if c.live > 0 {
		s["vm.max_map_count"] = fmt.Sprint(c.live)
	}
	for n := 1; n <= c.schematics; n++ {
		s[model.SettingFor(model.DemandingSchematic(n))] = "1"
	}
	if c.spoiled == model.SettingRefused || c.spoiled == model.SettingLocksOut {
		s[c.spoiled] = "1"
	}
	return s
}

func (c *wantedCluster) patch() string {
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(c.settings())) {
		lines = append(lines, fmt.Sprintf("    %s: %q", key, c.settings()[key]))
	}
	text := "machine:\n  sysctls:\n    kernel.panic: \"10\"\n" + strings.Join(lines, "\n") + "\n"
	if c.reboot > 0 {
		text += fmt.Sprintf("  files:\n  - path: /var/soak\n    op: create\n    permissions: 0o644\n    content: \"%d\"\n", c.reboot)
	}
	if c.stateKeys != nil {
		text += "  systemDiskEncryption: {state: {provider: luks2, keys: [" + strings.Join(c.wantedKeys(), ", ") + "]}}\n"
	}
	return text
}

// wantedKeys returns the keys of STATE. Changes that need a reboot alternately add and remove one.
func (c *wantedCluster) wantedKeys() []string {
	if c.reboot%2 == 0 {
		return c.stateKeys
	}
	return append(slices.Clone(c.stateKeys), "{slot: 7, kms: {endpoint: 'https://kms.example.com:4050'}}")
}

// controlPlanePatch restarts the API servers at every second live change.
func (c *wantedCluster) controlPlanePatch() string {
	if c.reference || c.hasEtcdDocuments() {
		args := fmt.Sprintf("event-ttl: %dh", 1+c.live/2)
		if c.spoiled == model.FlagStopsAPIServer {
			args += ", " + model.FlagStopsAPIServer + ": x"
		}
		return apiServerDocument(args)
	}
	text := fmt.Sprintf("cluster:\n  apiServer:\n    extraArgs:\n      event-ttl: %dh\n", 1+c.live/2)
	if c.spoiled == model.FlagStopsAPIServer {
		text += "      " + model.FlagStopsAPIServer + ": x\n"
	}
	return text
}

// files are the documents of the repository.
func (f *fleet) files() map[string]string {
	files := map[string]string{}
	for _, c := range f.clusters {
		folder := "clusters/" + c.c.Name + "/"
		files[folder+"secrets.age"] = c.c.keys.Sealed
		c.rotations.write(files, folder)
		files[folder+"all.yaml"] = c.patch()
		files[folder+"controlplane.yaml"] = c.controlPlanePatch()
		bump := strings.NewReplacer(upgradePath[0].talos, c.declared().talos, upgradePath[0].kubernetes, c.declared().kubernetes,
			"contract: v1.13", "contract: "+cmp.Or(c.contract, "v1.13"))
		files[folder+"cluster.yaml"] = bump.Replace(fleettest.Cluster(c.c.Name, c.c.keys.ID, c.endpoint, c.count)) + fmt.Sprintf(`  rollout: {reboots: %s}
  patches:
    all: [{file: all.yaml}]
    controlPlane: [{file: controlplane.yaml}]
`, strings.TrimSuffix(c.reboots+", "+c.freeze()+c.rollout, ", "))
		if c.installer() != "" {
			files[folder+"cluster.yaml"] = strings.Replace(files[folder+"cluster.yaml"], "install: {", "install: {image: "+c.installer()+", ", 1)
		}
		if c.reference {
			c.referenceFiles(files, folder)
		}
		files[folder+"cluster.yaml"] += c.etcdSpec() + c.networkSpec() + c.spec
		if c.quota != "" {
			files[folder+"quota.yaml"] = c.quotaPatch()
			files[folder+"cluster.yaml"] = strings.Replace(files[folder+"cluster.yaml"], "{file: controlplane.yaml}", "{file: controlplane.yaml}, {file: quota.yaml}", 1)
		}
		if c.backups || c.suspendedBackup {
			files[folder+"backup.yaml"] = fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: %s}
spec:
  clusterRef: {name: %s}
  schedule: "*/10 * * * *"
  destination:
    s3: {endpoint: https://s3.example.com, region: eu-1, bucket: backups, prefix: %s}
  retention: {keepLast: %d, keepDaily: 0, keepWeekly: 0}
`, backupName, c.c.Name, c.c.Name, cmp.Or(c.keepLast, keptSnapshots))
		}
		if c.suspendedBackup && !c.backups {
			files[folder+"backup.yaml"] += "  suspend: true\n"
		}
		if c.copyTo != "" {
			files[folder+"recipients.txt"] = c.copyTo
		}
		for _, name := range c.names() {
			m := c.machines[name]
			var approved time.Time
			if m.approved {
				approved = m.at
			}
			files[folder+"machines/"+name+".yaml"] = fleettest.Machine(c.c.Name, name, m.m.IP, m.m.UUID, approved)
			files[folder+"machines/"+name+".yaml"] = strings.Replace(files[folder+"machines/"+name+".yaml"],
				"role: "+string(fleettest.Role(name)), "role: "+string(m.m.Role), 1)
			if labels := c.labelsOf(m.m); len(labels) > 0 {
				files[folder+"machines/"+name+".yaml"] += "  labels: {" + strings.Join(labels, ", ") + "}\n"
			}
		}
		c.addPrivateNetwork(files, folder)
		c.addFeatures(files, folder)
		c.addMistake(files, folder)
		c.addIssuer(files, folder)
		f.addSharedPatch(c, files, folder)
	}
	maps.Copy(files, f.operations)
	maps.Copy(files, f.bad)
	return files
}

// labelsOf returns the entries of a machine's spec.labels.
func (c *wantedCluster) labelsOf(m *model.Machine) (labels []string) {
	if zone := c.c.zoneOf(m.Name); zone != "" {
		labels = append(labels, "topology.kubernetes.io/zone: "+zone)
	}
	if c.poolKey == "" || m.ControlPlane() {
		return labels
	}
	if c.harmful.mislabels && slices.Contains(c.harmful.pool, m.Name) {
		return append(labels, c.poolKey+": app")
	}
	return append(labels, c.poolKey+": apps")
}

// freeze returns the field of spec.rollout for a freeze that covers the whole history, or "".
func (c *wantedCluster) freeze() string {
	if !c.frozen {
		return ""
	}
	return fmt.Sprintf("freezes: [{from: %q, to: %q}], ", epoch.Add(-time.Hour).Format(time.RFC3339), epoch.AddDate(0, 1, 0).Format(time.RFC3339))
}

// addFeatures adds the taints, the harmful patch and the pause to a cluster's files.
func (c *wantedCluster) addFeatures(files map[string]string, folder string) {
	if c.dedicated {
		files[folder+"cluster.yaml"] = strings.Replace(files[folder+"cluster.yaml"], "controlPlane: {", "controlPlane: {schedulable: false, ", 1)
	}
	if c.ungated {
		metadata := "metadata: {name: " + c.c.Name
		files[folder+"cluster.yaml"] = strings.Replace(files[folder+"cluster.yaml"], metadata, metadata+", annotations: {ichor.maesh.dev/ungated-storage: a test}", 1)
	}
	fileOf := map[string]string{c.c.Name: folder + "cluster.yaml"}
	for name := range c.machines {
		fileOf[name] = folder + "machines/" + name + ".yaml"
		if c.machines[name].allowsDelete {
			files[fileOf[name]] = strings.Replace(files[fileOf[name]], "metadata: {name: "+name, "metadata: {name: "+name+", annotations: {ichor.maesh.dev/allow-delete: "+name+"}", 1)
		}
		if name == c.tainted {
			files[fileOf[name]] += "  taints: ['" + gpuTaint + "']\n"
		}
		if slices.Contains(c.harmful.pool, name) {
			files[folder+"harmful.yaml"] = c.harmful.patch
			files[fileOf[name]] += "  patches: [{file: ../harmful.yaml}]\n"
		}
	}
	if file := fileOf[c.paused]; file != "" {
		files[file] = strings.Replace(files[file], "metadata: {name: "+c.paused, "metadata: {name: "+c.paused+", annotations: {ichor.maesh.dev/paused: a test}", 1)
	}
}

func (f *fleet) tree() fstest.MapFS {
	tree := fstest.MapFS{}
	for name, text := range f.files() {
		tree[name] = &fstest.MapFile{Data: []byte(text), Mode: 0o644}
	}
	return tree
}

func nodeBody(m *model.Machine, action, more string) string {
	return fleettest.NodeAction(m.Name, m.UUID, action) + more
}

func namespace(c *cluster, override bool) string {
	if override {
		return "ichor-override@" + c.Name
	}
	return "ichor-operation@" + c.Name
}

// sign puts a signed operation into the fleet and lets the monitor know that it may be carried out.
func (r *run) sign(c *cluster, body string, override bool, life time.Duration) string {
	name, _ := r.signed(c, body, override, life)
	return name
}

func (r *run) signed(c *cluster, body string, override bool, life time.Duration) (name, digest string) {
	r.operationsMade++
	name = fmt.Sprintf("op-%d", r.operationsMade)
	now := time.Now()
	return name, r.addSigned(c, name, fleettest.Operation(name, c.Name, c.keys.ID, now.Add(-time.Second), now.Add(life), body), override)
}

// stateIDField returns the line that the command adds to an operation once a cluster has changed hands, or "".
func (r *run) stateIDField(c *cluster) string {
	state := r.stateOf(c)
	if state == nil || state.StateID == "" {
		return ""
	}
	return fmt.Sprintf("  stateID: %q\n", state.StateID)
}

// addSigned signs an operation file, adds it to the fleet and returns its digest.
func (r *run) addSigned(c *cluster, name, text string, override bool) (digest string) {
	signature, err := operation.Sign([]byte(text), namespace(c, override), r.keys.alice)
	if err != nil {
		panic(err)
	}
	r.w.mu.Lock()
	digest = operation.Digest([]byte(text))
	r.w.monitor.signed[digest], r.w.monitor.skipsDrain[digest] = true, strings.Contains(text, "skipDrain: true")
	r.w.mu.Unlock()
	r.fleet.operations["operations/"+name+".yaml"] = text
	r.fleet.operations["operations/"+name+".yaml.sig"] = string(signature)
	return digest
}

// forge puts an operation into the fleet that must not be carried out.
func (r *run) forge(c *cluster, body string, how int) string {
	r.operationsMade++
	name := fmt.Sprintf("op-%d", r.operationsMade)
	now := time.Now()
	created, expires, signer, space := now.Add(-time.Second), now.Add(time.Hour), r.keys.alice, namespace(c, false)
	said := ""
	switch how {
	case 0:
		signer, said = r.keys.mallory, "signed by one who may not"
	case 1:
		created, expires, said = now.Add(-2*time.Hour), now.Add(-time.Hour), "expired"
	case 2:
		space, said = "ichor-operation@elsewhere", "signed for another cluster"
	case 3:
		said = "changed after it was signed"
	default:
		said = "not signed"
	}
	text := fleettest.Operation(name, c.Name, c.keys.ID, created, expires, body)
	signature, err := operation.Sign([]byte(text), space, signer)
	if err != nil {
		panic(err)
	}
	if how == 3 {
		text = strings.Replace(text, "createdAt", "reason: more\n  createdAt", 1)
	}
	r.fleet.operations["operations/"+name+".yaml"] = text
	if how <= 3 {
		r.fleet.operations["operations/"+name+".yaml.sig"] = string(signature)
	}
	return name + ", " + said
}

// push puts what is meant into Git.
func (r *run) push(subject string) {
	for _, c := range r.fleet.clusters {
		c.waiveSnapshot()
	}
	commit := r.w.commit(subject, r.fleet.tree())
	r.locked(func() { r.w.monitor.reports.pushed(commit, r.fleet) })
	r.w.say("pushed %.16s: %s", commit, subject)
}

// wants says whether Git wants a machine of a role, approved.
func (c *wantedCluster) approved(role schema.Role) (names []string) {
	for _, name := range c.names() {
		if m := c.machines[name]; m.approved && m.m.Role == role {
			names = append(names, name)
		}
	}
	return names
}
