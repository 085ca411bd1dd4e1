// Package talos is the client of the Talos API. Packages render and secretbundle have the machine
// configs and the secrets.
//
// [Client.Observe] reads a machine's state within a time limit and never modifies it. Anything that
// it cannot read is reported as unknown, with an explanation. [Client.Dial] and
// [Client.DialMaintenance] return a [Session]: a single, direct TCP connection that never
// reconnects, so a call either reaches the boot that was observed or fails. Only Session has
// mutating methods. Package connection enforces the rules for each call.
//
// Free text from a node is redacted before it is returned. Values that decisions depend on are only
// stripped of control characters, so callers must redact what they print. Messages that may contain
// an entire machine config are never returned.
package talos
