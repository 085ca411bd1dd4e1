package reason

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const waitsPreface = `
## Waits

A wait becomes the problem ~Stalled~ when the cluster has made no progress for %.0f minutes. The problem names the machines, and ends with the next
progress: a new call, a new reason of a machine, or a new step of an operation. A retry is not progress. Only the time during which one agent or one
~ichor apply~ keeps running counts.

A running operation, the change of a machine, an image pull, a health gate and the workload check have timeouts of their own. While one of them
is under way, the limit is 65 minutes. A timeout above 20 minutes adds the difference.
During a restore, the limit is 165 minutes.

The 15 minutes also apply to what Ichor does not finish by itself: the replacement of a control plane (~Transitioning~), and the
conditions ~UpgradePending~, ~Ahead~ and ~NotInEffect~. Only the time without other work counts for them, and other commits do not restart it.

Nothing stalls in a cluster that is paused, shut down or in observe mode, or whose own reason is a warning or worse. Most waits are also excused while:

- A change waits for manual reboots, a window, a freeze or a soak.
- A machine is paused or shut down, or an operation is paused.
- Another machine is down, or has a problem as its reason. Solve that problem first.

The remedies below follow those of the message. An operation that is pending counts as ~Operating~.

| Reasons | Can be excused | What to do once it has stalled |
|---|---|---|
`

// waitsReference returns the section of docs/reasons.md about waits.
func waitsReference() string {
	var text strings.Builder
	fmt.Fprintf(&text, strings.ReplaceAll(waitsPreface, "~", "`"), WaitLimit.Minutes())
	for _, wait := range waits {
		excused := map[bool]string{false: "yes"}[wait.Independent]
		fmt.Fprintf(&text, "| `%s` | %s | %s |\n", strings.Join(wait.Reasons, "`, `"), excused, sentence(Info{Remedies: wait.Remedies}.RemedyFor("", "")))
	}
	return text.String()
}

func TestWaits_CoverEveryProgressReason(t *testing.T) {
	for _, row := range Status.All() {
		if (row.Severity == Progress || row.Is(Waits)) && row.Name != "Starting" {
			require.NotNil(t, WaitOf(row.Name), "%s could last for ever without a problem; add it to waits", row.Name)
		}
	}
	for n, wait := range waits {
		require.NotEmpty(t, wait.Remedies, wait.Reasons)
		for _, name := range wait.Reasons {
			require.Same(t, &waits[n], WaitOf(name), "%s is listed twice", name)
			require.True(t, Status.Of(name).Severity < Warning || Status.Of(name).Is(Waits), "%s is unknown, or already a problem", name)
		}
	}
}
