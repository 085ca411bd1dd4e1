package soak

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/markers"
)

// commonWords occur in the keys, messages and remedies of most outputs.
var commonWords = []string{"kubernetes", "machine", "cluster", "config", "commit", "sysctls"}

// secretField matches the fields under whose names even a word is a secret.
var secretField = regexp.MustCompile(`(?i)(key|secret|token|pass(word|phrase)|auth|content)(\[\])?$`)

// TestLong_EncryptedValuesOfOrdinaryWordsHideNothingElse is the opposite of
// TestLong_EncryptedValuesAreNeverShown. It encrypts a common word in one field after the other,
// beside a plain patch that has the word too, and that fails.
func TestLong_EncryptedValuesOfOrdinaryWordsHideNothingElse(t *testing.T) {
	t.Parallel()
	tried, accepted := 0, 0
	for n, field := range shuffledFields() {
		word := commonWords[n%len(commonWords)]
		patch := patchWithWord(field, word)
		if patch == "" {
			continue
		}
		t.Run(field.String(), func(t *testing.T) {
			tried++
			play(t, 1, 0, func(s *scenario) {
				if s.encryptWord(field.Kind, patch, word) {
					accepted++
				}
			}, withoutMonitor, contractFor(field))
		})
		if tried > 0 && tried == *markedFields {
			break
		}
	}
	t.Logf("validation accepted the word in %d of %d fields", accepted, tried)
	require.Positive(t, accepted)
}

// patchWithWord returns "" if a field takes no single word, or makes it a secret.
func patchWithWord(field markers.Field, word string) string {
	patches := field.Patches(word)
	if len(patches) == 0 || secretField.MatchString(strings.TrimSuffix(field.String(), ".key")) {
		return ""
	}
	if !strings.Contains(patches[0], " "+word+"\n") {
		return ""
	}
	// The name that markers gives to the entry of a map suggests a secret.
	return regexp.MustCompile(`\bkey:(\s+(?:- )?`+word+`\n)`).ReplaceAllString(patches[0], "entry:$1")
}

// encryptWord reports whether validation accepts the patch.
func (s *scenario) encryptWord(kind, patch, word string) bool {
	const plain = "clusters/prod/controlplane.yaml"
	key := "net." + word + ".mode"
	s.fleet.bad[plain] = fmt.Sprintf("machine: {sysctls: {%s: %s, %s: '1'}}\n", key, word, model.SettingLocksOut)
	line := regexp.MustCompile(`(machine\.sysctls\.)?` + regexp.QuoteMeta(key+": "+word))
	before := line.FindAllString(s.planInEachFormat(), -1)
	require.NotEmpty(s.t, before)

	s.encryptPatches(patch)
	if s.livePlan(nil).Refused {
		return false
	}
	require.Equal(s.t, before, line.FindAllString(s.planInEachFormat(), -1))

	s.push("encrypt a word")
	s.restartAgent()
	s.sleep(8 * time.Minute)
	for where, text := range s.outputs() {
		if kind != "" { // The name of the patch's own document is encrypted too.
			text = strings.ReplaceAll(text, kind+"/(hidden).", kind+".")
		}
		for line := range strings.Lines(text) {
			require.NotContains(s.t, line, "(hidden)", where)
		}
	}
	return true
}
