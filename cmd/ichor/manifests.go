package main

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"ichor.maesh.dev/cmd/ichor/internal/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/sealfile"
	"ichor.maesh.dev/cmd/ichor/internal/yamledit"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/initialmanifest"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
)

type manifestsFlags struct {
	fleet, cluster, recipients    string
	release, namespace, successor string
	force                         bool
}

func (a *app) manifestsCommand() *cobra.Command {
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
		RunE: func(_ *cobra.Command, args []string) error { return a.addManifests(f, args[0], append(args, "-")[1]) },
	}
	flags := add.Flags()
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.cluster, "cluster", "", "cluster name (default: the only one)")
	flags.StringVar(&f.release, "helm-release", "", "NAMESPACE/NAME of the Helm release that will take the objects over")
	flags.StringVar(&f.successor, "successor", "", "tool that will take the objects over: flux, argocd or helm (default: helm for a release, otherwise kubectl or flux)")
	flags.StringVarP(&f.namespace, "namespace", "n", "", "namespace for the objects that have none; it is created if necessary")
	flags.StringVar(&f.recipients, "recipients", "", "file with one recipient per line (default: the nearest recipients.txt in the checkout)")
	flags.BoolVar(&f.force, "force", false, "replace the files of an earlier run")
	cmd := &cobra.Command{Use: "manifests", Short: "Manage the objects that a new cluster starts with"}
	cmd.AddCommand(add)
	return cmd
}

// manifestFile is one of the two files of 'manifests add'.
type manifestFile struct {
	// ref is relative to the cluster's file, and path to the working directory.
	ref, path string
	objects   []initialmanifest.Object
	text      []byte
}

func (a *app) addManifests(f *manifestsFlags, name, source string) error {
	if len(validation.IsDNS1123Label(name)) > 0 {
		return usageError(fmt.Errorf("%q is not a name of lower-case letters, digits and dashes", name), "give a name such as cilium, then the file")
	}
	namespace, release, _ := strings.Cut(f.release, "/")
	if f.release != "" && len(validation.IsDNS1123Label(namespace))+len(validation.IsDNS1123Subdomain(release)) > 0 {
		return usageError(fmt.Errorf("--helm-release %q is not NAMESPACE/NAME", f.release), "use a value such as kube-system/cilium")
	}
	if f.namespace != "" && (len(validation.IsDNS1123Label(f.namespace)) > 0 || f.release != "" && f.namespace != namespace) {
		return usageError(fmt.Errorf("--namespace %q is not a valid name, or differs from that of --helm-release", f.namespace), "use a value such as argocd; a release needs none")
	}
	fleet, cluster, err := a.clusterOfCheckout(f.fleet, f.cluster)
	if err != nil {
		return err
	}
	objects, err := a.readManifests(source)
	if err != nil {
		return err
	}
	clusterFile := filepath.Join(f.fleet, filepath.FromSlash(cluster.Source.File))
	plain, secrets := &manifestFile{ref: "manifests/" + name + ".yaml"}, &manifestFile{ref: "manifests/" + name + "-secrets.yaml.age"}
	rest := *cluster
	rest.Spec.InitialManifests = slices.DeleteFunc(slices.Clone(cluster.Spec.InitialManifests), func(r schema.ManifestRef) bool { return path.Clean(r.File) == plain.ref })
	set := initialmanifest.Load(fleet, &rest, nil)
	others := set.Objects
	if err := initialmanifest.SetSuccessor(objects, f.successor, f.release != ""); err != nil {
		return usageError(err, "")
	}
	var dropped []initialmanifest.Object
	if f.release != "" {
		objects, dropped = initialmanifest.ForRelease(objects, others, namespace, release)
	} else if f.namespace != "" {
		objects = initialmanifest.InNamespace(objects, others, f.namespace)
	}
	if len(objects) == 0 {
		return answerNo(errors.New("the input has no objects to create"), "check the command that generates it")
	}
	if twice := initialmanifest.Duplicates(slices.Concat(others, objects)); len(twice) > 0 {
		return answerNo(twice[0], "")
	}
	plain.objects, secrets.objects = initialmanifest.Split(objects)

	// Everything that can be refused comes before the first write.
	var files []*manifestFile
	for _, file := range []*manifestFile{plain, secrets} {
		file.path = filepath.Join(filepath.Dir(clusterFile), filepath.FromSlash(file.ref))
		if localpath.Exists(file.path) && !f.force {
			return answerNo(fmt.Errorf("%s already exists", file.path), "use --force to replace it, or choose another name")
		}
		if len(file.objects) > 0 {
			if file.text, err = initialmanifest.Encode(file.objects); err != nil {
				return cannot(err, "")
			}
			if err := set.Fits(file.path, file.text); err != nil {
				return answerNo(err, "")
			}
			files = append(files, file)
		}
	}
	switch inPlace := localpath.SameFile(source, plain.path); {
	case inPlace && len(secrets.objects) > 0 && localpath.Exists(secrets.path):
		return answerNo(fmt.Errorf("the Secrets in %s would be lost", secrets.path), "move the new Secrets to a file of their own, and add that under another name")
	case len(plain.objects) == 0 && localpath.Exists(plain.path):
		return answerNo(fmt.Errorf("the input has only Secrets, so %s would not be replaced", plain.path), "move that file away, and remove it from spec.initialManifests")
	}
	listed, err := listManifests(clusterFile, cluster, files)
	if err != nil {
		return err
	}
	if err := f.write(plain, secrets); err != nil {
		return err
	}
	if err := wholefile.Save(clusterFile, listed, 0o644, true); err != nil {
		return cannot(err, "")
	}
	a.reportManifests(plain, secrets, dropped, clusterFile)
	if n := slices.IndexFunc(objects, initialmanifest.Object.LacksNamespace); n >= 0 {
		fmt.Fprintf(a.err, "warning: objects such as %s have no namespace, and will be created in default; "+
			"to change that, repeat this command with --force --namespace NAME before you push\n", a.clean(objects[n].String()))
	}
	if f.release != "" && f.successor == "" {
		fmt.Fprintln(a.err, "Prepared the release for the helm command; for Flux or Argo CD, repeat this command with --force --successor flux or argocd")
	}
	if len(secrets.objects) > 0 && !localpath.SameFile(source, plain.path) {
		a.warnPlain(source, false)
	}
	return nil
}

