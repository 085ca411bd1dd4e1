package sealed

import (
	"crypto/sha256"
	"regexp"
	"slices"

	"ichor.maesh.dev/internal/secret/scrub"
)

// openedValue is a value of an encrypted file.
type openedValue struct {
	text string
	// inBundle is set for a value of a secrets bundle, which no plain file can make public.
	inBundle bool
}

// bundleField matches a top-level field that only a secrets bundle has, in YAML or JSON.
var bundleField = regexp.MustCompile(`(?im)^trustdinfo:|"trustdinfo"\s*:`)

// Remember adds the values of a YAML or JSON text to Values.
func (i *Identities) Remember(plain []byte) {
	// A patch is opened again for each machine.
	digest := sha256.Sum256(plain)
	if _, isKnown := i.searched.Load(digest); isKnown {
		return
	}
	found := Scalars(plain)
	isBundle := bundleField.Match(plain)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.searched.Store(digest, true)
	if i.known == nil {
		i.known = map[openedValue]bool{}
	}
	for _, text := range found {
		value := openedValue{text, isBundle}
		if !i.known[value] {
			i.known[value] = true
			i.values = append(i.values, value)
		}
	}
}

// HideIn makes a scrubber hide the values of every encrypted file that was opened so far.
func (i *Identities) HideIn(scrubber *scrub.Scrubber) { i.HideNewIn(scrubber, 0) }

// HideNewIn is like HideIn for repeated calls. It skips the values that an earlier call has
// counted, and returns the new count.
func (i *Identities) HideNewIn(scrubber *scrub.Scrubber, counted int) int {
	values := i.valuesAfter(counted)
	for _, value := range values {
		if value.inBundle {
			scrubber.Add(value.text)
		} else {
			scrubber.AddPrivate(value.text)
		}
	}
	return counted + len(values)
}

func (i *Identities) valuesAfter(n int) []openedValue {
	if i == nil {
		return nil
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Clip(i.values[min(n, len(i.values)):])
}
