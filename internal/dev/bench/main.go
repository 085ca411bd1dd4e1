// Command bench runs the benchmarks of docs/dev/benchmarks.md and prints their table.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
)

type options struct{ only, log, from, write string }

func main() {
	var o options
	flag.StringVar(&o.only, "only", "", "run only the rows whose title contains this text, ignoring case")
	flag.StringVar(&o.log, "log", "", "save the results to this file, in Go's benchmark format")
	flag.StringVar(&o.from, "from", "", "read the results from this log instead of measuring")
	flag.StringVar(&o.write, "write", "", "replace the table in this page, if every row was measured")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	wanted := slices.DeleteFunc(slices.Clone(rows), func(r row) bool {
		return !strings.Contains(strings.ToLower(r.title), strings.ToLower(o.only))
	})
	if len(wanted) == 0 {
		return fmt.Errorf("no row's title contains %q", o.only)
	}
	log, failed := collect(ctx, o, wanted)
	if len(log) == 0 {
		return failed
	}
	results := parseLog(string(log))
	fmt.Print(results.table(wanted))
	if o.write != "" && failed == nil {
		return writePage(o.write, results)
	}
	return failed
}

// collect returns the log, including the results that precede an error.
func collect(ctx context.Context, o options, wanted []row) ([]byte, error) {
	if o.from != "" {
		return os.ReadFile(o.from)
	}
	var log bytes.Buffer
	out := io.MultiWriter(&log, os.Stderr)
	if o.log != "" {
		file, err := os.Create(o.log)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		out = io.MultiWriter(out, file)
	}
	err := measure(ctx, wanted, out)
	return log.Bytes(), errors.Join(err, ctx.Err())
}
