package reason

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite docs/reasons.md")

var titles = [...]string{Status: "Clusters and machines", Condition: "Machine conditions", Backup: "Backups", Refusal: "Refused operations"}

const preface = `# Status reasons

<!-- Generated from problem/reason by: go test ./problem/reason -run TestReference -update -->

A status has a reason and a message. The message has the details of the case.
Without an agent, [apply](changes.md#apply-it-without-an-agent) each commit that a remedy asks for, and [follow](machines.md#operations) each operation.

| Severity | Meaning | Log level of a cluster, machine or backup |
|---|---|---|
| none | Healthy or inactive | info |
| progress | Work that ends by itself | info |
| notice | Expected or deliberate | info |
| warning | Something is held up, but nothing is broken | warn |
| fault | Something is broken | warn |
| critical | Data is at risk, or changes have stopped | error |

A reason that needs a person normally lasts until someone acts. The metric
[~ichor_needs_operator~](monitoring.md#prometheus) reports it, and the alert ~IchorNeedsOperator~ fires after 10
minutes unless it is a notice. Run the commands in a checkout of the fleet, with the state and your
identity [saved](join.md#saved-settings) or given as flags. Replace the words in capitals.
`

// literal matches a quoted command or a flag.
var literal = regexp.MustCompile(`(^|[ (])(?:'([^']+)'|(--[a-z-]+))`)

func sentence(text string) string {
	if text == "" {
		return ""
	}
	if !strings.HasPrefix(text, "etcd") {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return literal.ReplaceAllString(text, "$1`$2$3`") + "."
}

func reference() string {
	var page strings.Builder
	page.WriteString(strings.ReplaceAll(preface, "~", "`"))
	for kind := Status; kind <= Refusal; kind++ {
		header := "| Reason | Severity | Needs a person | Meaning | What to do |\n|---|---|---|---|---|"
		if kind == Refusal {
			header = "| Reason | Meaning | What to do |\n|---|---|---|"
		}
		fmt.Fprintf(&page, "\n## %s\n\n%s\n", titles[kind], header)
		for _, row := range kind.All() {
			cells := []string{"`" + row.Name + "`"}
			if kind != Refusal {
				cells = append(cells, row.Severity.String(), map[bool]string{true: "yes"}[row.Is(NeedsOperator)])
			}
			remedy := sentence(row.RemedyFor("", ""))
			if row.Doc != "" {
				remedy = strings.TrimSpace(fmt.Sprintf("%s [Details](%s)", remedy, row.Doc))
			}
			meaning := sentence(row.Meaning)
			if row.Is(FailsCommit) {
				meaning += " Fails the commit."
			}
			fmt.Fprintf(&page, "| %s |\n", strings.Join(append(cells, meaning, remedy), " | "))
		}
	}
	return page.String() + waitsReference()
}

func TestReference(t *testing.T) {
	const page = "../../docs/reasons.md"
	if *update {
		require.NoError(t, os.WriteFile(page, []byte(reference()), 0o644))
	}
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Equal(t, reference(), string(text), "run: go test ./problem/reason -run TestReference -update")
}

func TestReference_LinksResolve(t *testing.T) {
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, link := range regexp.MustCompile(`\]\(([^)#]+)#?([^)]*)\)`).FindAllStringSubmatch(reference(), -1) {
		text, err := os.ReadFile("../../docs/" + link[1])
		require.NoError(t, err)
		anchors := []string{""}
		for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)`).FindAllStringSubmatch(string(text), -1) {
			anchors = append(anchors, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-"))
		}
		require.Contains(t, anchors, link[2], link[1])
	}
}
