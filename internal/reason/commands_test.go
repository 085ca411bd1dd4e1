package reason

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestComplete(t *testing.T) {
	for message, want := range map[string]string{
		"run 'ichor node reboot w-2' or 'ichor operation cancel a'": "run 'ichor node reboot w-2 --cluster prod' or 'ichor operation cancel a --cluster prod'",
		"etcd's disk is full; run 'ichor node adopt MACHINE'":       "etcd's disk is full; run 'ichor node adopt w-1 --cluster prod'",
		"run 'ichor backup now'":                                    "run 'ichor backup now --cluster prod'",
		"run 'ichor cluster rotate-ca --follow'":                    "run 'ichor cluster rotate-ca prod --follow'",
		"run 'ichor cluster adopt prod'":                            "run 'ichor cluster adopt prod'",
		"run 'ichor operation cancel a --cluster prod --digest 1'":  "run 'ichor operation cancel a --cluster prod --digest 1'",
		"MACHINE is down; run 'ichor status' or 'ichor validate'":   "MACHINE is down; run 'ichor status' or 'ichor validate'",
	} {
		require.Equal(t, want, Complete(message, "prod", "w-1"))
	}
}
