//go:build !unix

package wholefile

import "os"

// lockTemporary does nothing, because Windows cannot remove an open file.
func lockTemporary(*os.File) {}
