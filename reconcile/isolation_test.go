package reconcile

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/statetest"
)

func TestAFindingStopsOnlyItsOwnCluster(t *testing.T) {
	b := newBench(t, "prod", "staging")
	first := b.source.revisions()[0].Commit
	b.run(nil)
	b.until("prod", applied(first))
	b.until("staging", applied(first))
	require.Eventually(t, func() bool { return b.source.Good() == first }, ample, 5*time.Millisecond)

	// staging changes its count to 4, which is none of 1, 3, 5; prod gets a worker in the same commit.
	b.write("clusters/staging/cluster.yaml", strings.Replace(string(b.files["clusters/staging/cluster.yaml"].Data), "count: 1", "count: 4", 1))
	b.machine("prod", 0, "prod-w1", "worker", true)
	second := b.source.Push(b.files)
	prod := b.until("prod", applied(second))
	require.Nil(t, prod.State.Revision.Refused)
	require.Contains(t, prod.State.Machines, "prod-w1")
	staging := b.until("staging", func(c ClusterReport) bool { return c.State != nil && c.State.Revision.Refused != nil })
	require.Equal(t, first, staging.State.Revision.Applied)
	require.Equal(t, second, staging.State.Revision.Refused.Commit)
	require.Contains(t, display.Text(diag.Join(staging.State.Revision.Refused.Findings...)), "clusters/staging/cluster.yaml")
	require.Contains(t, b.log.String(), "revision refused; the cluster stays on the last good revision")
	require.Equal(t, first, b.source.Good(), "a revision is good once every cluster is on it")

	// It is put right: staging goes on.
	b.write("clusters/staging/cluster.yaml", strings.Replace(string(b.files["clusters/staging/cluster.yaml"].Data), "count: 4", "count: 3", 1))
	third := b.source.Push(b.files)
	staging = b.until("staging", applied(third))
	require.Nil(t, staging.State.Revision.Refused)
	require.Eventually(t, func() bool { return b.source.Good() == third }, ample, 5*time.Millisecond)
}

func TestAClusterTakenOutOfGitIsLeftAloneAndSaysSo(t *testing.T) {
	b := newBench(t, "prod", "staging")
	name := "clusters/staging/cluster.yaml"
	b.write(name, strings.Replace(string(b.files[name].Data), "metadata: {name: staging}",
		"metadata: {name: staging, annotations: {ichor.maesh.dev/allow-delete: staging}}", 1))
	b.source.Push(b.files)
	b.run(nil)
	b.until("staging", applied(b.source.revisions()[1].Commit))
	for file := range b.files {
		if strings.HasPrefix(file, "clusters/staging/") {
			delete(b.files, file)
		}
	}
	third := b.source.Push(b.files)
	gone := b.until("staging", func(c ClusterReport) bool { return c.State != nil && readout.Of(c.State.Ready).Reason == "NoCluster" })
	require.Equal(t, third, gone.State.Revision.Applied)
	require.Contains(t, gone.State.Machines, "staging-cp", "what is known of its machines stays")
	require.NotContains(t, strings.Join(b.agent.Report().Problems(), "\n"), "staging")
	require.Eventually(t, func() bool { return b.source.Good() == third }, ample, 5*time.Millisecond)
}

func TestAFileThatBelongsToNoClusterStopsAll(t *testing.T) {
	b := newBench(t, "prod")
	first := b.source.revisions()[0].Commit
	b.run(nil)
	b.until("prod", applied(first))
	b.write("stray.yaml", "apiVersion: ichor.maesh.dev/v1alpha1\nkind: TalosMachin\nmetadata: {name: x}\n")
	second := b.source.Push(b.files)
	prod := b.until("prod", func(c ClusterReport) bool { return c.State != nil && c.State.Revision.Refused != nil })
	require.Equal(t, first, prod.State.Revision.Applied)
	require.Equal(t, second, prod.State.Revision.Refused.Commit)
}

func TestTwoLegalStepsAreNotOneIllegalOne(t *testing.T) {
	b := newBench(t, "prod")
	b.write("clusters/prod/cluster.yaml", strings.NewReplacer("talosVersion: v1.13.6", "talosVersion: v1.11.5",
		"kubernetesVersion: v1.36.2", "kubernetesVersion: v1.34.3", "contract: v1.13", "contract: v1.11").
		Replace(string(b.files["clusters/prod/cluster.yaml"].Data)))
	b.source.Reset("")
	first := b.source.Push(b.files)
	b.run(nil)
	b.until("prod", applied(first))
	// One minor at a time: v1.11 to v1.13 in one commit is refused, over v1.12 it isn't, and the agent sees both commits at once.
	b.source.fail(errors.New("unreachable"))
	for _, version := range []string{"v1.12.4", "v1.13.6"} {
		text := string(b.files["clusters/prod/cluster.yaml"].Data)
		at := strings.Index(text, "talosVersion: ")
		end := at + strings.Index(text[at:], "\n")
		b.write("clusters/prod/cluster.yaml", text[:at]+"talosVersion: "+version+text[end:])
		b.source.Push(b.files)
	}
	last := b.source.revisions()[2].Commit
	b.source.fail(nil)
	prod := b.until("prod", func(c ClusterReport) bool {
		return c.State != nil && (c.State.Revision.Applied == last || c.State.Revision.Refused != nil)
	})
	require.Equal(t, last, prod.State.Revision.Applied, "%+v", prod.State.Revision.Refused)
}

