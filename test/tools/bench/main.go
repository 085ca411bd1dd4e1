// Command bench runs the benchmarks of docs/dev/benchmarks.md and prints their tables.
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
	"strings"
)

type options struct{ only, log, from, write string }

func main() {
	var o options
	flag.StringVar(&o.only, "only", "", "run only the table of this name, or the rows whose title contains this text, ignoring case")
	flag.StringVar(&o.log, "log", "", "save the results to this file, in Go's benchmark format")
	flag.StringVar(&o.from, "from", "", "read the results from this log instead of measuring")
	flag.StringVar(&o.write, "write", "", "replace each table in this page whose rows were all measured")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	wanted := choose(o.only)
	var all []row
	for _, t := range wanted {
		all = append(all, t.rows...)
	}
	if len(all) == 0 {
		return fmt.Errorf("no table is named %q, and no row's title contains it", o.only)
	}
	log, failed := collect(ctx, o, all)
	if len(log) == 0 {
		return failed
	}
	results := parseLog(string(log))
	complete := failed == nil
	for _, t := range wanted {
		fmt.Println(results.table(t.rows))
		if o.write != "" && t.name != "" && complete {
			failed = errors.Join(failed, writePage(o.write, t, results))
		}
	}
	return failed
}

// choose returns all tables, or the one with a name, or else a nameless one of the rows whose title contains the text.
func choose(only string) []table {
	if only == "" {
		return tables
	}
	var matching table
	for _, t := range tables {
		if t.name == only {
			return []table{t}
		}
		for _, r := range t.rows {
			if strings.Contains(strings.ToLower(r.title), strings.ToLower(only)) {
				matching.rows = append(matching.rows, r)
			}
		}
	}
	return []table{matching}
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
