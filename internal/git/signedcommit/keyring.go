package signedcommit

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/printable"
)

const (
	maxKeyring = 4 << 20
	minRSABits = 2048
	keyBegin   = "-----BEGIN PGP PUBLIC KEY BLOCK-----"
)

// Keyring is whose OpenPGP signatures count: every key in it.
type Keyring struct{ keys openpgp.EntityList }

// Key is one key of a keyring, for people. Nothing rests on Name.
type Key struct{ Fingerprint, Name string }

// ParseKeyring reads armoured public keys, one block or several. A private key refuses the file. name stands in errors.
func ParseKeyring(name string, data []byte) (*Keyring, error) {
	if len(data) > maxKeyring {
		return nil, fmt.Errorf("%s has %d bytes, and the limit is %d", name, len(data), maxKeyring)
	}
	ring := &Keyring{}
	for rest := string(data); ; {
		_, block, found := strings.Cut(rest, keyBegin)
		if !found {
			break
		}
		if block, rest, found = strings.Cut(block, "-----END PGP PUBLIC KEY BLOCK-----"); !found {
			return nil, fmt.Errorf("%s ends in the middle of a key block", name)
		}
		keys, err := readKeys(keyBegin + block + "-----END PGP PUBLIC KEY BLOCK-----\n")
		if err != nil {
			return nil, fmt.Errorf("%s: cannot read a key block: %s; export it again with gpg --armor --export", name, printable.Text(err.Error()))
		}
		ring.keys = append(ring.keys, keys...)
	}
	switch {
	case bytes.Contains(data, []byte("PGP PRIVATE KEY")):
		return nil, fmt.Errorf("%s contains a private key; remove it, and add only public keys from gpg --armor --export", name)
	case len(ring.keys) == 0:
		return nil, fmt.Errorf("%s contains no armored public key; export one with gpg --armor --export", name)
	}
	return ring, nil
}

// readKeys reads a block. The library panics on some broken ones.
func readKeys(block string) (keys openpgp.EntityList, err error) {
	defer func() {
		if recover() != nil {
			err = errors.New("it is malformed")
		}
	}()
	return openpgp.ReadArmoredKeyRing(strings.NewReader(block))
}

// Keys lists the keys.
func (k *Keyring) Keys() []Key {
	return xslices.Map(k.keys, keyOf)
}

func keyOf(entity *openpgp.Entity) Key {
	key := Key{Fingerprint: fmt.Sprintf("%X", entity.PrimaryKey.Fingerprint)}
	if _, identity := entity.PrimarySelfSignature(); identity != nil {
		key.Name = printable.Text(identity.Name)
	}
	return key
}

// Verify says whose signature over payload it is. The key, its expiry and revocation, and the signature's own end are judged
// at now. An error is a sentence.
func (k *Keyring) Verify(payload, armoured []byte, now time.Time) (who Key, err error) {
	defer func() {
		if recover() != nil { // the library reads what an attacker wrote
			who, err = Key{}, errors.New("the OpenPGP signature is malformed")
		}
	}()
	raw, err := unarmour(armoured)
	if err != nil {
		return Key{}, err
	}
	signature, err := oneSignature(raw)
	if err != nil {
		return Key{}, err
	}
	keys := k.keys.KeysById(*signature.IssuerKeyId)
	if len(keys) == 0 {
		return Key{}, fmt.Errorf("signed by the OpenPGP key %016X, which is not in the keyring", *signature.IssuerKeyId)
	}
	config := &packet.Config{Time: func() time.Time { return now }}
	_, entity, err := openpgp.VerifyDetachedSignature(k.keys, bytes.NewReader(payload), bytes.NewReader(raw), config)
	if err != nil {
		return Key{}, explain(keyOf(keys[0].Entity), err)
	}
	who = keyOf(entity)
	for _, key := range keys {
		if weak := weakKey(key.PublicKey); weak != "" {
			return Key{}, fmt.Errorf("the OpenPGP key %s is %s; sign with another key", who, weak)
		}
	}
	return who, nil
}

