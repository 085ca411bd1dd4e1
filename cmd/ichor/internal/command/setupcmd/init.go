package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/discovery"
	"ichor.maesh.dev/cmd/ichor/internal/author/migrate"
	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/secretscmd"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// initFlags are the command line of init.
type initFlags struct {
	backup  initBackupFlags
	setup   initSetup
	shape   initClusterFlags
	vipLink string
	// observe is a flag of import.
	observe bool
	// imports is set if the cluster exists already.
	imports bool

	cluster, endpoint               string
	talosVersion, kubernetesVersion string
	controlPlanes, workers          []string
	count                           int
	schedulable                     bool
	installDisk, installImage       string
	approve                         bool
	approvedBy                      string
	recipients                      []string
	identityOut                     string
	ci                              []string
	ciOrigin                        scaffold.Origin
}

func InitCommand(a *cli.App) *cobra.Command {
	f := &initFlags{}
	cmd := &cobra.Command{
		Use:   "init [DIR] --cluster NAME",
		Short: "Create a cluster in a fleet repository",
		Long: `Writes a cluster, its machines, encrypted secrets, a backup, a README and a CI workflow to DIR
(default: the current directory). Existing files are kept. Run it again to add another cluster.

A machine given as NAME=ADDRESS must be in maintenance mode, and is asked for its UUID and
fingerprint. A machine given as NAME=ADDRESS,UUID is not contacted.

Secrets are encrypted to each --recipient, and to a new age identity in --age-identity-out. With
neither flag, the identity is ichor/NAME.agekey in your config directory.

The GitHub workflow also runs on Gitea and Forgejo. It installs Ichor from --ci-image or
--ci-source, or from the CI variable ICHOR_CI_IMAGE or ICHOR_CI_SOURCE.`,
		Example: `  ichor init fleet --cluster lab --control-plane cp-1=10.0.0.11 --approve --save-config --commit
  ichor init fleet --cluster prod --endpoint https://10.0.0.10:6443 \
    --control-plane cp-1=10.0.0.11 --control-plane cp-2=10.0.0.12 --control-plane cp-3=10.0.0.13 \
    --worker w-1=10.0.0.21,4c4c4544-0039-3310-8052-b4c04f4a3258`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runInit(cmd.Context(), a, f, cli.PathArgument(args))
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.cluster, "cluster", "", "name of the cluster")
	flags.StringVar(&f.endpoint, "endpoint", "", "Kubernetes API URL: a virtual IP, load balancer or DNS name (default: the only control plane)")
	flags.StringVar(&f.vipLink, "vip-link", "", "network interface on which the control planes share the --endpoint address as a virtual IP")
	f.shape.add(flags)
	flags.StringVar(&f.talosVersion, "talos-version", "", "version of Talos (default: "+DefaultTalosVersion+", or the release that the machines booted)")
	flags.StringVar(&f.kubernetesVersion, "kubernetes-version", "", "version of Kubernetes (default: that of the Talos release)")
	flags.StringArrayVar(&f.controlPlanes, "control-plane", nil, "a control plane, as NAME=ADDRESS[,UUID] (may be repeated)")
	flags.StringArrayVar(&f.workers, "worker", nil, "a worker, as NAME=ADDRESS[,UUID] (may be repeated)")
	flags.IntVar(&f.count, "control-plane-count", 0, "number of control planes: 1, 3 or 5 (default: the number given, or 3)")
	flags.BoolVar(&f.schedulable, "schedulable", true, "let workloads run on control planes")
	flags.StringVar(&f.installDisk, "install-disk", "/dev/sda", "disk that Talos is installed on")
	flags.StringVar(&f.installImage, "install-image", "", "installer image without a tag, for example of a schematic (default: that of each machine's boot image)")
	flags.BoolVar(&f.approve, "approve", false, "approve the machines and trust the fingerprints they report")
	flags.StringVar(&f.approvedBy, "approved-by", "", "approver to record")
	f.addRepository(cmd)
	return cmd
}

