package secretscmd

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/sealfile"
	"ichor.maesh.dev/cmd/ichor/internal/author/yamledit"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

type registryFlags struct {
	fleet, cluster, username, recipients string
	passwordStdin                        bool
}

func secretsRegistryCommand(a *cli.App) *cobra.Command {
	f := &registryFlags{}
	cmd := &cobra.Command{
		Use:   "registry HOST --username NAME --password-stdin",
		Short: "Store the credentials of a container registry",
		Long: `Writes the credentials to an encrypted patch, and lists it in spec.patches.all of the cluster. Run
it again to replace them. If a mirror serves the registry, HOST is the mirror, with its port.

Talos and all pods use the credentials. Before Talos 1.14, a change reboots each machine.`,
		Example: `  printf %s "$TOKEN" | ichor secrets registry registry.example.com --username robot --password-stdin`,
		Args:    cobra.ExactArgs(1),
		RunE:    func(_ *cobra.Command, args []string) error { return runSecretsRegistry(a, f, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.cluster, "cluster", "", "cluster that gets the credentials (default: the only one)")
	flags.StringVar(&f.username, "username", "", "user name at the registry")
	flags.BoolVar(&f.passwordStdin, "password-stdin", false, "read the password or token from standard input")
	flags.StringVar(&f.recipients, "recipients", "", "file with one recipient per line (default: the nearest recipients.txt in the checkout)")
	return cmd
}

var registryHost = regexp.MustCompile(`^([a-z0-9]([a-z0-9.-]{0,200}[a-z0-9])?|\[[0-9a-f:]{2,45}\])(:\d{1,5})?$`)

func runSecretsRegistry(a *cli.App, f *registryFlags, host string) error {
	switch {
	case !registryHost.MatchString(host): // It is not quoted, because a URL can hold a password.
		return failure.New(errors.New("invalid registry host"), "use a lower-case host name and an optional port, without https:// or a path")
	case f.username == "" || !f.passwordStdin:
		return failure.New(errors.New("--username and --password-stdin are required"), "see 'ichor secrets registry --help'")
	}
	_, cluster, err := clusterOfCheckout(a, f.fleet, f.cluster)
	if err != nil {
		return err
	}
	input, err := readSecret(a, "-")
	if err != nil {
		return err
	}
	password := strings.TrimRight(string(input), "\r\n")
	if !utf8.ValidString(password) || strings.ContainsFunc(password, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\r' }) {
		return failure.New(errors.New("the password is not text"), "pass it as UTF-8")
	}
	patch, err := registryPatch(cluster.Spec.ContractVersion(), host, f.username, password)
	if err != nil {
		return failure.New(err, "")
	}
	file := "patches/registry-" + strings.NewReplacer(":", "_", "[", "", "]", "").Replace(host) + ".age"
	listed := slices.ContainsFunc(cluster.Spec.Patches.All, func(p schema.Patch) bool { return path.Clean(p.File) == file })
	source := filepath.Join(f.fleet, filepath.FromSlash(cluster.Source.File))
	// A file that the cluster does not list may be another cluster's, so it is not replaced.
	out := &secretsFlags{out: filepath.Join(filepath.Dir(source), filepath.FromSlash(file)), recipients: f.recipients, force: listed}
	if !listed && localpath.Exists(out.out) {
		return failure.Refuse(fmt.Errorf("%s exists, and %s does not list it", out.out, source), "delete it, or add '- file: "+file+"' to spec.patches.all")
	}
	if f.recipients == "" {
		out.recipients = sealfile.NearestRecipients(filepath.Dir(source))
	}
	if err := os.MkdirAll(filepath.Dir(out.out), 0o755); err != nil {
		return failure.New(err, "")
	}
	count, err := out.write(patch)
	if err != nil {
		return err
	}
	if err := saySealed(a, out, secretsAnswer{File: out.out, Recipients: count}); err != nil {
		return err
	}
	if !listed {
		text, err := boundedfile.Read(source)
		if err == nil {
			text, err = yamledit.Append(text, cluster.Source.Line, []string{"spec", "patches", "all"}, "file: "+file)
		}
		if err == nil {
			err = wholefile.Save(source, text, 0o644, true)
		}
		if err != nil {
			return failure.New(fmt.Errorf("cannot edit %s: %w", source, err), "add '- file: "+file+"' to spec.patches.all by hand")
		}
		fmt.Fprintf(a.Err, "Listed it in %s\n", a.Clean(source))
	}
	if !talosrelease.AtLeast(cluster.Spec.TalosVersion, "v1.14") {
		fmt.Fprintf(a.Err, "Talos %s reads credentials when it boots, so running machines will reboot one by one.\n", cluster.Spec.TalosVersion)
	}
	return nil
}

// registryPatch returns the patch for a contract. RegistryAuthConfig exists from Talos 1.12.
func registryPatch(contract, host, username, password string) ([]byte, error) {
	type object = map[string]any
	if host == "docker.io" || host == "index.docker.io" {
		host = "registry-1.docker.io" // Talos's own pulls look up only this name, which also serves pods.
	}
	// A password can look like a template, which validation would report.
	literal := &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: password, LineComment: "ichor:literal"}
	auth := object{"username": username, "password": literal}
	if !talosrelease.AtLeast(contract, "v1.12") {
		return yaml.Marshal(object{"machine": object{"registries": object{"config": object{host: object{"auth": auth}}}}})
	}
	auth["apiVersion"], auth["kind"], auth["name"] = "v1alpha1", "RegistryAuthConfig", host
	return yaml.Marshal(auth)
}
