package diagnose

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"golang.org/x/net/bpf"

	"ichor.maesh.dev/talos"
)

// maxInstructions leaves room for withoutTalosAPI within the kernel's limit of 4096.
const maxInstructions = 4000

var instructionLine = regexp.MustCompile(`^\{\s*(\w+),\s*(\w+),\s*(\w+),\s*(\w+)\s*\},?$`)

// ParseFilter reads the output of 'tcpdump -dd'.
func ParseFilter(text string) ([]bpf.RawInstruction, error) {
	var program []bpf.RawInstruction
	var lines []int
	for n, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		match := instructionLine.FindStringSubmatch(line)
		if match == nil {
			return nil, fmt.Errorf("line %d: expected an instruction such as { 0x6, 0, 0, 0x00040000 },", n+1)
		}
		var fields [4]uint64
		for k, bits := range []int{16, 8, 8, 32} {
			var err error
			if fields[k], err = strconv.ParseUint(match[k+1], 0, bits); err != nil {
				return nil, fmt.Errorf("line %d: field %d must be a number of at most %d bits", n+1, k+1, bits)
			}
		}
		if len(program) == maxInstructions {
			return nil, fmt.Errorf("line %d: a filter may have at most %d instructions", n+1, maxInstructions)
		}
		program = append(program, bpf.RawInstruction{Op: uint16(fields[0]), Jt: uint8(fields[1]), Jf: uint8(fields[2]), K: uint32(fields[3])})
		lines = append(lines, n+1)
	}
	if len(program) == 0 {
		return nil, errors.New("the filter is empty")
	}
	const classMask, jumpClass, returnClass = 0x07, 0x05, 0x06
	for n, i := range program {
		skip := uint32(max(i.Jt, i.Jf))
		if i.Op == jumpClass { // unconditional
			skip = i.K
		}
		switch left := uint32(len(program) - 1 - n); {
		case left == 0 && i.Op&classMask != returnClass:
			return nil, fmt.Errorf("line %d: the last instruction must be a return", lines[n])
		case i.Op&classMask == jumpClass && skip >= left:
			return nil, fmt.Errorf("line %d: the jump leaves the filter", lines[n])
		}
	}
	return program, nil
}

// withoutTalosAPI returns a filter that drops the Talos API's traffic, and leaves other packets to
// filter, if there is one. Otherwise each captured packet would cause another.
func withoutTalosAPI(filter []bpf.RawInstruction, rawIP bool) ([]bpf.RawInstruction, error) {
	const tcp, port = 6, constants.ApidPort
	var protocol bpf.Instruction = bpf.LoadAbsolute{Off: 12, Size: 2}
	var ip, mask, v4, v6 uint32 = 14, 0xffff, 0x0800, 0x86dd
	if rawIP {
		protocol, ip, mask, v4, v6 = bpf.LoadAbsolute{Size: 1}, 0, 0xf0, 0x40, 0x60
	}
	// Jumps are relative, so the filter can follow as it is. It starts at 18.
	program, err := bpf.Assemble([]bpf.Instruction{
		0:  protocol,
		1:  bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: mask},
		2:  bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: v4, SkipTrue: 6}, // to 9
		3:  bpf.LoadAbsolute{Off: ip + 9, Size: 1},
		4:  bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: tcp, SkipTrue: 13}, // to the filter
		5:  bpf.LoadAbsolute{Off: ip + 6, Size: 2},
		6:  bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: 0x1fff, SkipTrue: 11}, // A later fragment has no ports.
		7:  bpf.LoadMemShift{Off: ip},
		8:  bpf.Jump{Skip: 4},                                        // to 13
		9:  bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: v6, SkipTrue: 8}, // to the filter
		10: bpf.LoadAbsolute{Off: ip + 6, Size: 1},
		11: bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: tcp, SkipTrue: 6}, // to the filter
		12: bpf.LoadConstant{Dst: bpf.RegX, Val: 40},
		13: bpf.LoadIndirect{Off: ip, Size: 2},
		14: bpf.JumpIf{Cond: bpf.JumpEqual, Val: port, SkipTrue: 2}, // to 17
		15: bpf.LoadIndirect{Off: ip + 2, Size: 2},
		16: bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: port, SkipTrue: 1},
		17: bpf.RetConstant{Val: 0},
		18: bpf.RetConstant{Val: talos.MaxPacket},
	})
	if err != nil || len(filter) == 0 {
		return program, err
	}
	return append(program[:18], filter...), nil
}
