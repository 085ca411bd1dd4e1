package soak

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/markers"
	"ichor.maesh.dev/validate"
)

var markedFields = flag.Int("soak.fields", 12, "how many fields of Talos's documents get a marker; 0 means all")

// marker starts each marked value. Talos accepts it in names, hostnames and flags.
const marker = "m4rk3r7f3a9c1e5"

// TestLong_EncryptedValuesAreNeverShown adds, changes, fails and removes an encrypted patch for one
// field after the other. Each step has a new agent and a new plan, which know only that commit.
func TestLong_EncryptedValuesAreNeverShown(t *testing.T) {
	t.Parallel()
	tried, reached := 0, 0
	for _, field := range shuffledFields() {
		// docs/security.md#secrets states that the status has the names of volumes.
		namesVolume := strings.HasSuffix(field.String(), "VolumeConfig.name")
		if namesVolume || len(field.Patches(marker+"a")) == 0 {
			continue
		}
		t.Run(field.String(), func(t *testing.T) {
			tried++
			play(t, 1, 0, func(s *scenario) {
				if s.markField(field) {
					reached++
				}
			}, withoutMonitor, contractFor(field))
		})
		if tried > 0 && tried == *markedFields {
			break
		}
	}
	t.Logf("the marker reached the machine in %d of %d fields", reached, tried)
	require.Greater(t, reached, tried/4)
}

func shuffledFields() []markers.Field {
	fields := markers.Fields()
	rand.New(rand.NewPCG(*first, 0)).Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
	return fields
}

// contractFor chooses the contract whose generated config does not conflict with the field.
func contractFor(field markers.Field) func(*scenario) {
	return func(s *scenario) {
		if field.Kind != "" {
			startingAt("v1.14.1", "v1.36.2")(s)
			s.machine("cp-1").Version = "v1.14.1"
			s.cluster.contract = "v1.14"
			s.fleet.bad["clusters/prod/controlplane.yaml"] = sysctl("kernel.panic") // The usual patch has the old form.
		}
	}
}

// markField reports whether the marker reached the machine.
func (s *scenario) markField(field markers.Field) (reached bool) {
	form := s.acceptedForm(field)
	patch := func(suffix string) string { return field.Patches(marker + suffix)[form] }

	s.encryptPatches(patch("a"))
	s.pushAndSearch("add")
	s.locked(func() {
		m := s.machine("cp-1")
		reached = markers.In(string(m.Active.Bytes), marker) || markers.In(string(m.Persistent.Bytes), marker)
	})
	s.encryptPatches(patch("b"))
	s.pushAndSearch("change")
	s.encryptPatches(patch("c"), sysctl(model.SettingLocksOut))
	s.pushAndSearch("fail")

	// The machine keeps the value while no commit that Ichor compares has it.
	s.encryptPatches()
	s.cluster.paused = "prod"
	s.pushAndSearch("remove while paused")
	s.cluster.paused = ""
	s.pushAndSearch("resume")
	return reached
}

// acceptedForm returns the first of a field's patches that validation accepts, or else the first.
func (s *scenario) acceptedForm(field markers.Field) int {
	for form, patch := range field.Patches(marker + "a") {
		s.encryptPatches(patch)
		fleet, _ := schema.Load(s.fleet.tree(), []string{"."})
		rendering, err := validate.RenderConfigs(fleet, s.newIdentities())
		require.NoError(s.t, err)
		s.requireUnmarked("validation", fmt.Sprint(rendering.Findings))
		if !slices.ContainsFunc(rendering.Findings, func(f validate.Finding) bool { return f.Severity == validate.Error }) {
			return form
		}
	}
	return 0
}

// encryptPatches replaces the encrypted patches of cp-1.
func (s *scenario) encryptPatches(patches ...string) {
	const machine = "clusters/prod/machines/cp-1.yaml"
	delete(s.fleet.bad, machine)
	var refs []string
	for n, patch := range patches {
		s.fleet.bad[fmt.Sprintf("clusters/prod/%d.age", n)] = s.keys.key.Encrypt(patch)
		refs = append(refs, fmt.Sprintf("{file: ../%d.age}", n))
	}
	if len(refs) > 0 {
		s.fleet.bad[machine] = s.fleet.files()[machine] + "  patches: [" + strings.Join(refs, ", ") + "]\n"
	}
}

// newIdentities remembers no value of an earlier patch.
func (s *scenario) newIdentities() *sealed.Identities {
	identities, err := sealed.ParseIdentities("identity", []byte(s.keys.key.String()))
	require.NoError(s.t, err)
	return identities
}

func (s *scenario) forgetValues() {
	keys := *s.keys
	keys.Identities = s.newIdentities()
	s.locked(func() {
		s.keys = &keys
		s.w.keys = &keys
	})
}

// planInEachFormat makes a live plan that knows only the fleet's present files.
func (s *scenario) planInEachFormat() string {
	s.forgetValues()
	var text strings.Builder
	report := s.livePlan(nil)
	require.NoError(s.t, report.WriteText(&text))
	require.NoError(s.t, report.WriteMarkdown(&text))
	require.NoError(s.t, report.WriteJSON(&text))
	return text.String()
}

// pushAndSearch plans the fleet's files, lets a new agent apply them, and searches every output.
func (s *scenario) pushAndSearch(step string) {
	s.requireUnmarked(step+": the plan", s.planInEachFormat())

	s.push(step)
	s.restartAgent()
	for range 4 {
		s.sleep(2 * time.Minute)

		for where, text := range s.outputs() {
			s.requireUnmarked(step+": "+where, text)
		}
	}
}

func (s *scenario) requireUnmarked(where, text string) {
	s.t.Helper()
	if !markers.In(text, marker) {
		return
	}
	for line := range strings.Lines(text) {
		require.False(s.t, markers.In(line, marker), "%s has the marker: %s", where, line)
	}
}
