package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
)

// opSignFlags are the command line of 'ichor operation sign'.
type opSignFlags struct {
	key, certificate string
	override, force  bool
}

func (a *app) opSignCommand() *cobra.Command {
	f := &opSignFlags{}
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
		RunE: func(cmd *cobra.Command, args []string) error { return a.opSign(cmd.Context(), f, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.key, "key", "", "private key to sign with, or a public key in the SSH agent (default: the agent's only key, or ~/.ssh/id_*)")
	flags.StringVar(&f.certificate, "certificate", "", "SSH certificate for the signing key")
	flags.BoolVar(&f.override, "override", false, "use the override namespace, to resume or cancel a destructive operation")
	flags.BoolVar(&f.force, "force", false, "replace an existing signature")
	return cmd
}

func (a *app) opSign(ctx context.Context, f *opSignFlags, file string) error {
	data, err := readOperation(file)
	if err != nil {
		return err
	}
	op, refusal := operation.Read(file, data)
	if refusal != nil {
		return refusedError(file, refusal)
	}
	override, sure := needsOverride(file, op, f.override)
	if refusal := operation.CheckTimes(op.Spec, override, a.clock.Now()); refusal != nil {
		return refusedError(file, refusal)
	}
	target := file + operation.SignatureSuffix
	if _, err := os.Lstat(target); err == nil && !f.force {
		return failure.Refuse(fmt.Errorf("%s already exists and may be someone else's signature", target), "inspect it with 'ichor operation verify', or "+
			"replace it with --force")
	}
	for _, line := range a.describeOperation(op, a.clock.Now()) {
		fmt.Fprintln(a.out, a.clean(line))
	}
	signer, err := a.signer(ctx, f)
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
	if err := wholefile.Save(target, armoured, 0o644, f.force); err != nil {
		return failure.New(fmt.Errorf("writing %s: %w", target, err), "")
	}
	a.saySigned(op, file, namespace, signer, sure)
	return nil
}

// signingKey names the key that signs, and its certificate.
func signingKey(signer ssh.Signer) string {
	if certificate, ok := signer.PublicKey().(*ssh.Certificate); ok {
		return fmt.Sprintf("key %s and certificate %q issued by %s", ssh.FingerprintSHA256(certificate.Key), certificate.KeyId, ssh.FingerprintSHA256(certificate.SignatureKey))
	}
	return "key " + ssh.FingerprintSHA256(signer.PublicKey())
}

func (a *app) saySigned(op *schema.TalosOperation, file, namespace string, signer ssh.Signer, sure bool) {
	fmt.Fprintf(a.out, "Signed for %s with %s\n", namespace, a.clean(signingKey(signer)))
	fmt.Fprintf(a.out, "Wrote %s; commit it together with the unchanged operation file\n", a.clean(file+operation.SignatureSuffix))
	if !sure {
		fmt.Fprintf(a.err, "the operation that %s refers to is not in the same directory; if it wipes data or "+
			"restores etcd, sign again with --override --force\n", a.clean(op.Metadata.Name))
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
	data, err := readAtMost(beside, maxOperation)
	if err != nil || operation.Digest(data) != digest {
		return false, false
	}
	other, refusal := operation.Read(beside, data)
	if refusal != nil {
		return false, false
	}
	return other.Spec.NeedsOverride(), true
}

// signer finds the key that signs.
func (a *app) signer(ctx context.Context, f *opSignFlags) (ssh.Signer, error) {
	signer, err := a.keyOrAgent(ctx, f)
	if err != nil || f.certificate == "" {
		return signer, err
	}
	certificate, err := readAtMost(f.certificate, maxOperation)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--certificate: %w", err), "use a file such as ~/.ssh/id_ed25519-cert.pub")
	}
	with, err := operation.CertificateSigner(signer, certificate)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--certificate: %w", err), "use the certificate issued for this key")
	}
	return with, nil
}

