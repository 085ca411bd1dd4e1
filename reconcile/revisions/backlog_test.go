package revisions

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

// Patches that cannot be rendered, that have a mistake which a base can excuse, and that have a secret.
const (
	unrenderablePatch = "machine: {noSuchField: %d}\n"
	mistakenPatch     = "machine: {env: {A: ! b}}\n# %d\n"
	leakingPatch      = "machine: {registries: {config: {r.test: {auth: {username: a, password: made9up4value}}}}}\n# %d\n"
	validPatch        = "machine: {sysctls: {vm.swappiness: '%d'}}\n"
)

// recentChanges stands in for the length of a history, to keep the branches short.
const recentChanges = 20

// patchedFleet is a branch with one machine, whose commits edit a patch, the Kubernetes version or a README.
type patchedFleet struct {
	branch
	files   fstest.MapFS
	cluster string
	config  Config
}

func newPatchedFleet(engine Validator) *patchedFleet {
	key, bundle := fleettest.NewKey(), fleettest.Bundle()
	f := &patchedFleet{files: fstest.MapFS{}}
	f.cluster = fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1) + "  patches: {all: [{file: patch.yaml}]}\n"
	f.config = Config{Source: f, Validator: engine, Identities: func() (*sealed.Identities, error) { return key.Identities, nil }}
	f.write("secrets.age", key.EncryptBundle(bundle))
	f.write("cp-1.yaml", fleettest.Machine("prod", "cp-1", "10.0.0.11", "4c4c4544-0039-3510-8052-b4c04f4e3732", fleettest.Approved(0)))
	f.setKubernetes(33)
	return f
}

func (f *patchedFleet) write(name, text string) { f.files[name] = &fstest.MapFile{Data: []byte(text)} }

func (f *patchedFleet) setKubernetes(minor int) {
	before, rest, _ := strings.Cut(f.cluster, "kubernetesVersion: ")
	_, after, _ := strings.Cut(rest, "\n")
	f.write("cluster.yaml", fmt.Sprintf("%skubernetesVersion: v1.%d.0\n%s", before, minor, after))
}

func (f *patchedFleet) pushPatch(patch string, times int) {
	for range times {
		f.write("patch.yaml", fmt.Sprintf(patch, f.Len()))
		f.Push(f.files)
	}
}

// selectBoth returns the selection of a returning agent, and that of one which gets a commit at a time.
func (f *patchedFleet) selectBoth(t *testing.T) (late, stepwise Selection) {
	t.Helper()
	commits := f.revisions()
	at := Position{Applied: commits[0].Commit}
	shortened := New(f.config)
	shortened.recentChanges = recentChanges
	late, err := shortened.Select(t.Context(), "prod", at, commits[len(commits)-1], Selection{})
	require.NoError(t, err)

	h, good := New(f.config), commits[0]
	for n, revision := range commits[1:] {
		findings, _ := h.refusals("prod", good, revision, at)
		stepwise.Refused = describe(findings)
		stepwise.Steps = append(stepwise.Steps, Step{Revision: revision, Findings: stepwise.Refused,
			Touches: h.Load(revision).Declared("prod") != h.Load(commits[n]).Declared("prod")})
		if len(findings) == 0 {
			good = revision
		}
	}
	stepwise.Good = h.Load(good)
	return late, stepwise
}

// requireSameVerdicts returns how many commits the returning agent has passed over.
func (f *patchedFleet) requireSameVerdicts(t *testing.T) (skipped int) {
	t.Helper()
	late, stepwise := f.selectBoth(t)
	require.Equal(t, stepwise.Good.Revision.Commit, late.Good.Revision.Commit)
	require.Equal(t, stepwise.Refused, late.Refused)
	require.Equal(t, stepwise.Origins(), late.Origins())
	verdicts := func(steps []Step) []string {
		return xslices.Map(steps, func(s Step) string { return fmt.Sprint(s.Revision.Commit, s.Findings) })
	}
	// An unchecked step has no findings, so this also shows that none of them would have been refused.
	require.Subset(t, verdicts(stepwise.Steps), verdicts(late.Steps))
	changes := func(steps []Step) []string {
		all := verdicts(xslices.Filter(steps, func(s Step) bool { return s.Touches }))
		return all[max(0, len(all)-recentChanges):]
	}
	require.Equal(t, changes(stepwise.Steps), changes(late.Steps))
	for _, step := range late.Steps {
		refusedBase := func(s Step) bool { return s.Revision.Commit == step.Base.Commit && s.Refused() }
		require.False(t, slices.ContainsFunc(stepwise.Steps, refusedBase))
	}
	return len(stepwise.Steps) - len(xslices.Filter(late.Steps, func(s Step) bool { return !s.Unchecked }))
}

func TestSelect_BacklogHasTheVerdictsOfSingleSteps(t *testing.T) {
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	patches := []string{validPatch, validPatch, validPatch, validPatch, unrenderablePatch, mistakenPatch, leakingPatch}
	skipped := 0
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 9))
			f := newPatchedFleet(engine)
			f.pushPatch([]string{validPatch, mistakenPatch, leakingPatch}[seed%3], 1)
			for f.Len() < 60 {
				switch random.IntN(10) {
				case 0:
					f.setKubernetes(33 + random.IntN(3))
				case 1:
					f.write("README", fmt.Sprint(f.Len()))
					f.Push(f.files)
				}
				f.pushPatch(patches[random.IntN(len(patches))], 1+random.IntN(3))
			}
			skipped += f.requireSameVerdicts(t)
		})
	}
	require.Greater(t, skipped, 50)
}

