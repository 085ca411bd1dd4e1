package operation

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
)

// Sign returns the armored signature of data in a namespace. It fails if the signature would be
// rejected as malformed, weak or incorrect.
func Sign(data []byte, namespace string, signer ssh.Signer) ([]byte, error) {
	signed, err := sshsig.SignWithRand(bytes.NewReader(data), rand.Reader, modernSigner{signer}, sshsig.HashSHA512, namespace)
	if err != nil {
		return nil, fmt.Errorf("sign for %s with %s: %w", namespace, ssh.FingerprintSHA256(signer.PublicKey()), err)
	}
	armoured := sshsig.Armor(signed)
	read, refusal := readSignature(armoured)
	if refusal != nil {
		return nil, fmt.Errorf("sign for %s with %s: %w", namespace, ssh.FingerprintSHA256(signer.PublicKey()), refusal)
	}
	if err := read.covers(data); err != nil {
		return nil, fmt.Errorf("sign for %s with %s: the signer returned an invalid signature: %w", namespace,
			ssh.FingerprintSHA256(signer.PublicKey()), err)
	}
	return armoured, nil
}

// modernSigner never signs with SHA-1, which is what an RSA key does unless told otherwise, in a certificate too.
type modernSigner struct{ ssh.Signer }

func (s modernSigner) Sign(random io.Reader, data []byte) (*ssh.Signature, error) {
	switch s.PublicKey().Type() {
	case ssh.KeyAlgoRSA, ssh.CertAlgoRSAv01:
		return s.SignWithAlgorithm(random, data, ssh.KeyAlgoRSASHA512)
	}
	return s.Signer.Sign(random, data)
}

func (s modernSigner) SignWithAlgorithm(random io.Reader, data []byte, algorithm string) (*ssh.Signature, error) {
	able, ok := s.Signer.(ssh.AlgorithmSigner)
	if !ok {
		return nil, fmt.Errorf("the key cannot sign with %s", algorithm)
	}
	return able.SignWithAlgorithm(random, data, algorithm)
}

// KeySigner parses a private key. It calls passphrase only if the key is encrypted.
func KeySigner(key []byte, passphrase func() ([]byte, error)) (ssh.Signer, error) {
	signer, err := ssh.ParsePrivateKey(key)
	if _, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok {
		if passphrase == nil {
			return nil, errors.New("the key needs a passphrase; provide it, or sign with the SSH agent")
		}
		secret, err := passphrase()
		if err != nil {
			return nil, fmt.Errorf("read the passphrase: %w", err)
		}
		signer, err = ssh.ParsePrivateKeyWithPassphrase(key, secret)
		if err != nil {
			return nil, errors.New("cannot decrypt the key: the passphrase is wrong, or the file is corrupt")
		}
		return signer, nil
	}
	if err != nil { // the error may quote what it read
		return nil, errors.New("the file is not a supported private key; for a security key or hardware token, use " +
			"the SSH agent or ssh-keygen -Y sign")
	}
	return signer, nil
}

// CertificateSigner returns a signer that presents a certificate for signer's key. The certificate
// is the content of a file such as id_ed25519-cert.pub.
func CertificateSigner(signer ssh.Signer, certificate []byte) (ssh.Signer, error) {
	key, _, _, _, err := ssh.ParseAuthorizedKey(certificate)
	if err != nil {
		return nil, fmt.Errorf("cannot read the certificate: %w", err)
	}
	made, ok := key.(*ssh.Certificate)
	if !ok {
		return nil, fmt.Errorf("%s is a key, not a certificate", ssh.FingerprintSHA256(key))
	}
	with, err := ssh.NewCertSigner(made, signer)
	if err != nil {
		return nil, fmt.Errorf("the certificate is not for the key %s", ssh.FingerprintSHA256(signer.PublicKey()))
	}
	return with, nil
}

// AgentSigner returns the SSH agent's signer for key. If key is nil, the agent must hold exactly
// one key.
func AgentSigner(from agent.Agent, key ssh.PublicKey) (ssh.Signer, error) {
	signers, err := from.Signers()
	if err != nil {
		return nil, fmt.Errorf("list the SSH agent's keys: %w", err)
	}
	var held []string
	for _, signer := range signers {
		if key != nil && same(signer.PublicKey(), key) {
			return signer, nil
		}
		held = append(held, ssh.FingerprintSHA256(signer.PublicKey()))
	}
	switch {
	case len(signers) == 0:
		return nil, errors.New("the SSH agent has no keys; add one with ssh-add")
	case key != nil:
		return nil, fmt.Errorf("the SSH agent does not have the key %s; it has %s", ssh.FingerprintSHA256(key), strings.Join(held, ", "))
	case len(signers) > 1:
		return nil, fmt.Errorf("the SSH agent has %d keys (%s); specify which one to use", len(signers), strings.Join(held, ", "))
	}
	return signers[0], nil
}
