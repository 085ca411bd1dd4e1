package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"ichor.maesh.dev/test/support/cienv"
)

// Exit codes: 0 every part was seen to work, 1 a part failed (and is named), 2 its flags make no sense.
func main() {
	var opts options
	flag.StringVar(&opts.binaries, "bin", "bin", "directory that contains ichor and talossim")
	flag.StringVar(&opts.state, "state", "file", "state backend: file, or s3 for a local S3 server")
	flag.BoolVar(&opts.keep, "keep", false, "keep running at the end, and print the paths and addresses")
	flag.BoolVar(&opts.tour, "tour", false, "run the long tour instead of the short story")
	flag.StringVar(&opts.first, "first", "127.0.10.1", "address of the first simulated node")
	flag.IntVar(&opts.timeScale, "time-scale", 10, "speed-up factor of the simulated nodes")
	flag.Parse()
	if err := opts.check(flag.Args()); err != nil {
		fmt.Fprintf(os.Stderr, "demo: %v\n", err)
		os.Exit(2)
	}
	// What is set for another fleet, a demo of before among them, is not meant for this one.
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "ICHOR_") {
			_ = os.Unsetenv(name)
		}
	}
	_ = os.Setenv("ICHOR_CONFIG", "none")
	cienv.Clear()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, opts); err != nil {
		if errors.Is(err, context.Canceled) {
			fmt.Fprintln(os.Stderr, "\ndemo: stopped")
			os.Exit(1)
		}
		fmt.Fprintf(os.Stderr, "\ndemo: %v\n", err)
		os.Exit(1)
	}
}

type options struct {
	binaries  string
	state     string
	keep      bool
	tour      bool
	first     string
	timeScale int
}

// check refuses what would be another demo than the one that was asked for.
func (o options) check(rest []string) error {
	switch {
	case o.state != "file" && o.state != "s3":
		return fmt.Errorf("unknown -state %s; use file or s3", o.state)
	case o.timeScale < 1:
		return fmt.Errorf("-time-scale %d must be at least 1", o.timeScale)
	case len(rest) > 0:
		return fmt.Errorf("unexpected argument %s", rest[0])
	}
	return nil
}
