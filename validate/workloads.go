package validate

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
)

const ruleWorkloadIgnore = "workload-ignore"

// RuleWorkloadAccept warns of a hash that names no commit. It needs a checkout, so the engine does not check it.
const RuleWorkloadAccept = "workload-accept"

// ignoreSlips rewrite the forms that no checked name has. Other entries with several slashes can be sysctls.
var ignoreSlips = []struct {
	form       *regexp.Regexp
	correction string
}{
	{regexp.MustCompile(`^\w+://([^/]+).*`), "$1"},
	{regexp.MustCompile(`^(?i:(?:daemonset|deployment|statefulset|replicaset|pod)s?|ds|deploy|sts)(?:\.apps)?/([^/]+/[^/]*)$`), "$1"},
	{regexp.MustCompile(`^(?:DaemonSet|Deployment|StatefulSet)/([^/]+)$`), "*/$1"},
	{regexp.MustCompile(`^/([^/]+)$`), "*/$1"},
	{regexp.MustCompile(`/+$`), "/*"},
}

var (
	// kindBeforeName matches the kind in a name that was copied from a message.
	kindBeforeName = regexp.MustCompile(`(^|[\s,])([A-Z][\w.]*|daemonset|deployment|statefulset) +`)
	// ignoreName matches one name in a list. A character class may contain a comma.
	ignoreName = regexp.MustCompile(`(\[[^\]]*\]|[^\s,])+`)
)

// correctIgnore returns the entries that an entry of workloads.ignore was meant to be.
func correctIgnore(entry string) []string {
	names := ignoreName.FindAllString(kindBeforeName.ReplaceAllString(entry, "$1"), -1)
	for n := range names {
		for _, slip := range ignoreSlips {
			names[n] = slip.form.ReplaceAllString(names[n], slip.correction)
		}
	}
	return names
}

// checkIgnoredWorkloads reports the entries of workloads.ignore that cannot match anything.
func checkIgnoredWorkloads(fleet *schema.Fleet) (findings []Finding) {
	for _, cluster := range fleet.Clusters {
		if cluster.Spec.Rollout.Workloads == nil {
			continue
		}
		for n, entry := range cluster.Spec.Rollout.Workloads.Ignore {
			meant := correctIgnore(entry)
			if slices.Equal(meant, []string{entry}) {
				continue
			}
			edit := "remove it"
			if len(meant) > 0 {
				edit = fmt.Sprintf("replace it with %.500s", strings.Join(xslices.Map(meant, strconv.Quote), ", "))
			}
			findings = append(findings, Finding{
				Rule: ruleWorkloadIgnore, Severity: Error, tolerated: true, Kind: schema.KindCluster, Name: cluster.Metadata.Name, Cluster: cluster.Metadata.Name,
				Position: cluster.Source.At(fmt.Sprintf("spec.rollout.workloads.ignore[%d]", n)),
				Message:  fmt.Sprintf("the entry %.100q of workloads.ignore matches nothing; %s", entry, edit),
			})
		}
	}
	return findings
}