func TestDocumentsThatNothingActsOnYetAreLeftAloneAndTheRestGoesOn(t *testing.T) {
	b := newBench(t, "prod")
	b.write("clusters/prod/backup.yaml", `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec:
  clusterRef: {name: prod}
  destination: {s3: {endpoint: https://s3.example.com, region: eu-1, bucket: backups, prefix: prod}}
`)
	second := b.source.Push(b.files)
	b.run(nil)
	prod := b.until("prod", applied(second))
	require.Contains(t, strings.Join(prod.State.Revision.NotYet, "\n"), "hourly", "%+v", prod.State.Revision)
	require.Empty(t, prod.State.Operations)
}

func TestEachTroubleIsOneSentenceAndPassesWithItsCause(t *testing.T) {
	b := newBench(t, "prod")
	b.wrong = true
	b.run(nil)
	first := b.source.revisions()[0].Commit

	c := b.until("prod", func(c ClusterReport) bool {
		return c.Ready.Reason == "WrongIdentity"
	})
	require.Contains(t, c.Ready.Message, "clusters/prod/secrets.age")
	require.Contains(t, b.log.String(), "cannot manage prod: cannot decrypt its secrets bundle")
	b.mu.Lock()
	b.wrong = false
	b.mu.Unlock()
	b.until("prod", applied(first))

	b.store.fail(fmt.Errorf("writing s3://b/prod/state.json: %w", objectstore.ErrUnavailable))
	c = b.until("prod", reason("StateUnavailable"))
	require.Contains(t, c.Ready.Message, "the store is unreachable")
	b.store.fail(nil)
	b.until("prod", reason("OriginUnknown"))

	b.source.fail(errors.New("the Git server at git.example.com doesn't answer; check the network"))
	b.until("prod", func(c ClusterReport) bool {
		return c.State != nil && strings.Contains(display.Text(c.State.Revision.Problem), "git.example.com doesn't answer")
	})
	require.Contains(t, strings.Join(b.agent.Report().Problems(), "\n"), "git.example.com doesn't answer")
	b.source.fail(nil)
	b.until("prod", func(c ClusterReport) bool { return c.State != nil && c.State.Revision.Problem == diag.None })

	machine := b.cluster("prod").State.Machines["prod-cp"]
	require.Equal(t, "Unreachable", readout.Of(machine.Ready).Reason)
	require.Contains(t, statetest.Message(machine.Ready), "connection refused")
}

func TestOneClustersTroubleDelaysNoOther(t *testing.T) {
	b := newBench(t, "prod", "staging")
	b.run(func(config *Config) {
		config.Timing.Observe = time.Hour // it hangs for as long as the test lasts
		config.OpenNodes = func(bundle *secretbundle.Bundle) gate.Nodes {
			delay := time.Duration(0)
			if schema.ClusterID(bundle.ClusterID()) == idIn(b.files["clusters/staging/cluster.yaml"].Data) {
				delay = time.Hour
			}
			return silentNodes{delay: delay, looks: &b.looks}
		}
	})
	b.until("prod", applied(b.source.revisions()[0].Commit))
	b.machine("prod", 0, "prod-w1", "worker", true)
	second := b.source.Push(b.files)
	b.until("prod", applied(second))
	require.Equal(t, "Starting", b.cluster("staging").Ready.Reason, "staging's machines have not answered yet")
}

func idIn(text []byte) string {
	_, rest, _ := strings.Cut(string(text), `id: "`)
	return rest[:16]
}

func TestAPassThatFindsNothingNewWritesNothing(t *testing.T) {
	b := newBench(t, "prod")
	b.run(nil)
	b.until("prod", reason("OriginUnknown"))
	looks := func(more int64) {
		t.Helper()
		count, _ := b.looks.LoadOrStore("prod-cp", new(atomic.Int64))
		before := count.(*atomic.Int64).Load()
		require.Eventually(t, func() bool { return count.(*atomic.Int64).Load() > before+more }, ample, 5*time.Millisecond)
	}
	looks(2) // what the pass that was reported still had to write is written
	writes := b.store.writes()
	looks(5)
	require.Equal(t, writes, b.store.writes())
}

