package health

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOf(t *testing.T) {
	for log, want := range map[string]string{
		`Error: unknown flag: --event-tll`: "unknown flag --event-tll",
		`E1226 run.go:72] "command failed" err="failed to parse kubelet flag: unknown flag: --max-pod"`:         "unknown flag --max-pod",
		"flag provided but not defined: -quota\nUsage:\n  etcd [flags]":                                         "unknown flag --quota",
		`Error: invalid argument "hunter2" for "--event-ttl" flag: time: invalid duration "hunter2"`:            "invalid value for --event-ttl",
		`err="failed to parse kubelet flag: invalid argument \"hunter2\" for \"-v, --v\" flag: invalid syntax"`: "invalid value for --v",
		`invalid value "hunter2" for flag -quota-backend-bytes: parse error`:                                    "invalid value for --quota-backend-bytes",
		`Error: invalid argument "Foo=true" for "--feature-gates" flag: unrecognized feature gate: Foo`:         "unknown feature gate Foo",
		`err="enable-admission-plugins plugin \"PodSecurityPolicy\" is unknown"`:                                "unknown admission plugin PodSecurityPolicy",
		`failed to listen on 0.0.0.0:6443: listen tcp 0.0.0.0:6443: bind: address already in use`:               "port 6443 is in use",
		"unknown flag: --old\nunknown flag: --new\nexiting":                                                     "unknown flag --new",
		"unknown flag: --" + strings.Repeat("a", 65):                                                            "",
		"unknown flag: --(hidden)":             "",
		"panic: password hunter2 was rejected": "",
	} {
		require.Equal(t, want, ExitCause(strings.Split(log, "\n")), log)
	}
}
