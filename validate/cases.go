package validate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
)

// CaseResult is the result of one PolicyTest case.
type CaseResult struct {
	schema.Position
	Name string `json:"name"`
	OK   bool   `json:"ok"`
	// Missing are expected findings that did not occur. Unexpected are the reverse.
	Missing    []schema.ExpectedFinding `json:"missing"`
	Unexpected []Finding                `json:"unexpected"`
	// NotAsked lists the rules that were skipped because they need a base and the case has none.
	NotAsked []string `json:"notAsked"`
}

// TestResult is the result of a PolicyTest.
type TestResult struct {
	Cases []CaseResult
	// Findings holds errors for cases that cannot run and warnings for gaps in coverage.
	Findings []Finding
}

// RunTest runs a test's cases against the policy in f that the test references.
func (e *Engine) RunTest(f *schema.Fleet, test *schema.PolicyTest) TestResult {
	run := &testRun{engine: e, test: test, outcomes: map[*rule]*outcome{}}
	policies := xslices.Filter(f.Policies, func(p *schema.Policy) bool {
		return p.Metadata.Name == test.Spec.PolicyRef.Name
	})
	if len(policies) == 0 {
		run.problem("spec.policyRef.name", "there is no Policy %s in or below the directory of this test; fix the "+
			"name, or move the test next to the policy",
			test.Spec.PolicyRef.Name)
		return run.result
	}
	rules, findings := e.policyRules(&schema.Fleet{Policies: policies})
	run.rules = rules
	run.result.Findings = append(run.result.Findings, findings...)
	for i := range test.Spec.Cases {
		run.runCase(i)
	}
	if len(findings) == 0 {
		run.judgeCoverage()
	}
	return run.result
}

// testRun is the run of one test.
type testRun struct {
	engine   *Engine
	test     *schema.PolicyTest
	rules    []*rule
	result   TestResult
	outcomes map[*rule]*outcome
	unread   bool
}

func (t *testRun) problem(field, format string, args ...any) {
	t.unread = true
	t.result.Findings = append(t.result.Findings, Finding{
		Rule: RulePolicy, Severity: Error, Position: place(&t.test.Source, field), Kind: schema.KindPolicyTest, Name: t.test.Metadata.Name,
		Message: fmt.Sprintf(format, args...),
	})
}

func (t *testRun) runCase(index int) {
	c := t.test.Spec.Cases[index]
	path := fmt.Sprintf("spec.cases[%d]", index)
	proposed, ok := t.fleet(path+".new", c.New)
	if !ok {
		return
	}
	var old *schema.Fleet
	if _, given := t.test.Source.Fields[path+".old"]; given {
		if old, ok = t.fleet(path+".old", c.Old); !ok {
			return
		}
	}
	result := CaseResult{Position: place(&t.test.Source, path+".name"), Name: c.Name, Missing: []schema.ExpectedFinding{}, Unexpected: []Finding{}, NotAsked: []string{}}
	w := newWorld(t.engine.compiler.set, old, proposed, nil)
	var got []Finding
	for _, r := range t.rules {
		if old == nil && r.needsBase {
			result.NotAsked = append(result.NotAsked, r.Name)
			continue
		}
		got = append(got, r.check(w)...)
		t.count(r, w.outcome(r))
	}
	Sort(got)
	result.Missing, result.Unexpected = match(c.Expect, got)
	result.OK = len(result.Missing) == 0 && len(result.Unexpected) == 0
	t.result.Cases = append(t.result.Cases, result)
}

func (t *testRun) count(r *rule, o *outcome) {
	if t.outcomes[r] == nil {
		t.outcomes[r] = &outcome{}
	}
	t.outcomes[r].spared += o.spared
	t.outcomes[r].kept += o.kept
	t.outcomes[r].broken += o.broken
}

// fleet makes a fleet of the objects of a case. A cluster that is named and not given is made up.
func (t *testRun) fleet(path string, objects []map[string]any) (*schema.Fleet, bool) {
	made := &schema.Fleet{}
	cluster := exampleName
	for _, given := range objects {
		if given["kind"] == schema.KindCluster {
			if name := textIn(given, "metadata", "name"); name != "" {
				cluster = name
				break
			}
		}
	}
	good := true
	for i, given := range objects {
		at := fmt.Sprintf("%s[%d]", path, i)
		kind, _ := given["kind"].(string)
		if !slices.Contains([]string{schema.KindCluster, schema.KindMachine, schema.KindBackup, schema.KindOperation}, kind) {
			t.problem(at, "object %d of %s needs a kind: %s, %s, %s or %s", i+1, path,
				schema.KindCluster, schema.KindMachine, schema.KindBackup, schema.KindOperation)
			good = false
			continue
		}
		one, problems, err := decodeFilled(t.test.Source.File, filled(given, cluster))
		if err != nil {
			t.problem(at, "cannot read the %s: %s", kind, err)
			good = false
			continue
		}
		for _, p := range problems {
			t.problem(at, "invalid %s: %s", kind, p.Message)
			good = false
		}
		add(made, one)
	}
	t.engine.addClusters(made, t.test.Source.File)
	return made, good
}

// addClusters makes up the clusters that are named and aren't there.
func (e *Engine) addClusters(f *schema.Fleet, file string) {
	w := newSide(e.compiler.set, f)
	for _, name := range slices.Sorted(maps.Keys(w.scopes)) {
		if w.scopes[name].cluster == nil && name != "" {
			if one, problems, err := decodeFilled(file, bareFields(schema.KindCluster, name, "")); err == nil && len(problems) == 0 {
				add(f, one)
			}
		}
	}
}

// match pairs what was expected with what came. A rule that could not be judged is never what was expected.
func match(expected []schema.ExpectedFinding, got []Finding) ([]schema.ExpectedFinding, []Finding) {
	missing, unexpected := []schema.ExpectedFinding{}, []Finding{}
	left := slices.Clone(got)
	// What is said most narrowly is paired first, so that a wide expectation doesn't take its finding away.
	narrow := slices.Clone(expected)
	slices.SortStableFunc(narrow, func(a, b schema.ExpectedFinding) int { return breadth(a) - breadth(b) })
	for _, want := range narrow {
		at := slices.IndexFunc(left, func(f Finding) bool {
			return !f.failed && f.Rule == want.Rule && (want.Name == "" || f.Name == want.Name) && strings.Contains(f.Message, want.Message)
		})
		if at < 0 {
			missing = append(missing, want)
			continue
		}
		left = slices.Delete(left, at, at+1)
	}
	return missing, append(unexpected, left...)
}

func breadth(e schema.ExpectedFinding) int {
	wide := 0
	if e.Name == "" {
		wide++
	}
	if e.Message == "" {
		wide++
	}
	return wide
}

// judgeCoverage warns of rules that the cases show from one side only.
func (t *testRun) judgeCoverage() {
	if t.unread {
		return
	}
	for _, r := range t.rules {
		o := t.outcomes[r]
		warn := func(format string, args ...any) {
			f := r.origin.finding("name", 0, format, args...)
			f.Severity = Warning
			t.result.Findings = append(t.result.Findings, f)
		}
		switch {
		case o == nil || o.broken == 0:
			warn("no case violates the rule %s; add one that does", r.Name)
		case o.kept+o.spared == 0:
			warn("every case violates the rule %s; add one that passes", r.Name)
		}
	}
}
