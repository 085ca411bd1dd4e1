package recovery

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/talos"
)

// stopping is a restore of three configured, empty control planes, now.
func stopping(phase Phase) *input {
	now := time.Date(2026, 11, 30, 3, 0, 0, 0, time.UTC)
	in := &input{Now: now, Driven: time.Minute, Timing: DefaultTiming(), Seen: map[string]Seen{}, Marker: &Marker{Phase: phase, Began: now, Target: "cp-1",
		Driver: Driver{ID: "me", Epoch: 1}}}
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		in.Marker.Machines = append(in.Marker.Machines, Machine{Name: name, Endpoint: "host-of-" + name, UUID: "uuid-of-" + name})
		in.Seen[name] = Seen{Observation: talos.Observation{Mode: talos.ModeConfigured, UUID: "uuid-of-" + name, Stage: "running", BootID: "boot-2", Hostname: name}}
		in.see(name, func(o *talos.Observation) { o.Etcd.Data = fact.No })
	}
	return in
}

func (in *input) see(name string, change func(o *talos.Observation)) {
	seen := in.Seen[name]
	change(&seen.Observation)
	in.Seen[name] = seen
}

// begun notes a call of this process, eleven minutes ago and in this boot, and gives it.
func (in *input) begun(kind ActionKind, machine string, attempt int, outcome Outcome, message string) *Intent {
	in.Driven = max(in.Driven, 11*time.Minute)
	in.Marker.Intents = append(in.Marker.Intents, Intent{Action: kind, Machine: machine, BootID: "boot-2", Attempt: attempt, Driver: "me", Epoch: 1,
		At: in.Now.Add(-11 * time.Minute), Outcome: outcome, Message: message})
	return &in.Marker.Intents[len(in.Marker.Intents)-1]
}

// holds gives a machine data, of a member of an etcd with these members.
func (in *input) holds(name string, id uint64, members ...talos.EtcdMember) {
	in.see(name, func(o *talos.Observation) {
		o.Etcd.Data, o.Etcd.MemberID, o.Etcd.Members, o.Etcd.ServiceHealthy, o.Etcd.Service = fact.Yes, id, members, fact.Yes, "Running"
	})
}

func (in *input) maintenance(name string) {
	in.see(name, func(o *talos.Observation) { o.Mode, o.Fingerprint, o.BootID = talos.ModeMaintenance, "boot-2", "" })
}

