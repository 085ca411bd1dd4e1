// Command skipped names the tests that were skipped because an optional program is missing, and
// how to install it. It reads the output of `go test -json` from the file that its argument names.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"slices"
	"strings"

	"ichor.maesh.dev/test/support/tier"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: skipped FILE")
	}
	events, err := os.Open(os.Args[1])
	if err == nil {
		err = report(os.Stdout, events)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func report(out io.Writer, events io.Reader) error {
	type test struct{ Package, Test string }
	missing, skipped := map[test]string{}, map[string][]string{}
	for decoder := json.NewDecoder(events); decoder.More(); {
		var event struct {
			test
			Action, Output string
		}
		if err := decoder.Decode(&event); err != nil {
			return fmt.Errorf("reading the test log: %w", err)
		}
		if _, program, found := strings.Cut(event.Output, tier.Missing); found {
			missing[event.test] = strings.TrimSpace(program)
		}
		if program := missing[event.test]; program != "" && event.Action == "skip" {
			skipped[program] = append(skipped[program], strings.TrimPrefix(event.Package, "ichor.maesh.dev/")+" "+event.Test)
		}
	}
	for _, program := range slices.Sorted(maps.Keys(skipped)) {
		slices.Sort(skipped[program])
		fmt.Fprintf(out, "SKIPPED because %s is not installed (%s):\n    %s\n",
			program, tier.InstallCommand(program), strings.Join(skipped[program], "\n    "))
	}
	return nil
}
