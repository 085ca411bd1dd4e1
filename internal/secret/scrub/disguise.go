package scrub

import (
	"strings"
	"unicode"
)

// DisguiseWords alters some lower-case words wherever a value has them. It keeps the length and the kind
// of each character, so that the value stays as valid or invalid as it was. It changes only ASCII.
func DisguiseWords(value string, words []string) string {
	lower := []byte(value)
	for n, c := range lower {
		if c <= unicode.MaxASCII {
			lower[n] = byte(unicode.ToLower(rune(c)))
		}
	}
	out := []byte(value)
	for _, w := range words {
		parts := strings.Split(string(lower), w)
		at := 0
		for _, before := range parts[:len(parts)-1] {
			at += len(before)
			for range len(w) {
				out[at] = nextOfKind(value[at])
				at++
			}
		}
	}
	return string(out)
}

// nextOfKind returns another digit for a digit, another hexadecimal letter for such a letter, and so on.
func nextOfKind(c byte) byte {
	for _, kind := range []string{"0123456789", "abcdef", "ABCDEF", "ghijklmnopqrstuvwxyz", "GHIJKLMNOPQRSTUVWXYZ"} {
		if n := strings.IndexByte(kind, c); n >= 0 {
			return kind[(n+1)%len(kind)]
		}
	}
	return c
}
