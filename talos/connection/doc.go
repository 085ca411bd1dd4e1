// Package connection opens the gRPC channel to one Talos machine, and enforces the rules for every
// call on it. A channel never reconnects, limits the size of replies, and refuses a call that has
// no deadline or that a node would proxy. [ReadOnlyOptions] also refuses calls that change a machine.
package connection
