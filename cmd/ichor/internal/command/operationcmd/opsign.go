package operationcmd

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
)

func opSignCommand(a *cli.App) *cobra.Command {
	f := &cli.OpSignFlags{}
	cmd := &cobra.Command{
		Use:   "sign FILE",
		Short: "Sign an operation file",
		Long: `Validates FILE, describes it, and writes the signature to FILE.sig. It does not commit or push. Use
'ichor validate' to check the operation against the fleet.

--key is a private key, or the public key or certificate of a key in the SSH agent. By default,
Ichor uses the SSH agent's only key, or else the first of id_ed25519, id_ecdsa and id_rsa in ~/.ssh.`,
		Example: `  ichor operation sign operations/20261129-reboot-w1.yaml
  ichor operation sign --key ~/.ssh/id_ed25519 operations/20261129-reboot-w1.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return opSign(cmd.Context(), a, f, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.Key, "key", "", "private key to sign with, or a public key in the SSH agent (default: the agent's only key, or ~/.ssh/id_*)")
	flags.StringVar(&f.Certificate, "certificate", "", "SSH certificate for the signing key")
	flags.BoolVar(&f.Override, "override", false, "use the override namespace, to resume or cancel a destructive operation")
	flags.BoolVar(&f.Force, "force", false, "replace an existing signature")
	return cmd
}

func opSign(ctx context.Context, a *cli.App, f *cli.OpSignFlags, file string) error {
	data, err := readOperation(file)
	if err != nil {
		return err
	}
	op, refusal := operation.Read(file, data)
	if refusal != nil {
		return refusedError(file, refusal)
	}
	override, sure := needsOverride(file, op, f.Override)
	if refusal := operation.CheckTimes(op.Spec, override, a.Clock.Now()); refusal != nil {
		return refusedError(file, refusal)
	}
	target := file + operation.SignatureSuffix
	if _, err := os.Lstat(target); err == nil && !f.Force {
		return failure.Refuse(fmt.Errorf("%s already exists and may be someone else's signature", target), "inspect it with 'ichor operation verify', or "+
			"replace it with --force")
	}
	for _, line := range describeOperation(a, op, a.Clock.Now()) {
		fmt.Fprintln(a.Out, a.Clean(line))
	}
	signer, err := Signer(ctx, a, f)
	if err != nil {
		return err
	}
	namespace := operation.Namespaces(op.Spec, override)[0]
	armoured, err := operation.Sign(data, namespace, signer)
	if stopped := ctx.Err(); stopped != nil {
		return failure.New(fmt.Errorf("interrupted; nothing was written: %w", stopped), "")
	}
	if err != nil {
		return failure.New(err, "")
	}
	if now, err := readOperation(file); err != nil || !bytes.Equal(now, data) {
		return failure.Refuse(fmt.Errorf("%s changed during signing; nothing was written", file), "review it and sign again")
	}
	if err := wholefile.Save(target, armoured, 0o644, f.Force); err != nil {
		return failure.New(fmt.Errorf("writing %s: %w", target, err), "")
	}
	saySigned(a, op, file, namespace, signer, sure)
	return nil
}

// signingKey names the key that signs, and its certificate.
func signingKey(signer ssh.Signer) string {
	if certificate, ok := signer.PublicKey().(*ssh.Certificate); ok {
		return fmt.Sprintf("key %s and certificate %q issued by %s", ssh.FingerprintSHA256(certificate.Key), certificate.KeyId, ssh.FingerprintSHA256(certificate.SignatureKey))
	}
	return "key " + ssh.FingerprintSHA256(signer.PublicKey())
}

func saySigned(a *cli.App, op *schema.TalosOperation, file, namespace string, signer ssh.Signer, sure bool) {
	fmt.Fprintf(a.Out, "Signed for %s with %s\n", namespace, a.Clean(signingKey(signer)))
	fmt.Fprintf(a.Out, "Wrote %s; commit it together with the unchanged operation file\n", a.Clean(file+operation.SignatureSuffix))
	if !sure {
		fmt.Fprintf(a.Err, "the operation that %s refers to is not in the same directory; if it wipes data or "+
			"restores etcd, sign again with --override --force\n", a.Clean(op.Metadata.Name))
	}
}

// needsOverride says whether an operation needs the override namespace, and whether that is sure. A resume or cancel needs
// what the operation needs that it names, which stands beside it unless someone moved it.
func needsOverride(file string, op *schema.TalosOperation, asked bool) (override, sure bool) {
	if asked || op.Spec.NeedsOverride() {
		return true, true
	}
	name, digest := op.Spec.Controlled()
	if name == "" {
		return false, true
	}
	beside := filepath.Join(filepath.Dir(file), name+".yaml")
	data, err := cli.ReadAtMost(beside, cli.MaxOperation)
	if err != nil || operation.Digest(data) != digest {
		return false, false
	}
	other, refusal := operation.Read(beside, data)
	if refusal != nil {
		return false, false
	}
	return other.Spec.NeedsOverride(), true
}

// Signer finds the key that signs.
func Signer(ctx context.Context, a *cli.App, f *cli.OpSignFlags) (ssh.Signer, error) {
	signer, err := a.KeyOrAgent(ctx, f)
	if err != nil || f.Certificate == "" {
		return signer, err
	}
	certificate, err := cli.ReadAtMost(f.Certificate, cli.MaxOperation)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--certificate: %w", err), "use a file such as ~/.ssh/id_ed25519-cert.pub")
	}
	with, err := operation.CertificateSigner(signer, certificate)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--certificate: %w", err), "use the certificate issued for this key")
	}
	return with, nil
}
