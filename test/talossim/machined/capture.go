package machined

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"golang.org/x/net/bpf"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// publishLinks shows a loopback interface, eth0 with the machine's address, and eth1 if it has a second one.
func (m *Machine) publishLinks() {
	links := map[string]netip.Prefix{"lo": netip.MustParsePrefix("::1/128"), "eth0": netip.PrefixFrom(m.cfg.Address, 24)}
	if m.cfg.SecondAddress.IsValid() {
		links["eth1"] = netip.PrefixFrom(m.cfg.SecondAddress, 24)
	}
	for name, prefix := range links {
		link := network.NewLinkStatus(network.NamespaceName, name)
		spec := link.TypedSpec()
		spec.Type, spec.MTU, spec.LinkState, spec.OperationalState = nethelpers.LinkEther, 1500, true, nethelpers.OperStateUp
		if name == "lo" {
			spec.Type, spec.MTU, spec.OperationalState = nethelpers.LinkLoopbck, 65536, nethelpers.OperStateUnknown
		} else if name == "eth0" {
			spec.AltNames = []string{"enp1s0"}
		}
		m.put(link)
		address := network.NewAddressStatus(network.NamespaceName, network.AddressID(name, prefix))
		address.TypedSpec().Address, address.TypedSpec().LinkName = prefix, name
		m.put(address)
	}
}

// PacketCapture runs the filter over synthetic traffic: each second, one segment to the Kubernetes
// API and one of the capture's own stream. Like Talos, it sends a record's header and data apart.
func (a *api) PacketCapture(in *machine.PacketCaptureRequest, srv grpc.ServerStreamingServer[common.Data]) error {
	if _, found := get(srv.Context(), a.m.st, network.NewLinkStatus(network.NamespaceName, in.GetInterface())); !found {
		return status.Errorf(codes.NotFound, "interface %q not found", in.GetInterface())
	}
	filter, err := captureFilter(in.GetBpfFilter())
	if err != nil {
		return fmt.Errorf("error setting BPF filter: %w", err)
	}
	const nanosecondMagic, version, ethernet = 0xa1b23c4d, 4<<16 | 2, 1
	err = srv.Send(pcapWords(nanosecondMagic, version, 0, 0, cmp.Or(in.GetSnapLen(), 4096), ethernet))
	for err == nil {
		for _, frame := range [][]byte{tcpFrame(a.m.cfg.Address, constants.ApidPort, 40000), tcpFrame(a.m.cfg.Address, 40001, 6443)} {
			keep, _ := filter.Run(frame)
			if keep = min(keep, len(frame)); keep == 0 {
				continue
			}
			now := a.m.pace.Clock.Now()
			header := pcapWords(uint32(now.Unix()), uint32(now.Nanosecond()), uint32(keep), uint32(len(frame)))
			if err := cmp.Or(srv.Send(header), srv.Send(&common.Data{Bytes: frame[:keep]})); err != nil {
				return err
			}
		}
		err = a.m.pace.Sleep(srv.Context(), time.Second)
	}
	return err
}

func captureFilter(raw []*machine.BPFInstruction) (*bpf.VM, error) {
	program := []bpf.Instruction{bpf.RetConstant{Val: 1 << 18}}
	if len(raw) > 0 {
		program = nil
	}
	for _, i := range raw {
		program = append(program, bpf.RawInstruction{Op: uint16(i.GetOp()), Jt: uint8(i.GetJt()), Jf: uint8(i.GetJf()), K: i.GetK()}.Disassemble())
	}
	return bpf.NewVM(program)
}

func pcapWords(words ...uint32) *common.Data {
	var data []byte
	for _, word := range words {
		data = binary.LittleEndian.AppendUint32(data, word)
	}
	return &common.Data{Bytes: data}
}

// tcpFrame is an empty ACK to 192.0.2.1, without checksums.
func tcpFrame(from netip.Addr, source, destination uint16) []byte {
	return slices.Concat(
		[]byte{2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2, 0x08, 0x00},
		[]byte{0x45, 0, 0, 40, 0, 0, 0x40, 0, 64, 6, 0, 0}, from.AsSlice(), []byte{192, 0, 2, 1},
		binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, source), destination),
		[]byte{0, 0, 0, 1, 0, 0, 0, 1, 0x50, 0x10, 0xff, 0xff, 0, 0, 0, 0},
	)
}
