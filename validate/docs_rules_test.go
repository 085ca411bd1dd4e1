package validate

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/test/support/rulefleet"
)

// examples are changes that each break one rule; docs/rules.md shows what is said about them.
func examples() map[string]struct{ old, proposed string } {
	const three = `cluster prod
		machine prod/cp-1 controlplane approved
		machine prod/cp-2 controlplane approved
		machine prod/cp-3 controlplane approved
		`
	return map[string]struct{ old, proposed string }{
		"approval-cap": {three + `machine prod/cp-4 controlplane approved`,
			three + `machine prod/cp-4 controlplane approved
			machine prod/cp-5 controlplane approved`},
		"approval-is-later":        {three + `remove prod/cp-4`, three + "machine prod/cp-4 controlplane approved\nremove prod/cp-4"},
		"removal-is-later":         {three, strings.Replace(three, "cp-3 controlplane approved", "cp-3 controlplane approved decided=1h\nremove prod/cp-3", 1)},
		"networks":                 {"-", `cluster prod pods=10.100.0.0/16`},
		"address-in-network":       {"-", "cluster prod\nmachine prod/cp-1 endpoint=10.244.0.11"},
		"windows":                  {"-", `cluster prod reboots=window`},
		"rollout-after":            {"-", `cluster prod after=stagign`},
		"parallel-workers":         {"-", `cluster prod parallel=4`},
		"backup-inside-cluster":    {"-", "cluster prod\nmachine prod/cp-1 endpoint=10.0.0.11\nbackup prod/hourly endpoint=http://10.0.0.11:9000"},
		"allow-delete-of-another":  {"-", "cluster prod\nmachine prod/cp-2 allow-delete-of=cp-1"},
		"schedulable-needs-worker": {`cluster prod`, `cluster prod schedulable=false`},
		"last-worker": {`cluster prod schedulable=false
			machine prod/w-1 worker approved`, `cluster prod schedulable=false`},
		"control-plane-count": {three, strings.Replace(three, "machine prod/cp-3 controlplane approved", "", 1)},
		"role-immutable":      {"cluster prod\nmachine prod/w-1 worker", "cluster prod\nmachine prod/w-1 controlplane"},
		"uuid-immutable": {"cluster prod\nmachine prod/w-1 uuid=4c4c4544-0039-3510-8052-b4c04f4e3732",
			"cluster prod\nmachine prod/w-1 uuid=4c4c4544-0039-4210-8052-b4c04f4d3132"},
		"cluster-ref-immutable": {"cluster prod\ncluster test\nmachine prod/w-1",
			"cluster prod\ncluster test\nmachine test/w-1 uuid=" + rulefleet.UUIDOf("prod", "w-1")},
		"cluster-removal":    {`cluster prod`, ``},
		"talos-version":      {"-", "cluster prod talos=" + untested},
		"kubernetes-version": {"-", `cluster prod kubernetes=v1.37.1`},
		"contract-version":   {"-", `cluster prod talos=v1.12.4 kubernetes=v1.35.2`},
		"talos-upgrade": {`cluster prod talos=v1.11.5 kubernetes=v1.34.1 contract=v1.11`,
			`cluster prod talos=v1.13.6 kubernetes=v1.34.1 contract=v1.11`},
		"kubernetes-upgrade": {`cluster prod kubernetes=v1.36.2`, `cluster prod kubernetes=v1.36.1`},
		"talos-skew":         {"-", "cluster prod kubernetes=v1.34.1 contract=v1.11\nmachine prod/w-1 talos=v1.11.5"},
		"talos-untested":     {"-", "cluster prod talos=" + untested + " allow-untested=" + talosrelease.Untested},
		"talos-too-old":      {"-", "cluster prod talos=v1.10.5"},
		"installer-image":    {"-", "cluster prod talos=v1.14.1 image=ghcr.io/siderolabs/installer"},
		"upgrade-image":      {"cluster prod", "cluster prod\nmachine prod/w-1\nremove prod/w-1 name=upgrade-w-1 action=upgrade image=ghcr.io/siderolabs/installer:v1.13.7"},
		"unique-name":        {"-", "cluster prod\nmachine prod/w-1\nmachine prod/w-1 uuid=b endpoint=b file=clusters/prod/machines/copy.yaml"},
		"unique-endpoint":    {"-", "cluster prod\nmachine prod/w-1 endpoint=10.0.0.21\nmachine prod/w-2 endpoint=10.0.0.21:50000"},
		"unique-uuid":        {"-", "cluster prod\nmachine prod/w-1 uuid=4c4c4544-0039-3510-8052-b4c04f4e3732\nmachine prod/w-2 uuid=4C4C4544-0039-3510-8052-B4C04F4E3732"},
		"unique-hostname":    {"-", "cluster prod\nmachine prod/w-1 hostname=worker\nmachine prod/w-2 hostname=worker"},
		"unique-prefix":      {"-", "cluster prod\ncluster test\nbackup prod/hourly prefix=etcd\nbackup test/hourly prefix=/etcd/"},
		"unique-cluster-id":  {"-", "cluster prod id=1f3a9c0d2b4e6f78\ncluster test id=1f3a9c0d2b4e6f78"},
		"cluster-exists":     {"-", "cluster prod\nmachine production/w-1"},
		"file-exists":        {"-", "cluster prod\nmachine prod/w-1 patch=../patches/disk.yaml"},
	}
}

var updateRules = flag.Bool("update-rules", false, "rewrite docs/rules.md")