// addRepository adds the flags that init shares with import.
func (f *initFlags) addRepository(cmd *cobra.Command) {
	flags := cmd.Flags()
	f.backup.add(flags)
	f.setup.add(cmd)
	flags.StringArrayVar(&f.recipients, "recipient", nil, "age or SSH public key to encrypt secrets to (may be repeated)")
	flags.StringVar(&f.identityOut, "age-identity-out", "", "new file for the age identity, outside the repository")
	flags.StringSliceVar(&f.ci, "ci", []string{string(scaffold.GitHub)}, "CI workflows to write: github, gitlab, both (github,gitlab) or none")
	flags.StringVar(&f.ciOrigin.Image, "ci-image", "", "image that CI installs ichor from, as NAME@sha256:DIGEST")
	flags.StringVar(&f.ciOrigin.Source, "ci-source", "", "Git repository that CI builds ichor from, as URL#COMMIT")
}

func runInit(ctx context.Context, a *cli.App, f *initFlags, dir string) error {
	if err := f.applyPreset(); err != nil {
		return err
	}
	if err := f.check(); err != nil {
		return err
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return failure.New(err, "")
	}
	place := filepath.Join(dir, "clusters", f.cluster)
	if _, err := os.Lstat(place); err == nil {
		return failure.New(fmt.Errorf("%s already exists", place), "choose another --cluster or directory")
	}
	var machines []initMachine
	keys, written, err := addCluster(ctx, a, f, dir, func(keys *initKeys) (_ map[string][]byte, err error) {
		if machines, err = initMachines(ctx, a, f); err != nil {
			return nil, err
		}
		if err := chooseVersions(a, f, machines); err != nil {
			return nil, err
		}
		f.shareInstall(machines)
		return initFiles(a, f, keys, machines)
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "Wrote cluster %s with %s to %s.\n", f.cluster, plural.Count(len(machines), "machine"), a.Clean(place))
	listFiles(a, written)
	if err := finishSetup(ctx, a, f, written); err != nil {
		return err
	}
	warnOfLinks(a, dir, f.cluster, machines)
	initNext(a, f, dir, keys, machines)
	return nil
}

// check refuses what makes no sense before anything is asked or made.
func (f *initFlags) check() error {
	if f.cluster == "" {
		return failure.New(errors.New("the cluster name is required"), "set --cluster, for example --cluster prod")
	}
	if !regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`).MatchString(f.cluster) {
		return failure.New(fmt.Errorf("invalid cluster name %q", f.cluster), "use lower-case letters, digits and dashes, as in prod-1")
	}
	if f.count == 0 {
		f.count = max(len(f.controlPlanes), 1)
		if len(f.controlPlanes) == 0 {
			f.count = 3
		}
	}
	if !slices.Contains([]int{1, 3, 5}, f.count) {
		return failure.New(fmt.Errorf("a cluster must have 1, 3 or 5 control planes, not %d", f.count), "set --control-plane-count to 1, 3 or 5; "+
			"you can add the machines later")
	}
	if err := f.checkTalosVersion(); err != nil {
		return err
	}
	if _, err := f.workflows(); err != nil {
		return err
	}
	if f.approvedBy != "" && !f.approve {
		return failure.New(errors.New("--approved-by requires --approve"), "add --approve")
	}
	return nil
}

// workflows gives the CI systems that a workflow is written for, each once.
func (f *initFlags) workflows() ([]scaffold.CI, error) {
	if slices.Equal(f.ci, []string{"none"}) {
		return nil, nil
	}
	if err := f.ciOrigin.Validate(); err != nil {
		return nil, failure.New(err, "use --ci-image NAME@sha256:DIGEST or --ci-source URL#COMMIT")
	}
	var systems []scaffold.CI
	for _, name := range f.ci {
		system := scaffold.CI(name)
		if !slices.Contains(scaffold.CIs(), system) {
			return nil, failure.New(fmt.Errorf("unknown --ci %q", name), "use github, gitlab, both (github,gitlab) or none")
		}
		systems = xslices.AppendNew(systems, system)
	}
	return systems, nil
}

// workflowOrigin returns where a new workflow gets ichor: from the flags, or else from this release.
func (f *initFlags) workflowOrigin() (scaffold.Origin, error) {
	if f.ciOrigin != (scaffold.Origin{}) || cli.ReleaseURL == "" {
		return f.ciOrigin, nil
	}
	release := scaffold.Release{URL: cli.ReleaseURL, Version: cli.Version}
	if err := release.Validate(); err != nil {
		return scaffold.Origin{}, fmt.Errorf("this build cannot write a workflow without --ci-image or --ci-source: %w", err)
	}
	return scaffold.Origin{Release: release}, nil
}

// initMachine is a machine as the command line and the machine itself describe it.
type initMachine struct {
	name, endpoint, uuid, image string
	role                        schema.Role

	// fingerprint and booted, its Talos version, are empty if the machine was not contacted.
	fingerprint, booted string
	seen                talos.Observation
}

func initMachines(ctx context.Context, a *cli.App, f *initFlags) ([]initMachine, error) {
	var machines []initMachine
	for _, group := range []struct {
		role schema.Role
		flag string
		list []string
	}{{schema.RoleControlPlane, "--control-plane", f.controlPlanes}, {schema.RoleWorker, "--worker", f.workers}} {
		for _, text := range group.list {
			name, rest, found := strings.Cut(text, "=")
			endpoint, uuid, _ := strings.Cut(rest, ",")
			if !found || name == "" || endpoint == "" {
				return nil, failure.New(fmt.Errorf("invalid %s %q", group.flag, text), "use NAME=ADDRESS,UUID, as in "+
					"cp-1=10.0.0.11,4c4c4544-0039-3310-8052-b4c04f4a3258")
			}
			machines = append(machines, initMachine{name: name, endpoint: endpoint, uuid: uuid, role: group.role})
		}
	}
	for i := range machines {
		if machines[i].uuid != "" {
			continue
		}
		found := discovery.RetryOnce(func() discovery.Probe { return discovery.ObserveMaintenance(ctx, a.Clock, machines[i].endpoint) })
		if found.UUID == "" && found.Installation.Platform == imagename.Container {
			return nil, failure.New(fmt.Errorf("%s at %s runs in a container, where Talos cannot be installed", machines[i].name, machines[i].endpoint),
				"use a VM, or create the cluster with talosctl and import it with --observe")
		}
		if found.UUID == "" {
			return nil, failure.New(fmt.Errorf("cannot read the UUID of %s from %s: %s", machines[i].name, machines[i].endpoint, discovery.ProbeFailure(found)),
				fmt.Sprintf("boot it into maintenance mode, or specify its UUID: %s=%s,UUID", machines[i].name, machines[i].endpoint))
		}
		machines[i].fingerprint, machines[i].booted = found.Fingerprint, found.TalosVersion
		machines[i].uuid, machines[i].seen = found.UUID, found.Observation
		if f.installImage == "" {
			machines[i].image = found.Installation.FactoryImage()
		}
	}
	if f.endpoint == "" && len(f.controlPlanes) == 1 && f.count == 1 {
		f.endpoint = "https://" + net.JoinHostPort(schema.MachineSpec{Endpoint: machines[0].endpoint}.Host(), "6443")
	}
	if f.endpoint == "" {
		return nil, failure.New(errors.New("the Kubernetes API endpoint is required"),
			"set --endpoint to a virtual IP, load balancer or DNS name for the control planes, as in https://10.0.0.10:6443")
	}
	return machines, nil
}

// initKeys is to whom the secrets are sealed.
type initKeys struct {
	recipients []sealed.Recipient
	// identity is the text of a new identity for the file out, nil when none is made.
	identity []byte
	out      string
}

func prepareKeys(a *cli.App, f *initFlags, dir string) (*initKeys, error) {
	keys := &initKeys{}
	if len(f.recipients) > 0 {
		parsed, err := sealed.ParseRecipients("--recipient", []byte(strings.Join(f.recipients, "\n")))
		if err != nil {
			return nil, failure.New(err, "use an age public key (age1..., from 'age-keygen -y') or an SSH public key")
		}
		keys.recipients = parsed
	}
	out := f.identityOut
	if out == "" {
		if len(f.recipients) > 0 {
			return keys, nil
		}
		base, err := os.UserConfigDir()
		if err != nil {
			return nil, failure.New(fmt.Errorf("cannot find a directory for the age identity: %w", err), "set --age-identity-out FILE or --recipient")
		}
		out = filepath.Join(base, "ichor", f.cluster+".agekey")
	}
	out, err := filepath.Abs(out)
	if err != nil {
		return nil, failure.New(err, "")
	}
	if _, err := os.Lstat(out); err == nil {
		return nil, failure.New(fmt.Errorf("%s already exists", out),
			"set --age-identity-out to a new file, or set --recipient to use an existing identity")
	}
	if top := localpath.RepositoryAround(dir); localpath.Within(top, out) {
		return nil, failure.New(fmt.Errorf("%s is inside the repository %s, so anyone with read access could decrypt "+
			"the secrets", out, top), "set --age-identity-out to a file "+
			"outside the repository")
	}
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, failure.New(fmt.Errorf("generating an age identity: %w", err), "")
	}
	recipient := identity.Recipient().String()
	keys.out = out
	keys.identity = fmt.Appendf(nil, "# created: %s\n# public key: %s\n%s\n", a.Clock.Now().UTC().Format(time.RFC3339), recipient, identity)
	keys.recipients = append(keys.recipients, sealed.Recipient{Recipient: identity.Recipient(), Text: recipient})
	return keys, nil
}

// initFiles makes every file of the cluster's folder, by its name there.
func initFiles(a *cli.App, f *initFlags, keys *initKeys, machines []initMachine) (map[string][]byte, error) {
	contract, err := contractOf(f.talosVersion)
	if err != nil {
		return nil, err
	}
	if f.untested() != "" {
		contract = talosrelease.Newest
	}
	bundle, err := secretscmd.GenerateBundle(contract)
	if err != nil {
		return nil, failure.New(fmt.Errorf("generating the Talos secrets: %w", err), "set --talos-version to a supported version")
	}
	secrets, err := bundle.Marshal()
	if err != nil {
		return nil, failure.New(fmt.Errorf("generating the Talos secrets: %w", err), "")
	}
	files := map[string][]byte{}
	if files["secrets.age"], err = sealed.Seal(keys.recipients, secrets); err != nil {
		return nil, failure.New(err, "")
	}
	recipients := xslices.Map(keys.recipients, func(recipient sealed.Recipient) string { return recipient.Text })
	files["recipients.txt"] = scaffold.Recipients(recipients)
	vip, err := f.virtualIP(machines)
	if err != nil {
		return nil, err
	}
	patches, err := f.shape.copyPatches(files)
	if err != nil {
		return nil, err
	}
	disks, err := f.chooseDisks(patches, files)
	if err != nil {
		return nil, err
	}
	patched := parseInitPatches(patches, files)
	f.yieldTo(patched, machines)
	networks, err := chooseNetworks(a, f.endpoint, vip, machines, patched)
	if err != nil {
		return nil, err
	}
	files["cluster.yaml"], err = scaffold.Cluster{
		CNI: f.shape.cni, Networks: networks, Upkeep: patched.upkeep(presets[f.shape.preset].Upkeep), Patches: patches,
		Name: f.cluster, ID: schema.ClusterID(bundle.ClusterID()), Endpoint: f.endpoint, VIP: vip, VIPLink: f.vipLink,
		TalosVersion: f.talosVersion, KubernetesVersion: f.kubernetesVersion, Contract: contract, AllowUntested: f.untested(),
		ControlPlanes: f.count, Schedulable: f.schedulable, InstallImage: f.installImage, InstallDisk: disks.cluster,
		// Control planes without workloads get workers later, and those serve the load balancers.
		ServeLoadBalancers: len(f.workers) == 0 && f.schedulable && !patched.decideLoadBalancers(),
	}.YAML()
	if err != nil {
		return nil, failure.New(err, "")
	}
	for _, m := range machines {
		document := scaffold.Machine{Name: m.name, Cluster: f.cluster, Role: m.role, Endpoint: m.endpoint, UUID: m.uuid, Fingerprint: m.fingerprint, Hostname: m.name, InstallImage: m.image}
		document.InstallDisk = disks.machines[m.role]
		if f.approve {
			document.Approval = &schema.ApprovalDecision{At: a.Clock.Now().UTC().Truncate(time.Second), By: f.approvedBy}
		}
		name := "machines/" + m.name + ".yaml"
		if files[name] != nil || strings.ContainsAny(m.name, `/\`) {
			return nil, failure.New(fmt.Errorf("machine name %q is invalid or used twice", m.name), "use unique names of lower-case letters, "+
				"digits and dashes")
		}
		if files[name], err = document.YAML(); err != nil {
			return nil, failure.New(err, "")
		}
	}
	if len(f.shape.patches) > 0 && talosrelease.AtLeast(contract, moves.Contract) {
		return files, migrate.ConvertPatches(files, bundle, a.Err)
	}
	return files, nil
}

// contractOf gives the config generation of a Talos version: v1.13 of v1.13.6.
func contractOf(version string) (string, error) {
	match := regexp.MustCompile(`^v?(\d+\.\d+)\.\d+`).FindStringSubmatch(version)
	if match == nil {
		return "", failure.New(fmt.Errorf("invalid --talos-version %q", version), "use a version such as "+DefaultTalosVersion)
	}
	return "v" + match[1], nil
}

// virtualIP returns the address that the control planes share, or "" without --vip-link.
func (f *initFlags) virtualIP(machines []initMachine) (string, error) {
	if f.vipLink == "" {
		return "", nil
	}
	endpoint, err := url.Parse(f.endpoint)
	if err != nil || net.ParseIP(endpoint.Hostname()) == nil || slices.ContainsFunc(machines, func(m initMachine) bool {
		return schema.MachineSpec{Endpoint: m.endpoint}.Host() == endpoint.Hostname()
	}) {
		return "", failure.New(errors.New("--vip-link needs an --endpoint with an IP address that no machine has"), "use a free address in the control planes' subnet")
	}
	return endpoint.Hostname(), nil
}

// initNext prints the remaining steps.
func initNext(a *cli.App, f *initFlags, dir string, keys *initKeys, machines []initMachine) {
	line := func(format string, values ...any) { fmt.Fprintf(a.Err, format+"\n", values...) }
	if keys.out != "" {
		line("\nKeep %s safe, and store a copy offline: it decrypts the cluster's secrets and backups.", a.Clean(keys.out))
	}
	line("\nNext, in %s:", a.Clean(dir))
	if f.shape.cni != "flannel" {
		cli.PrintCommand(a.Err, "  ichor manifests add cni < FILE    # the manifests of your CNI; no Node is Ready without one")
	}
	uncommitted := true
	switch {
	case len(machines) == 0:
		cli.PrintCommand(a.Err, "  ichor discover ADDRESS    # save the output in clusters/%s/machines, then run 'ichor approve'", f.cluster)
	case f.approve:
		uncommitted = !f.setup.commit || f.shape.cni != "flannel"
		for _, m := range machines {
			if m.fingerprint == "" {
				uncommitted = true
				cli.PrintCommand(a.Err, "  ichor approve %s    # it has no fingerprint yet; not needed with --trust-maintenance-network", m.name)
			} else {
				line("  check that the console of %s shows %s", m.name, a.Clean(m.fingerprint))
			}
		}
	case f.setup.commit:
		cli.PrintCommand(a.Err, "  ichor approve --all --push")
		uncommitted = false
	default:
		cli.PrintCommand(a.Err, "  ichor approve --all")
	}
	printStart(a, f, keys, uncommitted)
}
