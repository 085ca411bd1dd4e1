package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/model"
)

const (
	remoteLog        = "{apiVersion: v1alpha1, kind: KmsgLogConfig, name: remote, url: 'tcp://10.0.0.5:514/'}\n---\n"
	misspeltDeletion = remoteLog + "{apiVersion: v1alpha1, kind: KmsgLogConfig, name: remot, $patch: delete}\n"
	sharedPatch      = "clusters/prod/all.yaml"
)

func TestMistake_CorrectionCanBeReverted(t *testing.T) {
	t.Parallel()
	for result, beside := range map[clusterstate.Result]string{clusterstate.ResultSuccess: "machine: {}", clusterstate.ResultFailure: fileWith(model.SettingStopsBoot)} {
		t.Run(string(result), func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				s.fleet.bad[sharedPatch] = strings.Replace(misspeltDeletion, "remot,", "remote,", 1) + "---\n" + beside
				s.push("the correction")
				s.requireResult(result)
				s.restartAgent()
				s.fleet.bad[sharedPatch] = misspeltDeletion
				s.push("the revert")
				s.sleep(40 * time.Minute)
				s.requireResult(clusterstate.ResultSuccess)
			}, unreported, func(s *scenario) { s.fleet.bad[sharedPatch] = misspeltDeletion })
		})
	}
}

func TestMistake_ThatWasRefusedStaysRefused(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		for range 2 {
			s.fleet.bad[sharedPatch] = misspeltDeletion
			s.push("the mistake")
			s.requireVerdict(clusterstate.ResultFailure, "RevisionRefused")
			clear(s.fleet.bad)
			s.push("the revert")
			s.requireResult(clusterstate.ResultSuccess)
		}
	}, unreported)
}

func TestMistake_IsNotCausedByDeletingAMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.wipeAndRemove("w-2")
		s.deleteFile("w-2")
		s.sleep(10 * time.Minute)
		require.Nil(s.t, s.state().Revision.Refused)
	}, unreported, func(s *scenario) {
		const cluster, old = "clusters/prod/cluster.yaml", "{apiVersion: v1alpha1, kind: KmsgLogConfig, name: old, %s}"
		s.fleet.bad[sharedPatch] = remoteLog
		s.fleet.bad[cluster] = strings.Replace(s.fleet.files()[cluster], "{file: all.yaml}", `{file: all.yaml}, {when: "machine.name == 'w-2'", inline: `+
			fmt.Sprintf(old, "url: 'tcp://10.0.0.6:514/'")+"}, {inline: "+fmt.Sprintf(old, "$patch: delete")+"}", 1)
	})
}

func TestMistake_BesideAnUnreadableHistoryStopsNothingElse(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.withAgentDown(func() {
			const key = "prod/history.json"
			newer, err := statefile.EncodeRecord(s.cluster.c.keys.Sealer, key, 1, objectstore.NewNonce(), []byte(`{"schemaVersion": 99}`))
			require.NoError(s.t, err)
			_, err = s.w.store.Put(s.t.Context(), key, newer, objectstore.If{})
			require.NoError(s.t, err)
		})
		s.fleet.bad[sharedPatch] = misspeltDeletion
		s.push("the mistake")
		s.sleep(5 * time.Minute)
		require.NotNil(s.t, s.state().Revision.Refused)

		clear(s.fleet.bad)
		s.push("the revert")
		s.sleep(5 * time.Minute)
		require.Equal(s.t, s.w.git.Tip(), s.state().Revision.Applied)
	}, unreported)
}