func (a *app) readManifests(source string) ([]initialmanifest.Object, error) {
	data, err := a.readSecret(source)
	if err != nil {
		return nil, err
	}
	if source == "-" {
		source = "standard input"
	}
	objects, err := initialmanifest.Parse(source, data)
	if err != nil {
		return nil, answerNo(err, "")
	}
	return objects, nil
}

// listManifests returns the cluster's file with the missing entries added.
func listManifests(clusterFile string, cluster *schema.TalosCluster, files []*manifestFile) ([]byte, error) {
	text, err := boundedfile.Read(clusterFile)
	if err != nil {
		return nil, cannot(err, "")
	}
	for _, file := range files {
		if slices.ContainsFunc(cluster.Spec.InitialManifests, func(r schema.ManifestRef) bool { return path.Clean(r.File) == file.ref }) {
			continue
		}
		if text, err = yamledit.Append(text, cluster.Source.Line, []string{"spec", "initialManifests"}, "file: "+file.ref); err != nil {
			return nil, cannot(fmt.Errorf("cannot edit %s: %w", clusterFile, err),
				"add "+strconv.Quote("- file: "+file.ref)+" to spec.initialManifests, and run this command again")
		}
	}
	return text, nil
}

// write encrypts first, because that fails without recipients.
func (f *manifestsFlags) write(plain, secrets *manifestFile) error {
	if err := os.MkdirAll(filepath.Dir(plain.path), 0o755); err != nil {
		return cannot(err, "")
	}
	if len(secrets.objects) > 0 {
		encrypt := &secretsFlags{out: secrets.path, recipients: f.recipients, force: f.force}
		if beside := sealfile.NearestRecipients(filepath.Dir(plain.path)); f.recipients == "" && !localpath.Exists(beside) {
			encrypt.recipients = sealfile.NearestRecipients(filepath.Dir(filepath.Dir(plain.path)))
		}
		if _, err := encrypt.write(secrets.text); err != nil {
			return err
		}
	}
	if len(plain.objects) > 0 {
		if err := wholefile.Save(plain.path, plain.text, 0o644, f.force); err != nil {
			return cannot(err, "")
		}
	}
	return nil
}

func (a *app) reportManifests(plain, secrets *manifestFile, dropped []initialmanifest.Object, clusterFile string) {
	for _, o := range dropped {
		fmt.Fprintf(a.err, "Dropped %s, a Helm hook that does not run at installation\n", a.clean(o.String()))
	}
	if n := len(plain.objects); n > 0 {
		fmt.Fprintf(a.err, "Wrote %s to %s\n", plural.Count(n, "object"), a.clean(plain.path))
	}
	if n := len(secrets.objects); n > 0 {
		fmt.Fprintf(a.err, "Encrypted %s into %s\n", plural.Count(n, secretsNoun(secrets.objects)), a.clean(secrets.path))
	} else if localpath.Exists(secrets.path) {
		fmt.Fprintf(a.err, "Kept %s, although the input has no Secrets; if it is obsolete, delete it and its entry\n", a.clean(secrets.path))
	}
	fmt.Fprintf(a.err, "Listed in spec.initialManifests of %s; commit and push the files\n", a.clean(clusterFile))
	fmt.Fprintln(a.err, "The agent creates the objects when it bootstraps the cluster, or at once if the status is WaitingForCNI or InitialManifestFailed")
}

func secretsNoun(objects []initialmanifest.Object) string {
	if slices.ContainsFunc(objects, func(o initialmanifest.Object) bool { return o.GetKind() != "Secret" }) {
		return "object"
	}
	return "Secret"
}

// clusterOfCheckout returns the named cluster, or the only one. Other problems do not matter, since
// the command may be what fixes them.
func (a *app) clusterOfCheckout(folder, name string) (*schema.Fleet, *schema.TalosCluster, error) {
	fleet, _ := loadTree(folder, a.paths...)
	if name == "" && len(fleet.Clusters) > 1 {
		return nil, nil, usageError(fmt.Errorf("%s has %d clusters", folder, len(fleet.Clusters)), "name one, such as --cluster "+fleet.Clusters[0].Metadata.Name)
	}
	for _, cluster := range fleet.Clusters {
		if name == "" || cluster.Metadata.Name == name {
			return fleet, cluster, nil
		}
	}
	return nil, nil, cannot(fmt.Errorf("%s contains no valid %s", folder, strings.TrimSpace("TalosCluster "+a.clean(name))),
		"set --fleet to a checkout, or run 'ichor validate' to find errors")
}
