package secretbundle

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"

	"golang.org/x/crypto/nacl/secretbox"
)

// DecryptsSecret reports whether one of the bundle's keys decrypts a Kubernetes Secret as etcd
// stores it: k8s:enc:PROVIDER:v1:KEY:CIPHERTEXT.
func (b *Bundle) DecryptsSecret(stored []byte) bool {
	const nonceSize, keySize = 24, 32
	parts := bytes.SplitN(stored, []byte(":"), 6)
	if len(parts) < 6 {
		return false
	}
	switch data := parts[5]; string(parts[2]) {
	case "secretbox":
		key, err := base64.StdEncoding.DecodeString(b.secrets.Secrets.SecretboxEncryptionSecret)
		if err != nil || len(key) != keySize || len(data) < nonceSize {
			return false
		}
		_, ok := secretbox.Open(nil, data[nonceSize:], (*[nonceSize]byte)(data), (*[keySize]byte)(key))
		return ok
	case "aescbc":
		key, _ := base64.StdEncoding.DecodeString(b.secrets.Secrets.AESCBCEncryptionSecret)
		block, err := aes.NewCipher(key)
		if err != nil || len(data) < 2*aes.BlockSize {
			return false
		}
		// CBC is not authenticated, so look for the start of a protobuf or JSON object.
		plain := make([]byte, aes.BlockSize)
		cipher.NewCBCDecrypter(block, data[:aes.BlockSize]).CryptBlocks(plain, data[aes.BlockSize:2*aes.BlockSize])
		return bytes.HasPrefix(plain, []byte("k8s\x00")) || bytes.HasPrefix(plain, []byte(`{"kind"`))
	}
	return false
}
