package reconcile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/storetest"
)

// TestNoSecretIsWrittenAnywhere plants canaries in the bundle, a sealed patch, the S3 keys and the Git token, runs the whole path
// with troubles whose texts bear them, and searches everything that was written. It ends the agent as SIGTERM does.
func TestNoSecretIsWrittenAnywhere(t *testing.T) {
	const patchCanary, keyCanary, tokenCanary = "canary-of-the-sealed-patch", "canary-of-the-s3-key", "canary-of-the-git-token"
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		l.sealedPatch(patchCanary)
		l.fleet.write("clusters/prod/cluster.yaml", string(l.fleet.files["clusters/prod/cluster.yaml"].Data)+"  patches: {all: [{file: patch.age}]}\n")
		l.amend()
		store := storetest.NewMemory()
		broken := &countedStore{Store: store}
		l.store = broken
		l.scrubber.Add(keyCanary, tokenCanary)

		agent, stop := start(l.config("agent-1"))
		defer stop()
		ready := func(why string) {
			t.Helper()
			l.await(func() bool { return allReady(agent.Report()) }, why)
		}
		ready("at first")

		l.source.fail(errors.New("https://x:" + tokenCanary + "@git.example.com answered 403"))
		l.await(func() bool { return agent.Report().Git != "" })
		broken.fail(fmt.Errorf("signing with %s: %w", keyCanary, statefile.ErrUnavailable))
		l.await(func() bool { return agent.Report().Clusters[0].Ready.Reason == "StateUnavailable" })
		report := agent.Report()
		broken.fail(nil)
		l.source.fail(nil)
		ready("after the troubles")

		// A changed secret travels over the machines, and one is drifted by hand.
		l.sealedPatch(patchCanary + "-2")
		commit := l.source.Push(l.fleet.files)
		l.await(func() bool {
			r := agent.Report()
			return allReady(r) && r.Clusters[0].State.Revision.Applied == commit && l.accepted("ApplyConfiguration")["w-1"] >= 3
		}, "the change was tried and confirmed: %v", agent.Report().Problems())

		began := time.Now()
		stop()
		require.Less(t, time.Since(began), core.DefaultTiming().Call, "no call was open, so it waits for nothing that has a limit")

		written := map[string]string{"the log": l.log.String()}
		text, err := json.Marshal(report)
		require.NoError(t, err)
		written["the report"] = string(text)
		last, err := l.handle("reader").Load(context.Background())
		require.NoError(t, err)
		status, err := json.Marshal(status.StatusOf(last, nil))
		require.NoError(t, err)
		written["the status"] = string(status)
		for key, data := range store.Snapshot() {
			written[key] = string(data)
		}
		require.Greater(t, len(written), 10, "state, lease and audit were written")
		secrets := append(l.fleet.bundle.Scalars(), patchCanary, keyCanary, tokenCanary)
		for name, text := range written {
			for _, secret := range secrets {
				require.False(t, strings.Contains(text, secret), "%s holds a secret (%.6s…)", name, secret)
			}
		}
		require.Contains(t, written["the log"], "(hidden)", "the canaries were met, and hidden")
	})
}

// sealedPatch writes an encrypted patch that contains the value.
func (l *lab) sealedPatch(value string) {
	l.fleet.write("clusters/prod/patch.age", l.fleet.key.Encrypt("machine:\n  sysctls:\n    kernel.core_pattern: \""+value+"\"\n"))
}

// TestADriftMadeBehindTheAgentsBackIsMended changes a machine's config by hand: it is tried back and confirmed.
func TestADriftMadeBehindTheAgentsBackIsMended(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		agent, stop := start(l.config("agent-1"))
		defer stop()
		ready := func() {
			t.Helper()
			l.await(func() bool { return allReady(agent.Report()) })
		}
		ready()
		worker, before := l.farm.Node("w-1"), l.runs("w-1")
		text, err := before.Active.Bytes()
		require.NoError(t, err)
		byHand := strings.Replace(string(text), "machine:\n", "machine:\n    sysctls:\n        vm.swappiness: \"7\"\n", 1)
		l.applyByHand("w-1", []byte(byHand))
		l.await(func() bool {
			o := l.runs("w-1")
			return o.ActiveDigest == before.ActiveDigest && o.PersistentDigest == before.ActiveDigest
		})
		ready()

		var modes []string
		for _, entry := range worker.Journal() {
			if entry.Accepted && strings.HasSuffix(entry.Method, "/ApplyConfiguration") {
				modes = append(modes, fmt.Sprint(entry.Request["mode"]))
			}
		}
		require.Equal(t, []string{"no_reboot", "no_reboot", "try", "no_reboot"}, modes, "the first config, the hand, the try and its confirmation")
	})
}
