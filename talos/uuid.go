package talos

import (
	"encoding/hex"
	"slices"
	"strings"
)

// SameUUID reports whether two UUIDs identify the same machine. It accepts either byte order in the
// first three fields, because firmware differs and the kernel and Talos do not always agree. An
// empty UUID matches nothing.
func SameUUID(a, b string) bool {
	if a == "" || b == "" {
		return false
	}
	return strings.EqualFold(a, b) || strings.EqualFold(a, swapped(b))
}

func swapped(uuid string) string {
	parts := strings.Split(uuid, "-")
	if len(parts) != 5 {
		return uuid
	}
	for n := range 3 {
		raw, err := hex.DecodeString(parts[n])
		if err != nil {
			return uuid
		}
		slices.Reverse(raw)
		parts[n] = hex.EncodeToString(raw)
	}
	return strings.Join(parts, "-")
}
