package talos

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"golang.org/x/net/bpf"
)

// MaxPacket is the most bytes of a packet that a capture keeps, as in tcpdump.
const MaxPacket = 256 << 10

// CaptureRequest describes a packet capture.
type CaptureRequest struct {
	Interface   string
	Promiscuous bool
	Filter      []bpf.RawInstruction
	// Count, if positive, ends the capture after that many packets.
	Count int
	// Limit is the most bytes to read.
	Limit int64
}

// Capture writes packets to w in pcap format until ctx ends, and returns their number. It writes
// only whole records, so the file is valid after any error, including [ErrStreamLimit]. Packets are
// not redacted. It requires [RoleOperator].
func (s *Session) Capture(ctx context.Context, r CaptureRequest, w io.Writer) (packets int, err error) {
	const doing = "capturing packets"
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request := &machineapi.PacketCaptureRequest{Interface: r.Interface, Promiscuous: r.Promiscuous, SnapLen: MaxPacket}
	for _, i := range r.Filter {
		request.BpfFilter = append(request.BpfFilter, &machineapi.BPFInstruction{Op: uint32(i.Op), Jt: uint32(i.Jt), Jf: uint32(i.Jf), K: i.K})
	}
	stream, err := s.machine.PacketCapture(ctx, request)
	if err != nil {
		return 0, s.failed(doing, err)
	}
	packets, err = copyPackets(w, &boundedStream{stream: stream, left: r.Limit}, r.Count)
	return packets, s.streamFailed(doing, err)
}

var errNotPcap = errors.New("the node sent an invalid capture")

func copyPackets(w io.Writer, from io.Reader, count int) (packets int, err error) {
	const fileHeader, recordHeader, microseconds, nanoseconds = 24, 16, 0xa1b2c3d4, 0xa1b23c4d
	r, record := bufio.NewReader(from), make([]byte, recordHeader+MaxPacket)
	if _, err := io.ReadFull(r, record[:fileHeader]); err != nil {
		return 0, err
	}
	if !slices.Contains([]uint32{microseconds, nanoseconds}, binary.LittleEndian.Uint32(record)) {
		return 0, errNotPcap
	}
	if _, err := w.Write(record[:fileHeader]); err != nil {
		return 0, err
	}
	for ; count <= 0 || packets < count; packets++ {
		if _, err := io.ReadFull(r, record[:recordHeader]); err != nil {
			return packets, err
		}
		size := binary.LittleEndian.Uint32(record[8:])
		if size > MaxPacket {
			return packets, errNotPcap
		}
		if _, err := io.ReadFull(r, record[recordHeader:recordHeader+size]); err != nil {
			return packets, err
		}
		if _, err := w.Write(record[:recordHeader+size]); err != nil {
			return packets, err
		}
	}
	return packets, nil
}
