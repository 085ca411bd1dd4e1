package format1

import "strings"

// diagnosisOf returns the cause and the remedies that are stored beside a text, or nil. They are outdated
// unless the text starts with that cause, because some code replaced only the text.
func diagnosisOf(record object, textKey, diagnosisKey string) object {
	diagnosis := record.child(diagnosisKey)
	if diagnosis == nil || !strings.HasPrefix(record.text(textKey), diagnosis.text("cause")+"; ") {
		return nil
	}
	return diagnosis
}
