package cleartext

import (
	"encoding/base64"
	"strings"
)

// HoldsKey reports whether a value holds a private key or an age identity, as it is or in base64.
func HoldsKey(value string) bool {
	if isKey(value) {
		return true
	}
	if len(value) < 32 {
		return false
	}
	decoded, err := base64.StdEncoding.DecodeString(strings.TrimSpace(value))
	return err == nil && isKey(string(decoded))
}

func isKey(value string) bool {
	return strings.Contains(value, "PRIVATE KEY-----") || strings.Contains(strings.ToUpper(value), "AGE-SECRET-KEY-1")
}
