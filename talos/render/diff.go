package render

import (
	"errors"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/textdiff"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/printable"
)

// Diff returns a unified diff between the canonical forms of the active and desired configs, or ""
// if they are equal. In both, it redacts:
//   - everything that the Talos machinery redacts;
//   - every setting that the plain files alone do not produce, and so comes from an encrypted patch;
//   - the key of such a setting, if it may be part of a mistyped value;
//   - private keys, passwords in URLs, credentials in variables and headers, and what follows
//     token=, secret= or password=.
//
// A value of the active config is shown only if it is public: the desired config shows it, or it is
// a default of Talos. Any other may have come from an encrypted patch that Git no longer has.
// Redacted values are numbered so that changes remain visible.
func Diff(active config.Provider, wanted *Rendered) (string, error) {
	return DiffSince(active, wanted, nil)
}

// DiffSince is like [Diff] but also knows before, the machine's previously rendered config. The
// values of its encrypted patches are redacted, and its other values are public.
func DiffSince(active config.Provider, wanted, before *Rendered) (string, error) {
	return newMasker().diff(active, wanted, before)
}

// DiffShowingUnknown is like [DiffSince] but shows the values of the active config that are not
// known to be public. The result can contain secrets, so it must not be stored or sent.
func DiffShowingUnknown(active config.Provider, wanted, before *Rendered) (string, error) {
	secrets := scrub.New()
	for _, side := range []*Rendered{wanted, before} {
		if side != nil {
			secrets.Add(secretsIn(side.hidden.settings)...)
		}
	}
	mask := newMasker()
	mask.mayShow = func(value string) bool { return secrets.String(value) == value }
	return mask.diff(active, wanted, before)
}

// UnknownValues returns the values that [Diff] hides and that only the active config has, with those
// of their parts that may be secrets by themselves. They must not be shown.
func UnknownValues(active config.Provider, wanted *Rendered) ([]string, error) {
	mask := newMasker()
	_, err := mask.diff(active, wanted, nil)
	var values []string
	for _, s := range mask.unknown {
		values = append(values, s.value)
		values = append(values, slices.DeleteFunc(sealed.Secrets(s.name, s.value), func(part string) bool { return part == s.value })...)
	}
	return values, err
}

// UnknownSecrets is like [UnknownValues] but leaves out ordinary words, which logs must keep.
func UnknownSecrets(active config.Provider, wanted *Rendered) ([]string, error) {
	mask := newMasker()
	_, err := mask.diff(active, wanted, nil)
	return secretsIn(mask.unknown), err
}

func secretsIn(settings []setting) (secrets []string) {
	for _, s := range settings {
		secrets = append(secrets, sealed.Secrets(s.name, s.value)...)
	}
	return secrets
}

func (m *masker) diff(active config.Provider, wanted, before *Rendered) (string, error) {
	if wanted == nil || wanted.Config == nil {
		return "", errors.New("there is no desired config to compare with")
	}
	m.defaults = wanted.defaults
	if before != nil && before.Config != nil {
		if _, err := m.fromGit(before); err != nil {
			return "", err
		}
		clear(m.numbers)
	}
	// The desired config goes first, because it makes values public.
	after, err := maskedText(m.fromGit(wanted))
	if err != nil {
		return "", err
	}
	current := ""
	if active != nil {
		if current, err = maskedText(m.mask(active, runningMachine)); err != nil {
			return "", err
		}
	}
	text, err := textdiff.DiffWithCustomPaths(current, after, "active", "wanted")
	if err != nil {
		return "", errors.New("cannot compare the configs")
	}
	return printable.Lines(text), nil
}
