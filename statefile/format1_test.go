package statefile

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/statefile/clusterstate"
)

type migrationCase struct {
	Name     string
	From, To map[string]any
}

func migrationCases(tb testing.TB) (cases []migrationCase) {
	data, err := os.ReadFile("testdata/format1.yaml")
	require.NoError(tb, err)
	require.NoError(tb, yaml.Unmarshal(data, &cases))
	require.NotEmpty(tb, cases)
	return cases
}

func contentOf(tb testing.TB, state map[string]any, version int) []byte {
	state["schemaVersion"] = version
	content, err := json.Marshal(state)
	require.NoError(tb, err)
	return content
}

func openContent(tb testing.TB, content []byte) (*clusterstate.State, error) {
	sealer := fuzzSealer(tb)
	data, err := EncodeRecord(sealer, "prod/state.json", 7, "nonce", content)
	if err != nil {
		return nil, err
	}
	_, state, err := decodeState(sealer, "prod/state.json", data)
	return state, err
}

func TestMigrate_Cases(t *testing.T) {
	for _, c := range migrationCases(t) {
		t.Run(c.Name, func(t *testing.T) {
			want, err := openContent(t, contentOf(t, c.To, 2))
			require.NoError(t, err)
			got, err := openContent(t, contentOf(t, c.From, 1))
			require.NoError(t, err)
			require.Equal(t, want, got)
		})
	}
}

// FuzzMigrate requires that a state either is refused, or keeps its audit events and can be stored and read again.
func FuzzMigrate(f *testing.F) {
	for _, c := range migrationCases(f) {
		f.Add(contentOf(f, c.From, 1))
	}
	f.Add([]byte(`{"schemaVersion":1,"audit":{"sequence":1,"pending":[{"nonce":"n","content":{"sequence":1,"at":"noon","action":"Intent"}}]}}`))
	f.Add([]byte(`{"schemaVersion":1,"flights":[null,{"intent":7}],"machines":{"a":null},"workloads":[{}],"trial":{"sent":{"a":{}}}}`))
	f.Fuzz(func(t *testing.T, content []byte) {
		state, err := openContent(t, content)
		if err != nil {
			return
		}
		require.Equal(t, clusterstate.SchemaVersion, state.SchemaVersion)

		var stored struct {
			Audit clusterstate.AuditHead `json:"audit"`
		}
		require.NoError(t, json.Unmarshal(content, &stored))
		want, err := json.Marshal(stored.Audit)
		require.NoError(t, err)
		got, err := json.Marshal(state.Audit)
		require.NoError(t, err)
		require.Equal(t, string(want), string(got))

		first, err := json.Marshal(state)
		require.NoError(t, err)
		again, err := openContent(t, first)
		require.NoError(t, err)
		second, err := json.Marshal(again)
		require.NoError(t, err)
		require.True(t, bytes.Equal(first, second), "%s\n%s", first, second)
	})
}
