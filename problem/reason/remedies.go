package reason

import "ichor.maesh.dev/problem/remedy"

// WrongMachineRemedy is the advice for a machine that reports another UUID. Validation refuses a new
// spec.uuid under the same name.
const WrongMachineRemedy = "correct spec.endpoint or, if this is the right machine, change metadata.name and spec.uuid in one commit"

// These names keep the rows of the table short.
type either = []remedy.Remedy

var (
	run  = remedy.Run
	edit = remedy.Edit
	do   = remedy.Do
)
