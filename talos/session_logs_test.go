package talos

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/printable"
)

const logCanary = "canary-7f3a9c1e5b"

type chunkedData [][]byte

func (c *chunkedData) Recv() (*common.Data, error) {
	if len(*c) == 0 {
		return nil, io.EOF
	}
	chunk := (*c)[0]
	*c = (*c)[1:]
	return &common.Data{Bytes: chunk}, nil
}

func linesOfLog(text string, chunk int, limit int64, container bool) (lines []string, err error) {
	chunks := chunkedData(slices.Collect(slices.Chunk([]byte(text), chunk)))
	err = readLog(&boundedStream{stream: &chunks, left: limit}, container, scrub.New(logCanary), func(line string) { lines = append(lines, line) })
	return lines, err
}

func TestReadLog_Redacts(t *testing.T) {
	long := strings.Repeat("x", maxLogLine-5)
	for _, c := range []struct {
		name, log string
		container bool
		want      []string
	}{
		{"a secret", "a\t" + logCanary + "\r\n\nlast", false, []string{"a\t(hidden)", "", "last"}},
		{"escapes", "\x1b[2Jcanary-7f3a\x1b[0m9c1e5b\u202e\n", false, []string{"(hidden)"}},
		{"unknown credentials", "https://me:pw@host/?jointoken=abc&x=1\n", false, []string{"https://(hidden)@host/?jointoken=(hidden)&x=1"}},
		{"a long line", long + logCanary + "\nnext\n", false, []string{omittedLine, "next"}},
		{"partial records", "t1 stderr P canary-7f\nt2 stdout F other\nt3 stderr F 3a9c1e5b\n", true, []string{"t2 other", "t3 (hidden)"}},
		{"a last partial record", "t1 stderr P canary-7f\n", true, nil},
		{"long partial records", strings.Repeat("t stderr P "+long[:16<<10]+"\n", 6) + "t stderr F end\n", true, []string{"t " + omittedLine}},
	} {
		for _, chunk := range []int{1, 7, 1024} {
			lines, err := linesOfLog(c.log, chunk, 1<<20, c.container)
			require.ErrorIs(t, err, io.EOF)
			require.Equal(t, c.want, lines, c.name)
		}
	}
}

func TestReadLog_DropsLineAtLimit(t *testing.T) {
	log := "first\n" + logCanary + "\n"
	lines, err := linesOfLog(log, 4, int64(len(log)-2), false)
	require.ErrorIs(t, err, ErrStreamLimit)
	require.Equal(t, []string{"first"}, lines)
	_, err = linesOfLog(log, 4, int64(len(log)), false)
	require.ErrorIs(t, err, io.EOF)
}

func FuzzReadLog(f *testing.F) {
	f.Add("t stderr P a", "\nt stderr F \x1b[1m\n", uint8(3), true)
	f.Fuzz(func(t *testing.T, before, after string, chunk uint8, container bool) {
		lines, _ := linesOfLog(before+logCanary+after, int(chunk)+1, 1<<20, container)
		for _, line := range lines {
			require.NotContains(t, line, logCanary)
			require.Equal(t, printable.Lines(line), line)
		}
	})
}

// FuzzCopyPackets checks that a capture is cut only between records.
func FuzzCopyPackets(f *testing.F) {
	header := append(binary.LittleEndian.AppendUint32(nil, 0xa1b23c4d), make([]byte, 20)...)
	record := append(make([]byte, 8), 2, 0, 0, 0, 2, 0, 0, 0, 'h', 'i')
	whole := slices.Concat(header, record, record)
	for size := range len(whole) + 1 {
		f.Add(whole[:size])
	}
	f.Add(slices.Concat(header, bytes.Repeat([]byte{0xff}, 16)))
	f.Fuzz(func(t *testing.T, data []byte) {
		var out bytes.Buffer
		packets, err := copyPackets(&out, iotest.OneByteReader(bytes.NewReader(data)), 0)
		require.Error(t, err)
		require.True(t, bytes.HasPrefix(data, out.Bytes()))
		if bytes.HasPrefix(whole, data) && len(data) >= len(header) {
			require.Equal(t, (len(data)-len(header))/len(record), packets)
		}
		end := min(len(header), out.Len())
		for range packets {
			end += 16 + int(binary.LittleEndian.Uint32(data[end+8:]))
		}
		require.Equal(t, end, out.Len())
	})
}
