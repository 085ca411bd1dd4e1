package model

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"
)

// Draw returns a number that depends only on its arguments, and not on earlier draws.
//
// It hashes the text of fmt's "%d %v", on which the history of every seed depends. Each modelled
// call draws a latency, so the common types are formatted without fmt.
func Draw(seed uint64, parts ...any) uint64 {
	text := strconv.AppendUint(make([]byte, 0, 128), seed, 10)
	text = append(text, " ["...)
	for n, part := range parts {
		if n > 0 {
			text = append(text, ' ')
		}
		switch part := part.(type) {
		case string:
			text = append(text, part...)
		case int:
			text = strconv.AppendInt(text, int64(part), 10)
		case int64:
			text = strconv.AppendInt(text, part, 10)
		case uint64:
			text = strconv.AppendUint(text, part, 10)
		default:
			text = append(text, fmt.Sprint(part)...)
		}
	}
	sum := sha256.Sum256(append(text, ']'))
	return binary.BigEndian.Uint64(sum[:8])
}
