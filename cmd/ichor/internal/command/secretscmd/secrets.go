package secretscmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/sealfile"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/secretfile"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// GenerateBundle is a variable so that tests can avoid the slow RSA key.
var GenerateBundle = secretbundle.Generate

// secretsFlags are what the commands that seal a file have in common.
type secretsFlags struct {
	out        string
	recipients string
	output     string
	force      bool
}

func SecretsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secrets",
		Short: "Generate, import, encrypt, edit and rotate secrets",
		Long: `Secrets are encrypted with age to the nearest recipients.txt, which lists one age or SSH public
key per line. Only edit writes plaintext to disk, while the editor runs.`,
	}
	cmd.AddCommand(secretsGenerateCommand(a), secretsImportCommand(a), secretsSealCommand(a), secretsEditCommand(a),
		secretsRegistryCommand(a), secretsRekeyCommand(a), secretsRotateCommand(a))
	return cmd
}

func (f *secretsFlags) add(cmd *cobra.Command, out string) {
	flags := cmd.Flags()
	flags.StringVar(&f.out, "out", out, "encrypted file to write")
	flags.StringVar(&f.recipients, "recipients", "", "file with one recipient per line (default: the nearest recipients.txt in the checkout)")
	cli.AddOutput(flags, &f.output, "text", "json")
}

func secretsGenerateCommand(a *cli.App) *cobra.Command {
	f := &secretsFlags{}
	var contract string
	cmd := &cobra.Command{
		Use:   "generate",
		Short: "Generate an encrypted secrets bundle",
		Long: `Generates the CAs, tokens and keys for a new cluster, and prints its spec.id. It never overwrites a
bundle, because backups can be decrypted only with the original.`,
		Example: "  ichor secrets generate --out clusters/prod/secrets.age",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			bundle, err := GenerateBundle(contract)
			if err != nil {
				return failure.New(err, "")
			}
			return writeBundle(a, f, bundle, "")
		},
	}
	f.add(cmd, "secrets.age")
	cmd.Flags().StringVar(&contract, "contract", schema.DefaultContract, "Talos version contract for config generation")
	return cmd
}

func secretsImportCommand(a *cli.App) *cobra.Command {
	f := &secretsFlags{}
	var identities []string
	cmd := &cobra.Command{
		Use:   "import FILE",
		Short: "Encrypt the secrets of an existing cluster",
		Long: `Reads talosctl's secrets.yaml or a control plane's machine config, and writes an encrypted bundle.
Prints spec.id and, for a machine config, spec.contract. FILE may be encrypted, or - for standard
input.`,
		Example: `  ichor secrets import secrets.yaml --out clusters/prod/secrets.age
  talosctl -n 10.0.0.11 get machineconfig v1alpha1 -o jsonpath='{.spec}' | ichor secrets import - --out clusters/prod/secrets.age`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			data, err := readSecret(a, args[0])
			if err != nil {
				return err
			}
			keys, err := sealed.LoadIdentities(identities...)
			if err != nil {
				return failure.New(err, "")
			}
			plain, wasSealed, err := keys.Open(args[0], data)
			if err != nil {
				return failure.New(err, "")
			}
			bundle, err := render.ImportBundle(plain)
			if err == nil {
				err = bundle.CheckBootstrapToken()
			}
			if err != nil {
				return failure.Refuse(fmt.Errorf("%s: %w", args[0], err), "")
			}
			if err := writeBundle(a, f, bundle, render.ContractOf(plain)); err != nil {
				return err
			}
			excludePlain(a, args[0], wasSealed)
			return nil
		},
	}
	f.add(cmd, "secrets.age")
	cmd.Flags().StringSliceVar(&identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	return cmd
}