func (a *app) keyOrAgent(ctx context.Context, f *opSignFlags) (ssh.Signer, error) {
	if f.key == "" {
		return a.defaultSigner(ctx)
	}
	text, err := readAtMost(f.key, maxOperation)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--key: %w", err), "use a private key, or a public key that is in the SSH agent")
	}
	if public, _, _, _, err := ssh.ParseAuthorizedKey(text); err == nil {
		return a.agentSigner(ctx, public, text)
	}
	if signer := a.unlockedSigner(ctx, text); signer != nil {
		return signer, nil
	}
	signer, err := operation.KeySigner(text, func() ([]byte, error) {
		passphrase, err := a.askPassphrase(ctx, fmt.Sprintf("Passphrase for %s: ", a.clean(f.key)))
		if errors.Is(err, errNoTerminal) {
			err = fmt.Errorf("%w; add the key to the SSH agent with ssh-add, and set --key to its public key", err)
		}
		return passphrase, err
	})
	if err != nil {
		return nil, failure.New(fmt.Errorf("--key %s: %w", f.key, err), "")
	}
	return signer, nil
}

// agentSigner has the SSH agent sign, with the key that is asked for. For a certificate the agent need only hold its key.
func (a *app) agentSigner(ctx context.Context, public ssh.PublicKey, text []byte) (ssh.Signer, error) {
	socket := a.getenv("SSH_AUTH_SOCK")
	if socket == "" && runtime.GOOS == "windows" {
		socket = windowsAgentPipe
	}
	if socket == "" {
		return nil, failure.New(errors.New("no SSH agent is running (SSH_AUTH_SOCK is not set)"), "set --key to a private key, or start an "+
			"agent and run ssh-add")
	}
	connection, err := dialSSHAgent(ctx, socket)
	if err != nil {
		return nil, failure.New(fmt.Errorf("cannot connect to the SSH agent: %w", err), "set --key to a private key, or start an agent")
	}
	// It is asked for the signature later, and hung up on with the end of the program, or when that is stopped: an agent that waits for a touch
	// of a security key, or hangs, gives no answer by itself.
	context.AfterFunc(ctx, func() { _ = connection.Close() })
	held := agent.NewClient(connection)
	certificate, ok := public.(*ssh.Certificate)
	if !ok {
		signer, err := operation.AgentSigner(held, public)
		if err != nil {
			return nil, agentRefused(ctx, err, public)
		}
		return signer, nil
	}
	if signer, err := operation.AgentSigner(held, public); err == nil {
		return signer, nil
	}
	signer, err := operation.AgentSigner(held, certificate.Key)
	if err != nil {
		return nil, agentRefused(ctx, err, public)
	}
	with, err := operation.CertificateSigner(signer, bytes.TrimSpace(text))
	if err != nil {
		return nil, failure.New(err, "")
	}
	return with, nil
}

// agentRefused says what to do where the SSH agent doesn't sign.
func agentRefused(ctx context.Context, err error, public ssh.PublicKey) error {
	switch {
	case ctx.Err() != nil:
		return failure.New(fmt.Errorf("interrupted while waiting for the SSH agent; nothing was signed: %w", ctx.Err()), "")
	case public == nil:
		return failure.New(err, "set --key to one of its public keys, such as ~/.ssh/id_ed25519.pub, or to a private key")
	}
	return failure.New(err, "add it with ssh-add, or set --key to the private key")
}

// windowsAgentPipe is where the SSH agent of Windows listens.
const windowsAgentPipe = `\\.\pipe\openssh-ssh-agent`

func dialSSHAgent(ctx context.Context, address string) (io.ReadWriteCloser, error) {
	if strings.HasPrefix(address, `\\.\pipe\`) {
		return os.OpenFile(address, os.O_RDWR, 0)
	}
	return (&net.Dialer{}).DialContext(ctx, "unix", address)
}
