package scrub

import (
	"strings"
	"sync"

	"ichor.maesh.dev/internal/text/printable"
)

// MinLength is the length in bytes of the shortest secret that is looked for.
const MinLength = 6

// Hidden stands in the place of a secret.
const Hidden = "(hidden)"

// Scrubber replaces secrets in texts. The zero value knows none and is ready to use; a nil *Scrubber only strips control
// characters. Safe for use by many goroutines; secrets may be added at any time. An agent of a thousand clusters knows their bundles one
// after the other, so what adding a secret costs doesn't grow with those that are known.
type Scrubber struct {
	mu sync.RWMutex
	// keys are hidden everywhere, and private values unless they are public.
	keys, private secrets
	public        publicValues
	// parent, if set, has the public values instead.
	parent *Scrubber
}

// secrets has each form of some secrets.
type secrets struct {
	known map[string]bool
	index
}

func (s *secrets) learn(secret string) {
	if s.known[secret] || len(secret) < MinLength {
		return
	}
	if strings.Contains(Hidden, secret) {
		return // Stored messages are redacted on every write, and must not grow each time.
	}
	if s.known == nil {
		s.known = map[string]bool{}
	}
	s.known[secret] = true
	for _, form := range forms(secret) {
		s.add(form)
	}
}

// New makes a Scrubber that knows secrets.
func New(secrets ...string) *Scrubber {
	s := &Scrubber{}
	s.Add(secrets...)
	return s
}

// minKey is the length of the shortest secret that Talos generates: the secret half of a token.
const minKey = 16

// Add hides keys, tokens and passwords, even if a plain file has them too. A short one counts as a
// private value, because it can equal a name by chance, and the gaps would then reveal it.
// Adding a known secret costs a map lookup, so callers may add on every pass.
func (s *Scrubber) Add(secrets ...string) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, secret := range secrets {
		if len(secret) < minKey {
			s.private.learn(secret)
		} else {
			s.keys.learn(secret)
		}
	}
}

// AddPrivate hides the values of encrypted files and running configs, except where they are public
// (see [Scrubber.SetPublic]) or part of a longer address.
func (s *Scrubber) AddPrivate(values ...string) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, value := range values {
		if !s.keys.known[value] {
			s.private.learn(value)
		}
	}
}

// String replaces every known secret in text.
func (s *Scrubber) String(text string) string {
	if s == nil || len(text) < MinLength {
		return text
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	public := s.publicValues()
	public.mu.RLock()
	defer public.mu.RUnlock()
	found := search{text: text, keys: &s.keys.index, private: &s.private.index, public: public}
	return found.replace()
}

// Text replaces every known secret and takes out control characters: what may go to a terminal, a log or a status.
func (s *Scrubber) Text(text string) string {
	// Control characters go first as well, or one in the middle of a secret would hide it from the search.
	return s.String(printable.Text(s.String(text)))
}

// Error gives an error whose text is scrubbed. errors.Is and errors.As still see err. Nil gives nil.
func (s *Scrubber) Error(err error) error {
	if err == nil {
		return nil
	}
	return &scrubbed{text: s.Text(err.Error()), err: err}
}

type scrubbed struct {
	text string
	err  error
}

func (e *scrubbed) Error() string { return e.text }
func (e *scrubbed) Unwrap() error { return e.err }
