package secretscmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"ichor.maesh.dev/cmd/ichor/internal/author/manifests"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/initialmanifest"
)

type manifestsFlags struct {
	manifests.Options
	cluster string
}

func ManifestsCommand(a *cli.App) *cobra.Command {
	f := &manifestsFlags{}
	add := &cobra.Command{
		Use:   "add NAME [FILE]",
		Short: "Add Kubernetes objects that a new cluster starts with",
		Long: `Reads objects from FILE or standard input, and writes them to manifests/NAME.yaml beside the
cluster's file. Objects with secrets are encrypted into manifests/NAME-secrets.yaml.age. Both files
are added to spec.initialManifests, whose objects the agent creates once, after the bootstrap.`,
		Example: `  helm template cilium cilium/cilium -n kube-system -f values.yaml |
    ichor manifests add cilium --helm-release kube-system/cilium --successor flux
  flux install --export | ichor manifests add flux --cluster prod
  ichor manifests add argocd install.yaml --namespace argocd --successor argocd`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(_ *cobra.Command, args []string) error { return addManifests(a, f, args[0], append(args, "-")[1]) },
	}
	flags := add.Flags()
	flags.StringVar(&f.Fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.cluster, "cluster", "", "cluster name (default: the only one)")
	flags.StringVar(&f.Release, "helm-release", "", "NAMESPACE/NAME of the Helm release that will take the objects over")
	flags.StringVar(&f.Successor, "successor", "", "tool that will take the objects over: flux, argocd or helm (default: helm for a release, otherwise kubectl or flux)")
	flags.StringVarP(&f.Namespace, "namespace", "n", "", "namespace for the objects that have none; it is created if necessary")
	flags.StringVar(&f.Recipients, "recipients", "", "file with one recipient per line (default: the nearest recipients.txt in the checkout)")
	flags.BoolVar(&f.Force, "force", false, "replace the files of an earlier run")
	cmd := &cobra.Command{Use: "manifests", Short: "Manage the objects that a new cluster starts with"}
	cmd.AddCommand(add)
	return cmd
}

func addManifests(a *cli.App, f *manifestsFlags, name, source string) error {
	if len(validation.IsDNS1123Label(name)) > 0 {
		return failure.New(fmt.Errorf("%q is not a name of lower-case letters, digits and dashes", name), "give a name such as cilium, then the file")
	}
	namespace, release, _ := strings.Cut(f.Release, "/")
	if f.Release != "" && len(validation.IsDNS1123Label(namespace))+len(validation.IsDNS1123Subdomain(release)) > 0 {
		return failure.New(fmt.Errorf("--helm-release %q is not NAMESPACE/NAME", f.Release), "use a value such as kube-system/cilium")
	}
	if f.Namespace != "" && (len(validation.IsDNS1123Label(f.Namespace)) > 0 || f.Release != "" && f.Namespace != namespace) {
		return failure.New(fmt.Errorf("--namespace %q is not a valid name, or differs from that of --helm-release", f.Namespace), "use a value such as argocd; a release needs none")
	}
	fleet, cluster, err := clusterOfCheckout(a, f.Fleet, f.cluster)
	if err != nil {
		return err
	}
	objects, err := readManifests(a, source)
	if err != nil {
		return err
	}
	added, err := manifests.Add(&f.Options, fleet, cluster, name, source, objects)
	if err != nil {
		return err
	}
	plain, secrets, objects := added.Plain, added.Secrets, added.Objects
	reportManifests(a, plain, secrets, added.Dropped, added.ClusterFile)
	if n := slices.IndexFunc(objects, initialmanifest.Object.LacksNamespace); n >= 0 {
		fmt.Fprintf(a.Err, "warning: objects such as %s have no namespace, and will be created in default; "+
			"to change that, repeat this command with --force --namespace NAME before you push\n", a.Clean(objects[n].String()))
	}
	if f.Release != "" && f.Successor == "" {
		fmt.Fprintln(a.Err, "Prepared the release for the helm command; for Flux or Argo CD, repeat this command with --force --successor flux or argocd")
	}
	if len(secrets.Objects) > 0 && !localpath.SameFile(source, plain.Path) {
		excludePlain(a, source, false)
	}
	return nil
}

func readManifests(a *cli.App, source string) ([]initialmanifest.Object, error) {
	data, err := readSecret(a, source)
	if err != nil {
		return nil, err
	}
	if source == "-" {
		source = "standard input"
	}
	objects, err := initialmanifest.Parse(source, data)
	if err != nil {
		return nil, failure.Refuse(err, "")
	}
	return objects, nil
}

func reportManifests(a *cli.App, plain, secrets *manifests.File, dropped []initialmanifest.Object, clusterFile string) {
	for _, o := range dropped {
		fmt.Fprintf(a.Err, "Dropped %s, a Helm hook that does not run at installation\n", a.Clean(o.String()))
	}
	if n := len(plain.Objects); n > 0 {
		fmt.Fprintf(a.Err, "Wrote %s to %s\n", plural.Count(n, "object"), a.Clean(plain.Path))
	}
	if n := len(secrets.Objects); n > 0 {
		fmt.Fprintf(a.Err, "Encrypted %s into %s\n", plural.Count(n, secretsNoun(secrets.Objects)), a.Clean(secrets.Path))
	} else if localpath.Exists(secrets.Path) {
		fmt.Fprintf(a.Err, "Kept %s, although the input has no Secrets; if it is obsolete, delete it and its entry\n", a.Clean(secrets.Path))
	}
	fmt.Fprintf(a.Err, "Listed in spec.initialManifests of %s; commit and push the files\n", a.Clean(clusterFile))
	fmt.Fprintln(a.Err, "The agent creates the objects when it bootstraps the cluster, or at once if the status is WaitingForCNI or InitialManifestFailed")
}

func secretsNoun(objects []initialmanifest.Object) string {
	if slices.ContainsFunc(objects, func(o initialmanifest.Object) bool { return o.GetKind() != "Secret" }) {
		return "object"
	}
	return "Secret"
}

// clusterOfCheckout returns the named cluster, or the only one. Other problems do not matter, since
// the command may be what fixes them.
func clusterOfCheckout(a *cli.App, folder, name string) (*schema.Fleet, *schema.TalosCluster, error) {
	fleet, _ := cli.LoadTree(folder, a.Paths...)
	if name == "" && len(fleet.Clusters) > 1 {
		return nil, nil, failure.New(fmt.Errorf("%s has %d clusters", folder, len(fleet.Clusters)), "name one, such as --cluster "+fleet.Clusters[0].Metadata.Name)
	}
	for _, cluster := range fleet.Clusters {
		if name == "" || cluster.Metadata.Name == name {
			return fleet, cluster, nil
		}
	}
	return nil, nil, failure.New(fmt.Errorf("%s contains no valid %s", folder, strings.TrimSpace("TalosCluster "+a.Clean(name))),
		"set --fleet to a checkout, or run 'ichor validate' to find errors")
}
