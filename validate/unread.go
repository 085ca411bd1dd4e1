package validate

import "ichor.maesh.dev/schema"

const ruleUnreadFile = "unread-file"

// checkUnread reports the files that look like part of the fleet, but that nothing reads.
func checkUnread(f *schema.Fleet) (findings []Finding) {
	for _, file := range f.Unread {
		findings = append(findings, Finding{Rule: ruleUnreadFile, Severity: Error, Position: file.Position,
			Cluster: file.Cluster, Message: file.Message, tolerated: true})
	}
	return findings
}
