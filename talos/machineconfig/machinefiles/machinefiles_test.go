package machinefiles

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplacement(t *testing.T) {
	for _, c := range []struct{ path, op, kind, name string }{
		{Containerd, "create", "CRICustomizationConfig", "custom"},
		{"/etc/nfsmount.conf", "overwrite", "EtcFileConfig", "nfsmount.conf"},
		{"/etc/nfsmount.conf", "append", "", ""},
		{"/var/motd", "overwrite", "", ""},
	} {
		kind, name := Replacement(c.path, c.op)
		require.Equal(t, []string{c.kind, c.name}, []string{kind, name}, "%s %s", c.op, c.path)
	}
}
