package kubeapi

import (
	"bytes"
	"crypto/rand"
	"errors"

	"golang.org/x/crypto/nacl/secretbox"
)

// encryptedPrefix names the provider and the key that Talos configures for Secrets.
const encryptedPrefix = "k8s:enc:secretbox:v1:key2:"

// encrypt returns an encoded object as etcd stores it.
func (r *resource) encrypt(data []byte) []byte {
	if r.encryptionKey == nil {
		return data
	}
	var nonce [24]byte
	_, _ = rand.Read(nonce[:]) // It never fails.
	return secretbox.Seal(append([]byte(encryptedPrefix), nonce[:]...), data, &nonce, r.encryptionKey)
}

// decrypt reverses encrypt. Like Talos's identity provider, it accepts unencrypted values.
func (r *resource) decrypt(stored []byte) ([]byte, error) {
	data, encrypted := bytes.CutPrefix(stored, []byte(encryptedPrefix))
	if !encrypted {
		return stored, nil
	}
	if r.encryptionKey != nil && len(data) >= 24 {
		if plain, ok := secretbox.Open(nil, data[24:], (*[24]byte)(data), r.encryptionKey); ok {
			return plain, nil
		}
	}
	return nil, errors.New("no configured key decrypts it")
}
