package format1

import (
	"regexp"
	"strings"
)

// diagnosisOf returns the cause and the remedies that are stored beside a text, or nil. They are outdated
// unless the text starts with that cause, because some code replaced only the text.
func diagnosisOf(record object, textKey, diagnosisKey string) object {
	diagnosis := record.child(diagnosisKey)
	if diagnosis == nil || !strings.HasPrefix(record.text(textKey), diagnosis.text("cause")+"; ") {
		return nil
	}
	return diagnosis
}

// mergeMessage replaces a text with its cause and remedies, if it has any. A plain text is a message of format 2 as it is.
func mergeMessage(record object, textKey, diagnosisKey string) {
	if diagnosis := diagnosisOf(record, textKey, diagnosisKey); diagnosis != nil {
		record.set(textKey, diagnosis)
	}
	record.drop(diagnosisKey)
}

// convertMessages stores each message once. It must follow the steps that read a text.
func convertMessages(state object) {
	mergeMessage(state.child("ready"), "message", "diagnosis")
	convertFindings(state.child("revision").child("refused"))
	for _, machine := range state.children("machines") {
		mergeMessage(machine.child("failedDrain"), "cause", "diagnosis")
		mergeMessage(machine.child("ready"), "message", "diagnosis")
		for _, c := range machine.children("conditions") {
			c.set("subject", subjectOf(c))
			mergeMessage(c, "message", "diagnosis")
		}
	}
	for _, flight := range state.children("flights") {
		for _, key := range []string{"rollout", "node", "component"} {
			mergeMessage(flight.child(key), "stopped", "diagnosis")
		}
	}
	for _, operation := range state.children("operations") {
		mergeMessage(operation, "message", "diagnosis")
		mergeMessage(operation, "failureReason", "failureDiagnosis")
		operation.rename("failureReason", "failure")
	}
	for _, backup := range state.children("backups") {
		mergeMessage(backup.child("ready"), "message", "diagnosis")
	}
}

// convertFindings moves a refusal's diagnosis to its finding. It has one only if there is no other finding.
func convertFindings(refused object) {
	findings := refused.list("findings")
	if len(findings) == 1 {
		finding := object{"text": findings[0], "diagnosis": refused["diagnosis"]}
		mergeMessage(finding, "text", "diagnosis")
		findings[0] = finding["text"]
	}
	refused.drop("diagnosis")
}

// subjects find what a report compares in the message of each type of condition.
var subjects = map[string]*regexp.Regexp{
	"Drifted":              regexp.MustCompile(`differs from Git in (.*)`),
	"WorkloadLossAccepted": regexp.MustCompile(`commit (\w+)`),
	"EndpointDown":         regexp.MustCompile(`the cluster endpoint (that a patch sets|\S+)`),
}

func subjectOf(condition object) string {
	pattern := subjects[condition.text("type")]
	if pattern == nil {
		return ""
	}
	if match := pattern.FindStringSubmatch(condition.text("message")); match != nil {
		return match[1]
	}
	return ""
}
