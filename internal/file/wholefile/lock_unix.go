//go:build unix

package wholefile

import (
	"os"
	"syscall"
)

// lockTemporary keeps sweepTemporary away until the file is closed. It locks the writing descriptor,
// because on SMB a lock through another one would block the writes.
func lockTemporary(file *os.File) {
	_ = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) // Without lock support, nothing is swept either.
}
