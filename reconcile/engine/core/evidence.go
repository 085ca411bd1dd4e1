package core

import (
	"fmt"

	"ichor.maesh.dev/statefile/clusterstate"
)

// InstallNeverStarted is an output of ActSettleInstall. The others are InstallerExited, and "" if
// the log proves nothing.
const InstallNeverStarted = "never started"

// InstallerExited describes the end of an installer.
func InstallerExited(code int) string { return fmt.Sprintf("the installer exited with code %d", code) }

// StaysUp reports whether a Talos stage shows that no sequence that ends this boot has started. Such
// a sequence changes the stage at once, and nothing changes it back.
func StaysUp(stage string) bool { return stage == "running" || stage == "booting" }

// Repeats reports whether a call repeats one that never started.
func Repeats(s *clusterstate.State, machine string, kind ActionKind, boot string) bool {
	m := s.Machines[machine]
	return m != nil && m.Unstarted == clusterstate.UnstartedCall{Action: string(kind), BootID: boot}
}