// stops are the situations in which a restore can't go on, and all that is said then.
var stops = []struct {
	name  string
	phase Phase
	make  func(in *input)
	says  string
}{
	{"a cancel that comes after the first wipe was begun", PhaseRecovering, func(in *input) { in.Cancel, in.Marker.Holder = true, "cp-3" },
		"cannot cancel: the wipe of cp-3 has started and etcd is not recovered yet, so there is no etcd to return to; the restore must continue"},
	{"a cancel of one that wipes all", PhaseConfiguring, func(in *input) { in.Cancel, in.Marker.Wipe = true, []string{"cp-1", "cp-2"} },
		"cannot cancel: the wipe of cp-1, cp-2 has started and etcd is not recovered yet, so there is no etcd to return to; the restore must continue"},
	{"a control plane that does not become healthy", PhaseReconciling, func(in *input) {
		in.Marker.Machines, in.Marker.Survivors, in.Kubernetes = in.Marker.Machines[:1], &Survivors{}, &kubernetesSeen{}
		in.Stuck, in.StopIfUnhealthy = 11*time.Minute, true
		in.see("cp-1", func(o *talos.Observation) { o.Ready, o.StaticPods = true, []talos.StaticPod{{Name: "kube-scheduler"}} })
	}, "etcd is restored, but cp-1 is not healthy: kube-scheduler has not started; if the fix is a config change, keep the restored etcd, and first cancel this restore"},
	{"a marker of another ichor", "wiping", func(*input) {}, `the marker has phase "wiping", which this ichor does not support`},
	{"an hour in which cp-2 does not answer", PhaseConfiguring, func(in *input) {
		in.Driven = 61 * time.Minute
		in.Seen["cp-2"] = Seen{Observation: talos.Observation{Problem: "no route to host"}}
	}, "timed out after 1h1m0s (limit 1h0m0s): cp-2 is unreachable: no route to host"},
	{"another machine at an address", PhaseConfiguring, func(in *input) { in.see("cp-2", func(o *talos.Observation) { o.UUID = "uuid-of-a-stranger" }) },
		"the machine at host-of-cp-2 has UUID uuid-of-a-stranger, but cp-2 has uuid-of-cp-2, so nothing is sent to it; give the address back to cp-2 or, " +
			"if it was replaced, change its metadata.name and spec.uuid, and start over"},
	{"one machine under two names", PhaseConfiguring, func(in *input) { in.Marker.Machines[1].UUID = "UUID-of-cp-1" },
		"cp-1 (host-of-cp-1) and cp-2 (host-of-cp-2) are the same machine (UUID uuid-of-cp-1), so nothing is sent to it; omit one of the names"},
	{"data that nobody gave up", PhaseConfiguring, func(in *input) { in.holds("cp-2", 0x2a) },
		"cp-2 has etcd data (member 2a); to erase it, add --wipe cp-2"},
	{"a machine that may not be given its config", PhaseConfiguring, func(in *input) {
		in.maintenance("cp-2")
		seen := in.Seen["cp-2"]
		seen.ConfigProblem = "cp-2 shows the fingerprint 1f3a, and no spec.fingerprint is declared"
		in.Seen["cp-2"] = seen
	}, "cp-2 shows the fingerprint 1f3a, and no spec.fingerprint is declared"},
	{"a config that is refused", PhaseConfiguring, func(in *input) {
		in.maintenance("cp-2")
		in.begun(ActConfig, "cp-2", 1, OutcomeRefused, "unknown field")
	}, "cp-2 rejected its config: unknown field"},
	{"a config that is taken in vain", PhaseConfiguring, func(in *input) {
		in.maintenance("cp-2")
		in.begun(ActConfig, "cp-2", maxConfigs, OutcomeOK, "")
	}, "cp-2 received its config 3 times but is still in maintenance mode; check its console"},
	{"a reset that is refused", PhaseConfiguring, func(in *input) {
		in.holds("cp-2", 0x2a)
		in.Marker.Wipe = []string{"cp-2"}
		in.begun(ActReset, "cp-2", 1, OutcomeRefused, "it is locked")
	}, "cp-2 rejected the reset: it is locked"},
	{"resets that change nothing", PhaseConfiguring, func(in *input) {
		in.holds("cp-2", 0x2a)
		in.Marker.Wipe = []string{"cp-2"}
		in.begun(ActReset, "cp-2", maxResets, OutcomeOK, "")
	}, "cp-2 was reset 5 times but still has etcd data; check its console"},
	{"a member that never leaves", PhaseLeaving, func(in *input) {
		in.Marker.Holder = "cp-3"
		members := []talos.EtcdMember{{ID: 2, Name: "cp-2"}, {ID: 3, Name: "cp-3"}}
		in.holds("cp-2", 2, members...)
		in.holds("cp-3", 3, members...)
		in.begun(ActLeave, "cp-2", maxLeaves, OutcomeUnknown, "unhealthy cluster")
	}, "cp-2 did not leave etcd after 8 attempts: unhealthy cluster"},
	{"recoveries that leave no trace", PhaseRecovering, func(in *input) {
		in.begun(ActRecover, "cp-1", maxRecoveries, OutcomeUnknown, "").Facts = map[string]string{factService: "not there"}
	}, "cp-1 did not recover etcd after 5 attempts; check its console"},
	{"recoveries that fail each time", PhaseRecovering, func(in *input) {
		in.begun(ActRecover, "cp-1", maxRecoveries, OutcomeOK, "").Facts = map[string]string{factService: "Preparing since long ago"}
		in.see("cp-1", func(o *talos.Observation) { o.Etcd.Service, o.Etcd.ServiceMessage = "Failed", "no such file" })
	}, "cp-1 did not recover etcd after 5 attempts; its etcd service reports: no such file"},
	{"a target that joined the old etcd", PhaseRecovering, func(in *input) {
		in.begun(ActRecover, "cp-1", 1, OutcomeOK, "")
		in.holds("cp-1", 0x2a, talos.EtcdMember{ID: 0x2a, Name: "cp-1"}, talos.EtcdMember{ID: 0x2b, Name: "old"})
	}, "cp-1 is member 2a of an etcd that was not recovered from the snapshot (it has 2 members): another control plane still runs the old etcd; find it, and " +
		"power it off or wipe it"},
	{"recoveries that come to nothing", PhaseRecovering, func(in *input) {
		for range maxBroken {
			reset := in.begun(ActReset, "cp-1", 1, OutcomeOK, "")
			reset.BootID, reset.Facts = "boot-1", map[string]string{"reason": "broken"}
		}
		in.begun(ActRecover, "cp-1", 3, OutcomeOK, "")
		in.see("cp-1", func(o *talos.Observation) {
			o.Etcd.Data, o.Etcd.Service, o.Etcd.ServiceMessage = fact.Yes, "Failed", "expected sha256 [1], got [2]\n"
		})
	}, "the recovery on cp-1 failed 3 times: expected sha256 [1], got [2]"},
	{"a recovered etcd that is gone", PhaseJoining, func(in *input) {
		in.Marker.Recovered = &Recovered{Member: "a1"}
		in.holds("cp-1", 0x2a, talos.EtcdMember{ID: 0x2a, Name: "cp-1"})
	}, "the recovered etcd is gone from cp-1: member a1 is no longer listed"},
	{"a learner that can't be removed", PhaseJoining, func(in *input) {
		joined(in, talos.EtcdMember{ID: 0x63, Name: "cp-2", Learner: true})
		in.Unjoined = map[string]time.Duration{"63": 13 * time.Minute}
		in.begun(ActRemoveMember, "cp-1", maxRemovals, OutcomeRefused, "").Facts = map[string]string{factMember: "63"}
	}, "member 63 did not finish joining within 12m0s, and 5 attempts to remove it failed, which blocks other joins; check cp-2"},
	{"a reboot that does not come", PhaseJoining, func(in *input) {
		joined(in)
		in.see("cp-2", func(o *talos.Observation) { o.Etcd.Service = "Finished" })
		in.begun(ActReboot, "cp-2", 1, OutcomeOK, "")
	}, "cp-2 did not reboot as requested; power-cycle it"},
	{"reboots that change nothing", PhaseJoining, func(in *input) {
		joined(in)
		in.see("cp-2", func(o *talos.Observation) { o.Etcd.Service, o.Etcd.ServiceMessage = "Failed", "failed to join" })
		in.begun(ActReboot, "cp-2", maxReboots, OutcomeOK, "").BootID = "boot-1"
	}, "cp-2 was rebooted 3 times but still fails to join etcd: failed to join"},
	{"a downgrade that is rejected", PhaseRecovering, func(in *input) {
		downgraded(in, 1, OutcomeRefused)
	}, "cp-1 rejected Kubernetes v1.35.4: too old"},
	{"downgrades that change nothing", PhaseRecovering, func(in *input) {
		downgraded(in, maxConfigs, OutcomeOK)
	}, "cp-1 accepted Kubernetes v1.35.4, but its config does not show it; check what else changes its config"},
}

