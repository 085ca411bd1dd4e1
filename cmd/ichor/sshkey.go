package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
)

// sshFile returns the first of the named files that exists in ~/.ssh, or "".
func (a *app) sshFile(names ...string) string {
	if home := userconfig.Home(a.getenv); home != "" {
		for _, name := range names {
			file := filepath.Join(home, ".ssh", name)
			if _, err := os.Stat(file); err == nil {
				return file
			}
		}
	}
	return ""
}

func (a *app) defaultSSHKey() string { return a.sshFile("id_ed25519", "id_ecdsa", "id_rsa") }

// mayBeSigner is false only if the description of a signer names another key than the user's default one.
func (a *app) mayBeSigner(description string) bool {
	file := a.defaultSSHKey()
	if description == "" || file == "" {
		return true
	}
	key := publicKeyOf(file)
	return key == nil || strings.Contains(description, ssh.FingerprintSHA256(key))
}

// publicKeyOf returns the public half of a key file without asking for a passphrase, or nil.
func publicKeyOf(file string) ssh.PublicKey {
	text, err := readAtMost(file, maxOperation)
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
	if beside, err := readAtMost(file+".pub", maxOperation); err == nil {
		text = beside
	}
	public, _, _, _, _ := ssh.ParseAuthorizedKey(text)
	return public
}

// defaultSigner returns the SSH agent's only key, or else the default key.
func (a *app) defaultSigner(ctx context.Context) (ssh.Signer, error) {
	signer, err := a.agentSigner(ctx, nil, nil)
	file := a.defaultSSHKey()
	if err == nil || file == "" || ctx.Err() != nil {
		return signer, err
	}
	return a.keyOrAgent(ctx, &opSignFlags{key: file})
}

// unlockedSigner returns the SSH agent's copy of a passphrase-protected key, or nil.
func (a *app) unlockedSigner(ctx context.Context, key []byte) ssh.Signer {
	_, err := ssh.ParsePrivateKey(key)
	protected, ok := errors.AsType[*ssh.PassphraseMissingError](err)
	if !ok || protected.PublicKey == nil {
		return nil
	}
	signer, _ := a.agentSigner(ctx, protected.PublicKey, nil)
	return signer
}
