package scrub

import (
	"encoding/binary"
	"slices"
	"strings"
)

// index finds many strings in one pass: a position is examined only if the four bytes there start
// one of them. Its zero value finds nothing. Each string must have at least MinLength bytes.
type index struct {
	// first has a bit for each two bytes that start a string, which rules out most positions.
	first [1 << 16 / 64]uint64
	// byPrefix lists the strings by their first four bytes.
	byPrefix map[uint32][]string
}

func prefixOf(text string) uint32 { return binary.LittleEndian.Uint32([]byte(text[:4])) }

// add takes a time that does not grow with the index.
func (x *index) add(text string) {
	if x.byPrefix == nil {
		x.byPrefix = map[uint32][]string{}
	}
	key := prefixOf(text)
	x.byPrefix[key] = append(x.byPrefix[key], text)
	x.first[uint16(key)/64] |= 1 << (uint16(key) % 64)
}

func (x *index) remove(text string) {
	key := prefixOf(text)
	x.byPrefix[key] = slices.DeleteFunc(x.byPrefix[key], func(other string) bool { return other == text })
}

// candidates returns the strings that a text may start with.
func (x *index) candidates(text string) []string {
	two := uint16(text[0]) | uint16(text[1])<<8
	if x.first[two/64]&(1<<(two%64)) == 0 {
		return nil
	}
	return x.byPrefix[prefixOf(text)]
}

// longest returns the length of the longest string that a text starts with, or 0.
func (x *index) longest(text string) int {
	longest := 0
	for _, candidate := range x.candidates(text) {
		if len(candidate) > longest && strings.HasPrefix(text, candidate) {
			longest = len(candidate)
		}
	}
	return longest
}

// search finds the secrets in one text, from left to right.
type search struct {
	text          string
	keys, private *index
	public        *publicValues
	// publicUntil is the furthest end of the public values that start before publicRead.
	publicRead, publicUntil int
}

// secretAt returns the length of the longest secret that starts at a position, or 0.
func (s *search) secretAt(from int) int {
	rest := s.text[from:]
	longest := s.keys.longest(rest)
	for _, form := range s.private.candidates(rest) {
		if len(form) <= longest || !strings.HasPrefix(rest, form) {
			continue
		}
		until := from + len(form)
		if s.isPublic(from, until) || cutsAddress(s.text[:from], form, s.text[until:]) {
			continue
		}
		longest = len(form)
	}
	return longest
}

// isPublic reports whether a range of the text lies within a public value.
func (s *search) isPublic(from, until int) bool {
	for ; s.publicRead <= from; s.publicRead++ {
		s.publicUntil = max(s.publicUntil, s.publicRead+s.public.longest(s.text[s.publicRead:]))
	}
	return until <= s.publicUntil
}

// replace puts Hidden in the place of every secret. Secrets that overlap or touch give one Hidden.
func (s *search) replace() string {
	var out strings.Builder
	done := 0 // The text before it is written or hidden.
	for n := 0; n+MinLength <= len(s.text); n++ {
		length := s.secretAt(n)
		if length == 0 {
			continue
		}
		if done == 0 || n > done {
			out.WriteString(s.text[done:n])
			out.WriteString(Hidden)
		}
		done = max(done, n+length)
	}
	if done == 0 {
		return s.text
	}
	out.WriteString(s.text[done:])
	return out.String()
}
