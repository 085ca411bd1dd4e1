package main

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/web/ui"
)

func TestUI_PrintsRealCommands(t *testing.T) {
	form, err := url.ParseQuery("target=cp-1&snapshot=hourly/etcd-20261130T110000Z.snapshot.age&without=cp-3&reason=test&" +
		"skipDrain=on&skipGates=on&allowLeader=on&allowCorrupt=on&allowDowngrade=on&bootEntryChecked=on&acceptOlder=on")
	require.NoError(t, err)
	actions := []string{"approve", "adopt", "etcd-backup", "etcd-restore", "ca-rotation", "cluster-shutdown", "pause", "resume", "cancel"}
	for _, kind := range schema.OperationTypes() {
		if kind.Kind == schema.OperationNode {
			actions = append(actions, kind.Action)
		}
	}
	for _, action := range actions {
		choice, err := ui.ParseChoice("prod", action, form)
		require.NoError(t, err)
		require.NotContains(t, choice.Command(), "run-op")
		require.NoError(t, checkRemedy("'"+choice.Command()+"'"), choice.Command())
	}
}