// String names a key.
func (k Key) String() string {
	if k.Name == "" {
		return k.Fingerprint
	}
	return fmt.Sprintf("%s (%s)", k.Name, k.Fingerprint)
}

// unarmour gives what stands in the armour, if nothing stands around it.
func unarmour(armoured []byte) ([]byte, error) {
	const end = "\n-----END PGP SIGNATURE-----\n"
	if at := bytes.Index(armoured, []byte(end)); !bytes.HasPrefix(armoured, []byte("-----BEGIN PGP SIGNATURE-----\n")) || at < 0 || at+len(end) != len(armoured) {
		return nil, errors.New("the OpenPGP signature is not a single armored block, as git commit -S writes")
	}
	block, err := armor.Decode(bytes.NewReader(armoured))
	if err != nil || block.Type != openpgp.SignatureType {
		return nil, errors.New("the OpenPGP signature has invalid armor")
	}
	raw, err := io.ReadAll(io.LimitReader(block.Body, maxSignature))
	if err != nil {
		return nil, errors.New("the OpenPGP signature has invalid armor")
	}
	return raw, nil
}

// oneSignature reads the one packet that may be there: a signature over bytes as they stand, with a hash that can't be forged.
func oneSignature(raw []byte) (*packet.Signature, error) {
	reader := packet.NewReader(bytes.NewReader(raw))
	first, err := reader.Next()
	if err != nil {
		return nil, errors.New("the OpenPGP signature is malformed")
	}
	signature, ok := first.(*packet.Signature)
	if !ok {
		return nil, errors.New("the OpenPGP signature contains a packet that is not a signature")
	}
	if _, err := reader.Next(); err != io.EOF {
		return nil, errors.New("the OpenPGP signature block contains more than one signature")
	}
	switch {
	case signature.Version != 4 && signature.Version != 6:
		return nil, fmt.Errorf("the OpenPGP signature has version %d; only 4 and 6 are supported", signature.Version)
	case signature.SigType != packet.SigTypeBinary:
		return nil, errors.New("the OpenPGP signature is not a binary signature")
	case signature.IssuerKeyId == nil:
		return nil, errors.New("the OpenPGP signature has no issuer key ID")
	}
	switch signature.Hash {
	case crypto.SHA256, crypto.SHA384, crypto.SHA512, crypto.SHA3_256, crypto.SHA3_512:
		return signature, nil
	}
	return nil, fmt.Errorf("the OpenPGP signature uses the weak or unknown hash %s; set personal-digest-preferences "+
		"SHA512 in gpg.conf", signature.Hash)
}

// weakKey says why a key is too weak; empty when it isn't.
func weakKey(key *packet.PublicKey) string {
	switch key.PubKeyAlgo {
	case packet.PubKeyAlgoDSA, packet.PubKeyAlgoElGamal:
		return "of an unsupported type (DSA)"
	}
	if public, ok := key.PublicKey.(*rsa.PublicKey); ok && public.N.BitLen() < minRSABits {
		return fmt.Sprintf("an RSA key of %d bits, and the minimum is %d", public.N.BitLen(), minRSABits)
	}
	return ""
}

// explain puts the library's refusal into a sentence.
func explain(key Key, err error) error {
	switch {
	case errors.Is(err, pgperrors.ErrKeyExpired):
		return fmt.Errorf("the OpenPGP key %s has expired; extend it and update the keyring, or sign with another key", key)
	case errors.Is(err, pgperrors.ErrKeyRevoked):
		return fmt.Errorf("the OpenPGP key %s is revoked; sign with another key", key)
	case errors.Is(err, pgperrors.ErrSignatureExpired):
		return fmt.Errorf("the signature by the OpenPGP key %s has expired or is dated in the future", key)
	case errors.Is(err, pgperrors.ErrUnknownIssuer):
		return fmt.Errorf("the OpenPGP key %s is not a signing key", key)
	}
	return fmt.Errorf("the signature by the OpenPGP key %s does not match this commit: %s", key, printable.Text(err.Error()))
}