// downgraded notes a downgrade of the target, which still has the newer API server.
func downgraded(in *input, attempt int, outcome Outcome) {
	newer, err := configloader.NewFromBytes([]byte("version: v1alpha1\nmachine: {}\ncluster: {apiServer: {image: 'a:v1.36.2'}}"))
	if err != nil {
		panic(err)
	}
	in.Marker.Downgrade = "v1.35.4"
	in.see("cp-1", func(o *talos.Observation) { o.Active = newer })
	in.begun(ActDowngrade, "cp-1", attempt, outcome, "too old").Facts = map[string]string{factComponents: fmt.Sprint(allComponents)}
}

// joined gives the target the recovered etcd, beside these members.
func joined(in *input, others ...talos.EtcdMember) {
	in.Marker.Recovered = &Recovered{Member: "a1", Verified: "42 keys"}
	in.holds("cp-1", 0xa1, append([]talos.EtcdMember{{ID: 0xa1, Name: "cp-1"}}, others...)...)
}

// TestEverySentenceWithWhichARestoreStopsNamesTheMachineAndTheNumber holds all of them, word by word; that none is missing is read off the source.
func TestEverySentenceWithWhichARestoreStopsNamesTheMachineAndTheNumber(t *testing.T) {
	sentences, said := stopSentences(t), map[string]bool{}
	require.GreaterOrEqual(t, len(sentences), 18)
	for _, one := range stops {
		t.Run(one.name, func(t *testing.T) {
			in := stopping(one.phase)
			one.make(in)
			step := decide(*in)
			require.Equal(t, nextStep{Stop: step.Stop}, step)
			require.Equal(t, one.says, display.Text(step.Stop))
			longest := ""
			for format, pattern := range sentences {
				if pattern.MatchString(display.Cause(step.Stop)) && len(format) > len(longest) {
					longest = format
				}
			}
			said[longest] = true
		})
	}
	for format := range sentences {
		require.True(t, said[format], "no situation of this test ends with stop(%q)", format)
	}
}

// stopSentences gives the format of each call of stop in this package, and what it makes.
func stopSentences(t *testing.T) map[string]*regexp.Regexp {
	t.Helper()
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	all, verb := map[string]*regexp.Regexp{}, regexp.MustCompile("%[a-z]")
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			call, is := n.(*ast.CallExpr)
			if !is || len(call.Args) == 0 {
				return true
			}
			if function, is := call.Fun.(*ast.Ident); is && function.Name == "stop" {
				format := literal(t, call.Args[0])
				parts := verb.Split(format, -1)
				for n := range parts {
					parts[n] = regexp.QuoteMeta(parts[n])
				}
				all[format] = regexp.MustCompile("^" + strings.Join(parts, ".*") + "$")
			}
			return true
		})
	}
	return all
}

// literal is a string, or strings that are added.
func literal(t *testing.T, of ast.Expr) string {
	t.Helper()
	switch one := of.(type) {
	case *ast.BinaryExpr:
		return literal(t, one.X) + literal(t, one.Y)
	case *ast.BasicLit:
		text, err := strconv.Unquote(one.Value)
		require.NoError(t, err)
		return text
	}
	require.Fail(t, "a sentence that is put together elsewhere can't be checked")
	return ""
}

func TestConfigure_WaitsWhenFingerprintChangesAfterConfig(t *testing.T) {
	for _, problem := range []string{"", "the new fingerprint is not trusted"} {
		in := stopping(PhaseConfiguring)
		in.begun(ActConfig, "cp-2", 1, OutcomeOK, "").At = in.Now.Add(-time.Second)
		in.Seen["cp-2"] = Seen{ConfigProblem: problem, Observation: talos.Observation{Mode: talos.ModeMaintenance, UUID: "uuid-of-cp-2", Fingerprint: "renewed"}}
		require.Contains(t, display.Text(decide(*in).Wait), "waiting for it to leave maintenance mode")
	}
}
