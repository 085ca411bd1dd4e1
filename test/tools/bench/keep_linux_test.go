package main

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// keepEnv names a new directory for BenchmarkKeep.
const keepEnv = "ICHOR_BENCH_KEEP"

// BenchmarkKeep generates the fleets and serves their store until it is interrupted, so that commands can be profiled by hand.
func BenchmarkKeep(b *testing.B) {
	dir := os.Getenv(keepEnv)
	if !filepath.IsAbs(dir) {
		b.Skipf("set %s to the absolute path of a new directory", keepEnv)
	}
	store := startStore(b, dir)
	for _, s := range []shape{newFleet, oldFleet, oldThree} {
		f := generateFleet(b, dir, store, s)
		script := fmt.Sprintf("export %s\ncd %s\nrequests() { curl -s %s/sequence; }\n", strings.Join(f.environment(), " "), f.checkout(), store.url)
		writeFile(b, f.dir+".env", []byte(script))
		fmt.Printf("# To use this fleet, run: . %s.env\n%s\n", f.dir, script)
	}
	ctx, stop := signal.NotifyContext(b.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	fmt.Println("# `requests` prints the requests in sequence since its last call. Press Ctrl-C to stop the store.")
	<-ctx.Done()
	b.SkipNow()
}
