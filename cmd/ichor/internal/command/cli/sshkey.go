package cli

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

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
)

// SSHFile returns the first of the named files that exists in ~/.ssh, or "".
func (a *App) SSHFile(names ...string) string {
	if home := userconfig.Home(a.Getenv); home != "" {
		for _, name := range names {
			file := filepath.Join(home, ".ssh", name)
			if _, err := os.Stat(file); err == nil {
				return file
			}
		}
	}
	return ""
}

func (a *App) DefaultSSHKey() string { return a.SSHFile("id_ed25519", "id_ecdsa", "id_rsa") }

// MayBeSigner is false only if the description of a signer names another key than the user's default one.
func (a *App) MayBeSigner(description string) bool {
	file := a.DefaultSSHKey()
	if description == "" || file == "" {
		return true
	}
	key := PublicKeyOf(file)
	return key == nil || strings.Contains(description, ssh.FingerprintSHA256(key))
}

// PublicKeyOf returns the public half of a key file without asking for a passphrase, or nil.
func PublicKeyOf(file string) ssh.PublicKey {
	text, err := ReadAtMost(file, MaxOperation)
	if err != nil {
		return nil
	}
	signer, err := ssh.ParsePrivateKey(text)
	if err == nil {
		return signer.PublicKey()
	}
	if protected, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok && protected.PublicKey != nil {
		return protected.PublicKey
	}
	if beside, err := ReadAtMost(file+".pub", MaxOperation); err == nil {
		text = beside
	}
	public, _, _, _, _ := ssh.ParseAuthorizedKey(text)
	return public
}

// defaultSigner returns the SSH agent's only key, or else the default key.
func (a *App) defaultSigner(ctx context.Context) (ssh.Signer, error) {
	signer, err := a.agentSigner(ctx, nil, nil)
	file := a.DefaultSSHKey()
	if err == nil || file == "" || ctx.Err() != nil {
		return signer, err
	}
	return a.KeyOrAgent(ctx, &OpSignFlags{Key: file})
}

// unlockedSigner returns the SSH agent's copy of a passphrase-protected key, or nil.
func (a *App) unlockedSigner(ctx context.Context, key []byte) ssh.Signer {
	_, err := ssh.ParsePrivateKey(key)
	protected, ok := errors.AsType[*ssh.PassphraseMissingError](err)
	if !ok || protected.PublicKey == nil {
		return nil
	}
	signer, _ := a.agentSigner(ctx, protected.PublicKey, nil)
	return signer
}

// OpSignFlags are the command line of 'ichor operation sign'.
type OpSignFlags struct {
	Key, Certificate string
	Override, Force  bool
}

func (a *App) KeyOrAgent(ctx context.Context, f *OpSignFlags) (ssh.Signer, error) {
	if f.Key == "" {
		return a.defaultSigner(ctx)
	}
	text, err := ReadAtMost(f.Key, MaxOperation)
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
		passphrase, err := a.askPassphrase(ctx, fmt.Sprintf("Passphrase for %s: ", a.Clean(f.Key)))
		if errors.Is(err, errNoTerminal) {
			err = fmt.Errorf("%w; add the key to the SSH agent with ssh-add, and set --key to its public key", err)
		}
		return passphrase, err
	})
	if err != nil {
		return nil, failure.New(fmt.Errorf("--key %s: %w", f.Key, err), "")
	}
	return signer, nil
}

// agentSigner has the SSH agent sign, with the key that is asked for. For a certificate the agent need only hold its key.
func (a *App) agentSigner(ctx context.Context, public ssh.PublicKey, text []byte) (ssh.Signer, error) {
	socket := a.Getenv("SSH_AUTH_SOCK")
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
