package core

import "ichor.maesh.dev/statefile"

// Marked reports whether an ownership mark lets this Ichor manage a machine: it is empty, this
// state's, or the previous owner's between a signed adopt and the next config change.
func Marked(in *Input, memory *statefile.MachineState, owner string) bool {
	adopted := memory != nil && owner == memory.TakenFrom
	return owner == "" || owner == in.Mark || adopted
}
