package scrub

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScrubber_ShowsPublicValues(t *testing.T) {
	s := New("worker-01")
	s.AddPrivate("worker-01-password", "lab.example", "01.private")
	s.SetPublic("prod", []string{"worker-01", "cp-1.lab.example"})
	for text, want := range map[string]string{
		"reboot worker-01 with worker-01-password, worker-01": "reboot worker-01 with (hidden), worker-01",
		"talosctl -n cp-1.lab.example rollback":               "talosctl -n cp-1.lab.example rollback",
		"cannot resolve nas.lab.example":                      "cannot resolve nas.(hidden)",
		"worker-01.private":                                   "worker-(hidden)",
	} {
		require.Equal(t, want, s.String(text))
	}
	require.Equal(t, "cp-1.lab.example (hidden)", s.ForPrivate("cp-1.lab", "running").String("cp-1.lab.example running"))
}

func TestScrubber_AKeyIsNeverPublic(t *testing.T) {
	const key = "0123456789abcdef"
	s := New()
	s.AddPrivate(key)
	s.SetPublic("prod", []string{key, "abcdef." + key})
	s.Add(key)
	require.Equal(t, "(hidden) abcdef.(hidden)", s.String(key+" abcdef."+key))
}

func TestScrubber_AValueIsPublicWhileASourceHasIt(t *testing.T) {
	const value = "vpn.example"
	s := New()
	s.AddPrivate(value)
	s.SetPublic("prod", []string{value})
	s.SetPublic("staging", []string{value, "other.example"})
	s.SetPublic("prod", nil)
	require.Equal(t, value, s.String(value))
	s.SetPublic("staging", []string{"other.example"})
	require.Equal(t, Hidden, s.String(value))
	s.SetPublic("prod", []string{value})
	require.Equal(t, value, s.String(value))
}

func TestScrubber_ListsPublicValuesOnDemand(t *testing.T) {
	s, calls := New(), 0
	s.AddPrivate("vpn.example", "nas.example")
	s.SetPublicOnDemand("fleet", func() []string {
		calls++
		return []string{"vpn.example"}
	})
	require.Equal(t, "nothing private", s.String("nothing private"))
	require.Zero(t, calls)
	require.Equal(t, "vpn.example (hidden)", s.Text("vpn.example nas.example"))
	require.Equal(t, 1, calls)
	s.SetPublicOnDemand("fleet", func() []string { return []string{"nas.example"} })
	require.Equal(t, "(hidden) nas.example", s.String("vpn.example nas.example"))
}

func TestScrubber_HidesNothingInsideALongerAddress(t *testing.T) {
	s := New()
	s.AddPrivate("10.0.2.1", "fd00:1::1", "https://10.0.3.1", "10.0.4.1:500", "10.0.0.0/2")
	for _, text := range []string{
		"10.0.2.11", "10.0.2.12/32", "110.0.2.1", "dial 10.0.2.100:50000", "fd00:1::12: refused", "[fd00:1::1:2]:6443",
		"ip:2001:fd00:1::1", "fd00:1::1:a2", "fd00:1::1:2:3", "https://10.0.3.12:6443", "10.0.4.1:50000", "10.0.0.0/24",
	} {
		require.Equal(t, text, s.String(text))
	}
	for text, want := range map[string]string{
		"at 10.0.2.1.":       "at (hidden).",
		"10.0.2.1:53":        "(hidden):53",
		"10.0.2.1/32":        "(hidden)/32",
		"10.0.2.1.53":        "(hidden).53",
		"dns%2010.0.2.1":     "dns%20(hidden)",
		"10.0.2.11,10.0.2.1": "10.0.2.11,(hidden)",
		"ip:fd00:1::1: down": "ip:(hidden): down",
		"{Source:fd00:1::1}": "{Source:(hidden)}",
		"node:fd00:1::1":     "node:(hidden)",
		"[fd00:1::1]:6443":   "[(hidden)]:6443",
		"fd00:1::1:6443":     "(hidden):6443",
		"fd00:1::1:53: down": "(hidden):53: down",
		"fd00:1::1:51820":    "(hidden):51820",
	} {
		require.Equal(t, want, s.String(text))
	}
}
