package diagnose

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/bpf"

	"ichor.maesh.dev/talos"
)

// onlyIPv6 is the output of 'tcpdump -dd -y EN10MB ip6'.
const onlyIPv6 = `{ 0x28, 0, 0, 0x0000000c },
{ 0x15, 0, 1, 0x000086dd },
{ 0x6, 0, 0, 0x00040000 },
{ 0x6, 0, 0, 0x00000000 },
`

func TestParseFilter_Errors(t *testing.T) {
	const ret = "{ 0x6, 0, 0, 0 },\n"
	for text, want := range map[string]string{
		" \n":                                  "the filter is empty",
		"port 53":                              "line 1: expected an instruction",
		ret + "\n{ 0x6, 256, 0, 0 },":          "line 3: field 2 must be a number of at most 8 bits",
		"{ 0x28, 0, 0, 12 },":                  "line 1: the last instruction must be a return",
		"{ 0x15, 0, 1, 0 },\n" + ret:           "line 1: the jump leaves the filter",
		"{ 0x5, 0, 0, 0xffffffff },\n" + ret:   "line 1: the jump leaves the filter",
		strings.Repeat(ret, maxInstructions+1): "line 4001: a filter may have at most 4000 instructions",
	} {
		_, err := ParseFilter(text)
		require.ErrorContains(t, err, want)
	}
}

func FuzzParseFilter(f *testing.F) {
	f.Add(onlyIPv6)
	f.Fuzz(func(t *testing.T, text string) {
		program, err := ParseFilter(text)
		if err != nil {
			return
		}
		var printed strings.Builder
		for _, i := range program {
			fmt.Fprintf(&printed, "{ 0x%x, %d, %d, 0x%08x },\n", i.Op, i.Jt, i.Jf, i.K)
		}
		again, err := ParseFilter(printed.String())
		require.NoError(t, err)
		require.Equal(t, program, again)
	})
}

func packet(rawIP, v6 bool, protocol byte, source, destination uint16) []byte {
	ethernet, ip := append(make([]byte, 12), 0x08, 0x00), make([]byte, 24) // with an IP option
	ip[0], ip[9] = 0x46, protocol
	if v6 {
		ethernet, ip = append(make([]byte, 12), 0x86, 0xdd), make([]byte, 40)
		ip[0], ip[6] = 0x60, protocol
	}
	if rawIP {
		ethernet = nil
	}
	return slices.Concat(ethernet, ip, binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, source), destination))
}

func TestWithoutTalosAPI(t *testing.T) {
	const tcp, udp = 6, 17
	keeps := func(filter []bpf.RawInstruction, rawIP bool, packet []byte) bool {
		raw, err := withoutTalosAPI(filter, rawIP)
		require.NoError(t, err)
		program, _ := bpf.Disassemble(raw)
		vm, err := bpf.NewVM(program)
		require.NoError(t, err)
		kept, err := vm.Run(packet)
		require.NoError(t, err)
		return kept > 0
	}
	filter, err := ParseFilter(onlyIPv6)
	require.NoError(t, err)
	for _, v6 := range []bool{false, true} {
		for _, rawIP := range []bool{false, true} {
			require.False(t, keeps(nil, rawIP, packet(rawIP, v6, tcp, 50000, 1)))
			require.False(t, keeps(nil, rawIP, packet(rawIP, v6, tcp, 1, 50000)))
			require.True(t, keeps(nil, rawIP, packet(rawIP, v6, tcp, 1, 6443)))
			require.True(t, keeps(nil, rawIP, packet(rawIP, v6, udp, 1, 50000)))
		}
		require.False(t, keeps(filter, false, packet(false, v6, tcp, 1, 50000)))
		require.Equal(t, v6, keeps(filter, false, packet(false, v6, tcp, 1, 6443)))
	}
	require.True(t, keeps(nil, false, append(make([]byte, 12), 0x08, 0x06)), "ARP")
}

func TestSelectContainer(t *testing.T) {
	all := []talos.Container{
		{ID: "other", Pod: "tenant/api", Name: "kube-apiserver"},
		{ID: "old", Pod: "kube-system/kube-apiserver-cp-1", Name: "kube-apiserver", Exited: true},
		{ID: "new", Pod: "kube-system/kube-apiserver-cp-1", Name: "kube-apiserver"},
		{ID: "a", Pod: "kube-system/coredns-a", Name: "dns", Exited: true},
		{ID: "b", Pod: "kube-system/coredns-b", Name: "dns"},
	}
	id := func(name string, previous bool) string {
		c, err := selectContainer(all, name, previous)
		require.NoError(t, err)
		return c.ID
	}
	require.Equal(t, "new", id("kube-apiserver", false))
	require.Equal(t, "old", id("kube-apiserver", true))
	require.Equal(t, "a", id("kube-system/coredns-a:dns", false))
	require.Empty(t, id("missing", false))
	_, err := selectContainer(all, "dns", false)
	require.ErrorContains(t, err, "several pods")
}
