package configparse

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

func TestParse_NamesTheKindAndNoValue(t *testing.T) {
	const head = "version: v1alpha1\nmachine: {token: canary}\n---\napiVersion: v1alpha1\n"
	for text, want := range map[string]Error{
		head + "kind: FutureConfig\nname: canary\nkey: canary":    {Line: 4, Kind: "FutureConfig", Cause: UnknownKind},
		head + "kind: EtcdMemberConfig\nfuture: canary":           {Line: 4, Kind: "EtcdMemberConfig"},
		head + "kind: EtcdMemberConfig\nlistenSubnets: canary":    {Line: 6, Kind: "EtcdMemberConfig"},
		head + "kind: canary.0123456789abcdef":                    {Line: 4},
		"version: v1alpha1\nmachine:\n  token: a\n  time: canary": {Line: 4},
	} {
		_, err := Parse([]byte(text))
		require.Equal(t, &want, err, text)
		require.ErrorContains(t, err, want.Kind)
		require.ErrorContains(t, err, "up to Talos "+talosrelease.Newest)
		require.NotContains(t, err.Error(), "canary")
	}
}

func TestParse_NamesARepeatedDocument(t *testing.T) {
	const document = "---\n{apiVersion: v1alpha1, kind: EtcdMemberConfig}\n"
	_, err := Parse([]byte(document + document))
	require.Equal(t, &Error{Line: 4, Kind: "EtcdMemberConfig", Cause: Repeated}, err)
	require.ErrorContains(t, err, "EtcdMemberConfig twice")
}
