package tier

import (
	"fmt"
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

// recorder reports how a test would have ended.
type recorder struct {
	testing.TB
	end chan string
}

func (r recorder) Skip(args ...any) {
	r.end <- "skip: " + fmt.Sprint(args...)
	runtime.Goexit()
}

func (r recorder) Fatalf(format string, args ...any) {
	r.end <- "fail: " + fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestNeed(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	need := func(otherNames ...string) string {
		r := recorder{t, make(chan string)}
		go func() { r.end <- Need(r, "no-such-program", otherNames...) }()
		return <-r.end
	}
	t.Setenv("CI", "")
	require.Equal(t, "skip: missing program: no-such-program", need())
	t.Setenv("CI", "1")
	require.Contains(t, need(), "fail: no-such-program is not installed")
	require.Equal(t, self, need(self))
}
