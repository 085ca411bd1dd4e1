package reconcile

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/redact"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

// unredacted lists, by type, the state's strings that redact.Messages must leave alone: names, IDs,
// digests, enumerations and signed data. None quotes a node or a server, and redacting one could
// change a decision or break a printed command.
var unredacted = map[string]string{
	"AuditHead":        "Hash",
	"Authority":        "SHA256",
	"BackupAttempt":    "Destination Request Reason",
	"BackupDrill":      "Snapshot",
	"BackupRequest":    "Digest Survivors",
	"BackupSnapshot":   "Name Drill",
	"BackupState":      "Destination LastReason LastDuration Drilling",
	"BootEntry":        "Version Schematic Image",
	"BootstrapRecord":  "Machine UUID FirstKubernetes",
	"BootstrapWait":    "AcceptedIn Progress",
	"PathBaseline":     "Config Working",
	"UnprovedChange":   "Change Digest",
	"CARotation":       "Authority From To Operation Phase Proved Machine Kubelet",
	"ClusterIdentity":  "Name ID BundleFingerprint CAs",
	"ClusterShutdown":  "Leader",
	"ComponentUpgrade": "Machine",
	"ImageChange":      "Component From To",
	"Facts":            "Service Started VirtualIP Component Image CAStage ObjectUID Devices",
	"Edit":             "Setting Value",
	"QueuedBoot":       "BootID",
	"SkippedSoak":      "Stage Version",
	"Condition":        "Type Reason",
	"DeferredChange":   "Field InEffect While",
	"Defragmentation":  "Sent",
	"Evacuation":       "Node NodeUID Owner",
	"BootIdentity":     "Platform Hostname",
	"GateStatus":       "Name",
	"GateWait":         "Machine Owner",
	"InitialManifests": "Commit",
	"KubeProxyRemoval": "UID",
	"Intent":           "Nonce Action Machine UUID BootID Carrier Member Digest Operation Owner Outcome",
	"UnstartedCall":    "Action BootID",
	"JoinState":        "Machine Step BootID",
	"DiskKeys":         "State Others Boot Opened",
	"FailedDrain":      "Settings",
	"LeftCordon":       "Machine",
	"Lock":             "Holder",
	"MachineState": "Standing UUID Role Address Hostname BootID MemberID TalosVersion Kubernetes ConfigDigest ConfigSentFor ConfigSentTo " +
		"TakenFrom StaleMember PersistentDigest StagedDigest Withheld RebootHold PreviousSettings PreviousSchematic FailedVolumes PreviousAddress InstalledOn HeldCommit HeldImages",
	"ManifestSync": "Acknowledged",
	"NodeMetadata": "Owned",
	"NodeUpgrade":  "Machine Image Version Schematic PreviousTitle Pulled Config ConfigFrom SettingsFrom Operation Phase BootID Failure",
	"OperationState": "Name Digest Kind Action Target Snapshot Source File Data Signature Signer Phase Step Refusal OnceNonce BootID " +
		"Member Undo WayOut",
	"OperationStep":    "Name",
	"PendingEvent":     "Nonce",
	"RefusedRevision":  "Commit Origins",
	"ReplicaEviction":  "Machine Namespace Node UID",
	"RestoreRecord":    "Snapshot Target Backup Pinned",
	"RevisionState":    "Observed Applied Verified NotYet",
	"Rollback":         "Machine Digest To Commit",
	"RolloutState":     "Machine Digest Phase From Failing Passed BootID",
	"SharedWait":       "Base Files",
	"SucceededFiles":   "Digests",
	"ShutdownMachine":  "Name BootID",
	"SnapshotCAs":      "Talos Kubernetes Etcd",
	"Soak":             "Version",
	"State":            "Standing AgentOn Origin OperationsFrom StateID FirstWorker InitialNetworks",
	"StoredSnapshot":   "Name SHA256 Member TalosVersion KubernetesVersion",
	"Unhealthy":        "Instance",
	"UnlistedRefusals": "Signers",
	"Upgrade":          "Stage Snapshot SnapshotOccasion Order",
	"Stranding":        "Phase Commit Machines",
	"Trial":            "Phase Absent Present Commit Last Sync Pulled Probed",
	"TrialMachine":     "Phase Commit BootID Placement",
	"OwnerBaseline":    "Kind Name Template",
	"Part":             "Kind Component From To Commit Lines Revert",
	"PodProbe":         "Machine Cluster",
	"Pull":             "Registry Image Spare Proof",
	"Finding":          "Machine Kind Name Symptom Pods On Phase Commit Kernel",
	"SentCommit":       "Commit Awaiting",
	"Unread":           "Commit",
	"UpgradeRequest":   "From",
	"KernelBaseline":   "Failed Loaded",
	"Handover":         "Machine Commit Phase Leader LostBy",
	"Workload":         "Kind Name Containers",
	"Writer":           "ID",
}

