package runop_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

// The table names fields by string, so this is what catches a type whose body, request or summary lacks one.
func TestWrite_EveryTypeAndOption(t *testing.T) {
	fleet := load(t, files())
	targets := map[schema.TargetType]string{schema.TargetMachine: "cp-1", schema.TargetBackup: fleet.Backups[0].Metadata.Name, schema.TargetOperation: "other"}
	texts := map[string]string{"service": "cri", "then": "reboot", "digest": strings.Repeat("b", 64), "image": "r.example/installer:v1.13.7"}
	for _, typ := range schema.OperationTypes() {
		t.Run(string(typ.Kind)+" "+typ.Action, func(t *testing.T) {
			base := request(typ.Kind, typ.Action, targets[typ.Target], of("prod"))
			base.Confirm, base.Digest, base.Pause = typ.Confirmation("prod", base.Target), strings.Repeat("a", 64), 1
			base.Authority, base.From, base.To = "talos", base.Digest, strings.Repeat("c", 64)
			base.Restore.Snapshot = schema.SnapshotRef{Name: "etcd-20261129T100000Z.snapshot.age", SHA256: base.Digest}
			if typ.Action == schema.ActionReclaim {
				base.Reclaim = &schema.Reclaim{Mode: schema.ReclaimRemoved}
			}
			for _, option := range typ.Options {
				if option.Default != "" {
					*base.Option(option).(*string) = option.Default
				}
			}
			plain, err := write(fleet, base)
			require.NoError(t, err)
			require.Equal(t, typ.Override, plain.Override)
			require.Equal(t, base.Target, plain.Operation.Spec.TargetName())
			require.Contains(t, plain.Operation.Spec.Summary(), base.Target)

			for _, option := range typ.Options {
				changed := base
				switch value := changed.Option(option).(type) {
				case *bool:
					*value = true
				case *int:
					*value++
				case *string:
					*value = texts[option.Field]
				}
				draft, err := write(fleet, changed)
				require.NoError(t, err, option.Field)
				require.NotEqual(t, plain.Operation.Spec.Summary(), draft.Operation.Spec.Summary(), "the signer must see %s", option.Field)
				require.Equal(t, typ.Override || option.Field == "skipGates" || option.Field == "allowDowngrade" || option.Field == "allowCorrupt", draft.Override, option.Field)
			}
		})
	}
}

func TestWrite_UpgradeNamesTheImageInGit(t *testing.T) {
	tree := files()
	tree["prod/w-2.yaml"].Data = []byte(machineYAML("prod", "w-2", "worker", uuid(5), "talosVersion: v1.13.7"))
	draft, err := write(load(t, tree), node(schema.ActionUpgrade, "w-2"))
	require.NoError(t, err)
	require.Equal(t, "factory.talos.dev/installer/abc:v1.13.7", draft.Operation.Spec.Node.Image)
}
