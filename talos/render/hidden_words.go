package render

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// Talos can quote any fragment of a value, so a word of its messages that occurs in an encrypted
// value is suspect. To find a suspect's origin, the config is validated again with the suspects
// disguised in the encrypted patches. A word that the message keeps does not come from them.

// redact hides the values of encrypted patches in the validator's messages.
func (r *renderer) redact(messages []string, base config.Provider, mode validation.RuntimeMode) []string {
	redacted := xslices.Map(messages, r.hidden.words)
	if slices.Equal(redacted, messages) {
		return redacted
	}
	// A message that the plain patches cause on their own cannot contain an encrypted value.
	_, problems, warnings := r.review(base, slices.DeleteFunc(slices.Clone(r.applied), (*loadedPatch).isEncrypted), mode)
	var suspects []string
	for n, message := range messages {
		if slices.Contains(problems, message) || slices.Contains(warnings, message) {
			redacted[n] = message
		} else {
			suspects = append(suspects, r.hidden.suspectsIn(message)...)
		}
	}
	if len(suspects) == 0 {
		return redacted
	}
	slices.Sort(suspects)
	suspects = slices.Compact(suspects)
	disguised := xslices.Map(r.applied, func(p *loadedPatch) *loadedPatch { return p.disguise(suspects) })
	_, problems, warnings = r.review(base, disguised, mode)
	left := r.encryptedValuesOf(disguised)
	for n, message := range messages {
		if redacted[n] == message {
			continue
		}
		if kept, found := keepOwnWords(message, slices.Concat(problems, warnings), r.hidden, left); found {
			redacted[n] = kept
		}
	}
	return redacted
}

// keepOwnWords finds the probe that differs from a message only in suspects, and hides those that
// differ. left are the encrypted values behind the probes.
func keepOwnWords(message string, probes []string, hidden, left encryptedValues) (text string, found bool) {
	suspects := hidden.suspectsIn(message)
	undisguised := left.suspectsIn(message)
	for _, probe := range probes {
		if word.ReplaceAllString(probe, "a") != word.ReplaceAllString(message, "a") {
			continue
		}
		others := word.FindAllString(probe, -1)
		n, matches := -1, true
		text = word.ReplaceAllStringFunc(message, func(own string) string {
			n++
			lower := strings.ToLower(own)
			if others[n] == own && !slices.Contains(undisguised, lower) {
				return own
			}
			matches = matches && slices.Contains(suspects, lower)
			return scrub.Hidden
		})
		if matches {
			return text, true
		}
	}
	return "", false
}

// disguise returns an encrypted patch with other letters and digits wherever a value has one of
// some words, which are in lower case. It returns any other patch unchanged.
func (p *loadedPatch) disguise(words []string) *loadedPatch {
	if !p.sealed {
		return p
	}
	documents, err := yamllimit.Parse(p.text)
	if err != nil {
		return p
	}
	disguised := *p
	disguised.nodes, disguised.text = documents, nil
	for _, document := range documents {
		eachScalar(document, nil, func(keys []string, node *yaml.Node) {
			if !isHeader(keys) && lastKey(keys) != "$patch" {
				node.Value = scrub.DisguiseWords(node.Value, words)
			}
		})
		text, err := yaml.Marshal(document)
		if err != nil {
			return p
		}
		disguised.text = slices.Concat(disguised.text, []byte("---\n"), text)
	}
	return &disguised
}
