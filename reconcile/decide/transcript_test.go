package decide_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/decidetest"
)

var update = flag.Bool("update", false, "write what came out into the transcripts")

// TestTranscripts runs testdata/transcripts/*.txt: each is a story in plain sentences, what is done, and what must come of it. After
// a change of decisions run with -update and review the difference.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/transcripts/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			got := runTranscript(t, string(text))
			if *update {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			require.Equal(t, string(text), got)
		})
	}
}

// runTranscript runs the commands of a transcript and gives it with what came out.
func runTranscript(t *testing.T, text string) string {
	var out strings.Builder
	s := &decidetest.Story{T: t}
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	for n := 0; n < len(lines); n++ {
		line := lines[n]
		out.WriteString(line + "\n")
		if line != "----" {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
				s.Do(line)
			}
			continue
		}
		for n+1 < len(lines) && lines[n+1] != "" {
			n++
		}
		out.WriteString(s.Out.String())
		s.Out.Reset()
	}
	return out.String()
}
