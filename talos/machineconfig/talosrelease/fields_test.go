package talosrelease

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"
)

func TestNewerFields_ExistInTheMachinery(t *testing.T) {
	for kind, fields := range newerFields {
		text := fmt.Sprintf("{apiVersion: v1alpha1, kind: %s}", kind)
		switch kind {
		case "v1alpha1":
			text = "{version: v1alpha1, machine: {}}"
		case "VethConfig":
			text = "{apiVersion: v1alpha1, kind: VethConfig, name: a, peer: {name: b}}"
		}
		loaded, err := configloader.NewFromBytes([]byte(text))
		require.NoError(t, err, kind)
		require.Empty(t, NewerFields(loaded.Documents()[0]), kind)
		for _, f := range fields {
			at := reflect.TypeOf(loaded.Documents()[0])
			for _, name := range f.Path {
				for at.Kind() != reflect.Struct {
					at = at.Elem()
				}
				field, found := fieldNamed(at, name)
				require.True(t, found, "%s %s", kind, strings.Join(f.Path, "."))
				at = field.Type
			}
		}
	}
}

func TestField_Needs(t *testing.T) {
	backported := newerFields["OOMConfig"][0]
	for version, want := range map[string]string{
		"v1.11.6": "v1.12.9", "v1.12.8": "v1.12.9", "v1.12.9": "", "v1.13.3": "v1.13.4", "v1.13.4": "", "v1.14.0-rc.1": "", "v1.15.0": "",
	} {
		require.Equal(t, want, backported.Needs(version), version)
	}
}

func TestReserves(t *testing.T) {
	require.Empty(t, Reserves("v1.13.9", "kube-apiserver", "tls-min-version"))
	require.Equal(t, "v1.14", Reserves("v1.15.0", "kube-apiserver", "tls-min-version"))
	require.Equal(t, "v1.11", Reserves("v1.13.9", "etcd", "experimental-initial-corrupt-check"))
	require.Empty(t, Reserves("v1.14.1", "etcd", "experimental-initial-corrupt-check"))
}
