package reason

// WrongMachineRemedy is the advice for a machine that reports another UUID. Validation refuses a new
// spec.uuid under the same name.
const WrongMachineRemedy = "correct spec.endpoint or, if this is the right machine, change metadata.name and spec.uuid in one commit"
