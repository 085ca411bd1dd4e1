package core

import "strings"

// ConditionDrifted marks a machine whose config was changed outside Ichor.
const ConditionDrifted = "Drifted"

const driftPrefix = "its config was changed outside Ichor, and differs from Git in "

// DriftMessage returns the message of ConditionDrifted.
func DriftMessage(fields string) string { return driftPrefix + fields }

// DriftFields is the inverse of DriftMessage.
func DriftFields(message string) string { return strings.TrimPrefix(message, driftPrefix) }