const fieldSecret = "a-secret-in-every-string"

// filledState returns a state in which every pointer is set, every slice and map has one element,
// and every string is the secret.
func filledState(t *testing.T) *clusterstate.State {
	var fill func(reflect.Value)
	fill = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.String:
			v.SetString(fieldSecret)
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem())
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(v.Index(0))
		case reflect.Map:
			element := reflect.New(v.Type().Elem()).Elem()
			fill(element)
			v.Set(reflect.MakeMap(v.Type()))
			v.SetMapIndex(reflect.Zero(v.Type().Key()), element)
		case reflect.Struct:
			if m, is := v.Addr().Interface().(*diag.Message); is {
				r := remedy.Run("ichor %s", fieldSecret).As(fieldSecret).When(fieldSecret)
				r.Awaits = fieldSecret
				*m = diag.New(fieldSecret).With(r)
				return
			}
			var condition clusterstate.Condition
			switch holder := v.Addr().Interface().(type) {
			case *clusterstate.Readiness:
				fill(reflect.ValueOf(&condition).Elem())
				*holder = clusterstate.NewReadiness(condition)
				return
			case *clusterstate.Conditions:
				fill(reflect.ValueOf(&condition).Elem())
				holder.Set(condition)
				return
			}
			for n := 0; n < v.NumField() && v.Type() != reflect.TypeFor[time.Time](); n++ {
				fill(v.Field(n))
			}
		case reflect.Interface, reflect.Array, reflect.Func, reflect.Chan:
			t.Fatalf("extend filledState and walkFields to %s", v.Type())
		}
	}
	s := &clusterstate.State{}
	fill(reflect.ValueOf(s).Elem())
	return s
}

// walkFields visits every value below v, with the "Type.Field" that holds it.
func walkFields(v reflect.Value, field string, visit func(field string, v reflect.Value)) {
	visit(field, v)
	switch v.Kind() {
	case reflect.Pointer:
		walkFields(v.Elem(), field, visit)
	case reflect.Slice, reflect.Map:
		for _, element := range v.Seq2() {
			walkFields(element, field, visit)
		}
	case reflect.Struct:
		for n := 0; n < v.NumField() && v.Type() != reflect.TypeFor[time.Time](); n++ {
			walkFields(v.Field(n), v.Type().Name()+"."+v.Type().Field(n).Name, visit)
		}
	}
}

// fieldsWithSecret returns the fields that contain the secret anywhere in the state.
func fieldsWithSecret(s *clusterstate.State) []string {
	fields := map[string]bool{}
	walkFields(reflect.ValueOf(s), "", func(field string, v reflect.Value) {
		if v.Kind() == reflect.String && strings.Contains(v.String(), fieldSecret) {
			fields[field] = true
		}
	})
	return slices.Collect(maps.Keys(fields))
}

func TestRedactMessages_ClassifiesEveryString(t *testing.T) {
	var want []string
	for typ, fields := range unredacted {
		for field := range strings.FieldsSeq(fields) {
			want = append(want, typ+"."+field)
		}
	}
	s, scrubber := filledState(t), scrub.New()
	scrubber.Add(fieldSecret)
	redact.Messages(s, scrubber)
	require.ElementsMatch(t, want, fieldsWithSecret(s), "make the new field a diag.Message, or list it in unredacted")

	s.Cordons[0].Skipped = diag.New(fieldSecret)
	require.Contains(t, fieldsWithSecret(s), "Message.cause", "the test must notice a field that is missed in one place")
}

// morePasses waits for three more passes over a cluster.
func (b *bench) morePasses(name string) ClusterReport {
	b.t.Helper()
	before := b.cluster(name).Passes.Count
	return b.until(name, func(c ClusterReport) bool { return c.Passes.Count >= before+3 })
}

func TestAgent_RedactsStoredMessages(t *testing.T) {
	const secret = "connection refused" // reported by every node of the bench
	b := newBench(t, "prod")
	b.run(func(c *Config) { c.Scrubber.Add(secret, "hidden") })
	b.until("prod", reason("OriginUnknown"))
	state := b.morePasses("prod").State
	require.Contains(t, statetest.Message(state.Machines["prod-cp"].Ready), ": (hidden)")

	writes := b.store.writes()
	b.morePasses("prod")
	require.Equal(t, writes, b.store.writes(), "a redacted message is not a change")

	// The gate, restores and backups write through the same handle.
	handle := b.agent.current()[0].secrets.writableState()
	require.NoError(t, handle.Swap(t.Context(), func(s *clusterstate.State) error {
		s.Lock = &clusterstate.Lock{Holder: "test", Reason: diag.New(secret)}
		return nil
	}, statefile.Event{Action: "Test", Message: secret}))
	state, _ = handle.Known()
	stored, err := json.Marshal(state)
	require.NoError(t, err)
	require.NotContains(t, string(stored), secret)
}