// Two upgrades are valid one after the other, but not if the first is refused for its patch.
func TestSelect_BacklogDoesNotUpgradeThroughAnUnrenderableCommit(t *testing.T) {
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	f := newPatchedFleet(engine)
	f.pushPatch(validPatch, 10)
	lastGood := f.Tip()
	f.setKubernetes(34)
	f.pushPatch(unrenderablePatch, 5)
	f.setKubernetes(35)
	f.pushPatch(validPatch, 2*recentChanges)

	require.Positive(t, f.requireSameVerdicts(t))
	late, _ := f.selectBoth(t)
	require.Equal(t, lastGood, late.Good.Revision.Commit)
	require.Contains(t, strings.Join(late.Refused, "\n"), "kubernetes-upgrade")
}

// A mistake of the applied commit excuses no return of a secret after its correction.
func TestSelect_BacklogKeepsACorrection(t *testing.T) {
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	f := newPatchedFleet(engine)
	f.pushPatch(leakingPatch, 4)
	f.pushPatch(validPatch, 1)
	corrected := f.Tip()
	f.pushPatch(leakingPatch, 2*recentChanges)

	late, _ := f.selectBoth(t)
	require.Equal(t, corrected, late.Good.Revision.Commit)
}

// addWorkers adds machines that differ in a patch file of their own.
func (f *patchedFleet) addWorkers(count int) {
	for n := range count {
		name := fmt.Sprint("w-", n)
		f.write(name+"-patch.yaml", fmt.Sprintf("machine: {sysctls: {vm.max_map_count: '%d'}}\n", n))
		f.write(name+".yaml", fleettest.Machine("prod", name, fmt.Sprint("10.0.1.", n+1), fmt.Sprintf("4c4c4544-0039-3510-8052-%012d", n), fleettest.Approved(0))+
			fmt.Sprintf("  patches: [{file: %s-patch.yaml}]\n", name))
	}
}

func TestSelect_BacklogRefusesAMistakeInOneMachinesPatch(t *testing.T) {
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	f := newPatchedFleet(engine)
	f.addWorkers(3)
	f.pushPatch(validPatch, recentChanges)
	f.write("w-2-patch.yaml", fmt.Sprintf(unrenderablePatch, 0))
	f.pushPatch(validPatch, 1)
	broken := f.Tip()
	f.addWorkers(3)
	f.pushPatch(validPatch, 10)

	require.Greater(t, f.requireSameVerdicts(t), recentChanges)
	late, _ := f.selectBoth(t)
	refused := xslices.Filter(late.Steps, Step.Refused)
	require.Len(t, refused, 1)
	require.Equal(t, broken, refused[0].Revision.Commit)
}

func TestSelect_BacklogRefusesAMissingPatch(t *testing.T) {
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	f := newPatchedFleet(engine)
	f.pushPatch(validPatch, recentChanges)
	delete(f.files, "patch.yaml")
	f.Push(f.files)
	f.pushPatch(validPatch, 5)
	require.Positive(t, f.requireSameVerdicts(t))
}

func TestSampleOfChange(t *testing.T) {
	f := newPatchedFleet(nil)
	f.addWorkers(3)
	f.pushPatch(validPatch, 2)
	f.write("w-2-patch.yaml", "machine: {}\n")
	f.Push(f.files)
	h, commits := New(f.config), f.revisions()
	require.Equal(t, map[string]bool{"cp-1": true, "w-0": true}, h.Load(commits[1]).sampleOfChange(h.Load(commits[0]), "prod"))
	require.Equal(t, map[string]bool{"w-2": true}, h.Load(commits[2]).sampleOfChange(h.Load(commits[1]), "prod"))
}

func TestSelect_BacklogThatFitsTheHistoryIsValidated(t *testing.T) {
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	f := newPatchedFleet(engine)
	f.pushPatch(validPatch, 1+recentChanges)
	for n := range 5 {
		f.write("README", fmt.Sprint(n))
		f.Push(f.files)
	}
	require.Zero(t, f.requireSameVerdicts(t))
}

func TestSelect_LongBacklogHasAStepForEachRecentChange(t *testing.T) {
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	validator := &countingValidator{Validator: engine}
	f := newPatchedFleet(validator)
	f.pushPatch(validPatch, 300)
	for n := range 100 {
		f.write("README", fmt.Sprint(n))
		f.Push(f.files)
	}
	commits := f.revisions()
	got, err := New(f.config).Select(t.Context(), "prod", Position{Applied: commits[0].Commit}, commits[len(commits)-1], Selection{})
	require.NoError(t, err)
	require.Equal(t, f.Tip(), got.Good.Revision.Commit)
	require.Less(t, validator.steps, 10)

	changes := xslices.Filter(got.Steps, func(s Step) bool { return s.Touches })
	for n, step := range changes[len(changes)-clusterstate.MaxHistory:] {
		require.Equal(t, commits[200+n].Commit, step.Revision.Commit)
		require.Equal(t, n < clusterstate.MaxHistory-1, step.Unchecked)
	}
}