func TestTheTimeOfAnApprovalWithoutOneIsTheCommits(t *testing.T) {
	b := newBench(t, "prod")
	b.machine("prod", 0, "prod-w1", "worker", false)
	b.source.Push(b.files)
	b.write("clusters/prod/machines/prod-w1.yaml", strings.Replace(string(b.files["clusters/prod/machines/prod-w1.yaml"].Data), "approved: false", "approved: true", 1))
	third := b.source.Push(b.files)
	b.source.Push(b.files)
	b.run(nil)
	c := b.until("prod", applied(b.source.revisions()[3].Commit))
	approvedIn, err := b.source.At(third)
	require.NoError(t, err)
	require.True(t, c.State.Machines["prod-w1"].FirstApproved.Equal(approvedIn.Committed))
	require.True(t, c.State.Machines["prod-cp"].FirstApproved.Equal(b.source.revisions()[0].Committed))
}

func TestAPanicInOnePassIsAFailedPassOfThatClusterAlone(t *testing.T) {
	b := newBench(t, "prod", "staging")
	b.run(func(config *Config) {
		inner := config.OpenState
		config.OpenState = func(cluster string, bundle *secretbundle.Bundle) (gate.StateStore, error) {
			if cluster == "staging" {
				panic("a fault of this program")
			}
			return inner(cluster, bundle)
		}
	})
	b.until("prod", applied(b.source.revisions()[0].Commit))
	c := b.until("staging", reason("InternalError"))
	require.Contains(t, c.Ready.Message, "a fault of this program")
}

func TestAStateInsideOfAManagedClusterIsWarnedAboutOnce(t *testing.T) {
	b := newBench(t, "prod")
	b.run(func(c *Config) { c.StateEndpoint = "10.0.0.10" })
	b.until("prod", func(c ClusterReport) bool { return c.State != nil })
	b.machine("prod", 0, "another", "worker", false)
	b.until("prod", applied(b.source.Push(b.files)))
	require.Equal(t, 1, strings.Count(b.log.String(), "the state backend runs inside a managed cluster"), "%s", b.log)
	require.Contains(t, b.log.String(), "the endpoint of cluster prod")
}

// TestAStoreThatIsAwayForTheInboxIsSaidOnce: one that went away after the state was read is the next pass's to say, one that gives the state
// and not the inbox is said.
func TestAStoreThatIsAwayForTheInboxIsSaidOnce(t *testing.T) {
	for _, test := range []struct {
		name string
		away func(read int64) bool
		said int
	}{
		{"it comes and goes", func(read int64) bool { return read%2 == 1 }, 0},
		{"it stays away", func(int64) bool { return true }, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			b := newBench(t, "prod")
			var reads atomic.Int64
			b.run(func(config *Config) {
				config.Timing.Inbox = time.Nanosecond
				config.Inbox = func(context.Context, string) ([]statefile.InboxFile, bool, error) {
					if test.away(reads.Add(1)) {
						return nil, false, fmt.Errorf("listing the inbox of prod: %w", objectstore.ErrUnavailable)
					}
					return nil, false, nil
				}
			})
			require.Eventually(t, func() bool { return reads.Load() > 6 }, ample, 5*time.Millisecond)
			require.Equal(t, test.said, strings.Count(b.log.String(), "cannot read the inbox"), "%s", b.log)
		})
	}
}

// panicsOnce says who may sign from its second call on: the first is made while the clusters of the first revision are sorted.
func panicsOnce(config *Config) {
	var calls atomic.Int64
	config.Signers = func() (*operation.AllowedSigners, error) {
		if calls.Add(1) == 1 {
			panic("a fault of this program")
		}
		return &operation.AllowedSigners{}, nil
	}
}

func TestClustersThatAPanicLeftUnsortedAreSortedAtTheNextPoll(t *testing.T) {
	b := newBench(t, "prod")
	b.run(panicsOnce)
	b.until("prod", applied(b.source.revisions()[0].Commit))
	require.Contains(t, b.log.String(), "cannot determine the clusters of a revision; retrying at the next poll")
	require.Contains(t, b.log.String(), "a fault of this program")
}

func TestASinglePassWhoseClustersCouldNotBeSortedFails(t *testing.T) {
	b := newBench(t, "prod")
	var config Config
	b.run(func(c *Config) { config = *c })
	panicsOnce(&config)
	_, err := New(config).Once(t.Context())
	require.ErrorContains(t, err, "cannot determine the clusters at revision")
}