const rulesPreface = `# Rules

<!-- Generated from validate/rules.yaml and validate/builtin.go by: go test ./validate -run TestRulesPage -update-rules -->

[~ichor validate~](changes.md#preview-it) and the agent apply these rules, and you can add your own with a [Policy](fields.md#policy).
Each description states what must hold, and ~ichor validate --explain RULE~ prints its source.
A finding about a patch is usually only a warning if the base already has it.
`

// ruleSeverities returns the severities that each built-in rule can report.
func ruleSeverities(engine *Engine) map[string]map[Severity]bool {
	severities := map[string]map[Severity]bool{}
	add := func(severity Severity, names ...string) {
		for _, name := range names {
			if severities[name] == nil {
				severities[name] = map[Severity]bool{}
			}
			severities[name][severity] = true
		}
	}
	for _, r := range engine.rules {
		add(r.severity, r.Name)
	}
	both := []string{RulePolicy, RuleMachineFiles, RuleNodeRestriction, RuleVolumeEncryption, RuleInstallDisk, ruleUnquotedValue, ruleUnfilledVariable,
		ruleDocumentVersion, ruleComponentImage, ruleDangerousChange, ruleRemoval, ruleFileFormat, ruleInitialManifests,
		ruleReservedFlag, ruleComponentSettings, ruleExtensionConfig, ruleUpgradeOrder, ruleImpossible, RuleFirewall, ruleEtcdJoin, ruleIssuer,
		ruleIdleDeletion, ruleWorkloadIgnore, ruleDeadField, ruleUnmatchedDeletion, ruleMisplacedAnnotation, ruleUnreadFile}
	both = append(both, toleratedRules...)
	add(Error, both...)
	add(Warning, both...)
	add(Error, withoutCEL()...)
	add(Warning, ruleTalosWarning, ruleEndpointPort, rulePinnedImage, ruleContractChange, ruleInstaller)
	add(Warning, ruleSingleEndpoint, ruleAddressFamily, ruleNetworkSize, RuleRecipients, RuleWorkloadAccept)
	return severities
}

// withoutCEL are the rules that are not written in CEL and report only errors.
func withoutCEL() []string {
	return []string{RuleSchema, RuleBothSides, RuleConfig, RuleSecret, ruleCredentials, RuleOperationTimes, RuleSignature, RuleGate}
}

var (
	// aboutSource matches the parts of a comment that make sense only beside the rule's source.
	aboutSource = regexp.MustCompile(`This is not a CEL rule: | It also checks edits\.`)
	// markup matches the words that Markdown would change unless they are code.
	markup = regexp.MustCompile(`\$\{NAME\}|\{\{ \.Name \}\}|\$+\w+|'# ichor:literal'`)
)

// description returns the comments of a rule as one paragraph.
func description(source string) string {
	var lines []string
	for line := range strings.Lines(source) {
		if text, ok := strings.CutPrefix(strings.TrimRight(line, "\n"), "# "); ok {
			lines = append(lines, text)
		}
	}
	text := strings.NewReplacer("CEL rule: it ", "CEL rule: It ", "This entry checks", "It also checks").Replace(strings.Join(lines, " "))
	return markup.ReplaceAllStringFunc(aboutSource.ReplaceAllString(text, ""), func(word string) string {
		return "`" + strings.Trim(word, "'") + "`"
	})
}

// messageOf returns the first message of a rule that an example must break.
func messageOf(t *testing.T, rule string, findings []Finding) string {
	t.Helper()
	at := slices.IndexFunc(findings, func(f Finding) bool { return f.Rule == rule })
	require.NotEqual(t, -1, at, "the example of %s does not break it", rule)
	return findings[at].Message
}

// exampleMessages returns what each rule that has an example reports about it.
func exampleMessages(t *testing.T, engine *Engine) map[string]string {
	t.Helper()
	messages := operationMessages(t, engine)
	for rule, example := range examples() {
		var old *schema.Fleet
		if example.old != "-" {
			old = rulefleet.Parse(t, example.old)
		}
		messages[rule] = messageOf(t, rule, engine.Check(old, rulefleet.Parse(t, example.proposed)))
	}
	return messages
}

func TestRulesPage(t *testing.T) {
	engine, err := New()
	require.NoError(t, err)
	severities := ruleSeverities(engine)
	require.ElementsMatch(t, engine.Rules(), slices.Collect(maps.Keys(severities)), "add the rule to ruleSeverities")
	messages := exampleMessages(t, engine)

	var page strings.Builder
	page.WriteString(strings.ReplaceAll(rulesPreface, "~", "`"))
	for _, rule := range slices.Sorted(maps.Keys(severities)) {
		source, _ := engine.Explain(rule)
		require.NotEmpty(t, description(source), "%s has no comment", rule)
		severity := "error or warning"
		if !severities[rule][Warning] {
			severity = "error"
		} else if !severities[rule][Error] {
			severity = "warning"
		}
		fmt.Fprintf(&page, "\n## `%s`\n\nSeverity: %s.\n\n%s\n", rule, severity, description(source))
		if message := messages[rule]; message != "" {
			fmt.Fprintf(&page, "\n    %s\n", message)
		}
	}

	const file = "../docs/rules.md"
	if *updateRules {
		require.NoError(t, os.WriteFile(file, []byte(page.String()), 0o644))
	}
	current, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, page.String(), string(current), "run: go test ./validate -run TestRulesPage -update-rules")
}