func secretsSealCommand(a *cli.App) *cobra.Command {
	f := &secretsFlags{}
	cmd := &cobra.Command{
		Use:   "seal FILE",
		Short: "Encrypt a file, such as S3 credentials or a patch",
		Long: `Writes an encrypted copy of FILE with the extension .age, or to --out. Use - with --out to read
standard input. The original is excluded from Git commits. Delete it afterwards.`,
		Example: "  ichor secrets seal clusters/prod/s3.yaml",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if f.out == "" && args[0] == "-" {
				return failure.New(errors.New("cannot derive an output file name from standard input"), "set --out FILE")
			}
			f.out = cmp.Or(f.out, strings.TrimSuffix(args[0], filepath.Ext(args[0]))+".age")
			if localpath.SameFile(args[0], f.out) {
				return failure.New(fmt.Errorf("the output would overwrite the input file %s", args[0]), "set --out, or rename the input; the "+
					".age extension is for encrypted files")
			}
			data, err := readSecret(a, args[0])
			if err != nil {
				return err
			}
			if sealed.IsSealed(data) {
				return failure.Refuse(fmt.Errorf("%s is already encrypted", args[0]), "to change it, run 'ichor secrets edit'; to re-encrypt it for the current "+
					"recipients.txt, run 'ichor secrets rekey'")
			}
			if _, err := os.Lstat(f.out); err == nil && !f.force {
				return failure.Refuse(fmt.Errorf("%s already exists and may be the only copy of its secret", f.out),
					"use --force to replace it and rotate the secret, or --out to write another file")
			}
			count, err := f.write(data)
			if err != nil {
				return err
			}
			if err := saySealed(a, f, secretsAnswer{File: f.out, Recipients: count}); err != nil {
				return err
			}
			excludePlain(a, args[0], false)
			return nil
		},
	}
	f.add(cmd, "")
	cmd.Flags().BoolVar(&f.force, "force", false, "replace an existing output file")
	return cmd
}

// secretsAnswer is what the commands print.
type secretsAnswer struct {
	File       string `json:"file"`
	Recipients int    `json:"recipients"`
	// ID is what TalosCluster.spec.id must hold.
	ID string `json:"id,omitempty"`
	// Contract is what TalosCluster.spec.contract should be, where a machine config told.
	Contract string `json:"contract,omitempty"`
}

// writeBundle seals a bundle and says what the cluster's YAML must say of it.
func writeBundle(a *cli.App, f *secretsFlags, bundle *secretbundle.Bundle, contract string) error {
	text, err := bundle.Marshal()
	if err != nil {
		return failure.New(err, "")
	}
	count, err := f.write(text)
	if err != nil {
		return err
	}
	return saySealed(a, f, secretsAnswer{File: f.out, Recipients: count, ID: schema.ClusterID(bundle.ClusterID()), Contract: contract})
}

func saySealed(a *cli.App, f *secretsFlags, answer secretsAnswer) error {
	if f.output == "json" {
		return json.NewEncoder(a.Out).Encode(answer)
	}
	fmt.Fprintf(a.Err, "Encrypted %s for %s\n", a.Clean(answer.File), plural.Count(answer.Recipients, "recipient"))
	if answer.ID != "" {
		fmt.Fprintf(a.Out, "spec.id: %s\n", answer.ID)
	}
	if answer.Contract != "" {
		fmt.Fprintf(a.Out, "spec.contract: %s\n", answer.Contract)
	}
	return nil
}

// excludePlain keeps the input of an encryption out of commits until the user deletes it.
func excludePlain(a *cli.App, file string, wasSealed bool) {
	if file == "-" || wasSealed {
		return
	}
	fmt.Fprintf(a.Err, "%s still contains the plaintext; delete it\n", a.Clean(file))
	if err := secretfile.Exclude(file); err != nil {
		fmt.Fprintf(a.Err, "warning: %s\n", a.Clean(err.Error()))
	}
}

func (f *secretsFlags) write(data []byte) (int, error) {
	return sealfile.Write(f.out, data, f.recipients, f.force)
}

func readSecret(a *cli.App, name string) ([]byte, error) {
	source := a.In
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, failure.New(err, "")
		}
		defer file.Close()
		source = file
	} else {
		name = "standard input"
	}
	data, err := io.ReadAll(io.LimitReader(source, cli.MaxSecretFile+1))
	if err != nil {
		return nil, failure.New(fmt.Errorf("reading %s: %w", name, err), "")
	}
	if len(data) > cli.MaxSecretFile {
		return nil, failure.New(fmt.Errorf("%s is larger than %d MiB", name, cli.MaxSecretFile>>20), "")
	}
	if len(strings.TrimSpace(string(data))) == 0 {
		return nil, failure.New(fmt.Errorf("%s is empty", name), "")
	}
	return data, nil
}
