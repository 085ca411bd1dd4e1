package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mitchellh/go-wordwrap"
)

// columns is the width of the short demo.
const columns = 100

// print wraps text, and indents the further lines a little more.
func (d *demo) print(indent, text string) {
	wrapped := wordwrap.WrapString(text, uint(columns-len(indent)-2))
	fmt.Fprintln(d.out, indent+strings.ReplaceAll(wrapped, "\n", "\n  "+indent))
}

func (d *demo) narrate(text string) { d.print("   ", text) }

func (d *demo) showGit(ctx context.Context, args ...string) error {
	d.narrate("$ git " + strings.Join(args, " "))
	_, err := output(ctx, d.path("fleet"), "git", args...)
	return err
}

var timeOfDay = regexp.MustCompile(`^\d\d:\d\d:\d\d `)

// show runs ichor in the checkout, and prints the lines that match one of the patterns. It fails unless
// the command exits with code, and every pattern matches a line.
func (d *demo) show(ctx context.Context, code int, args []string, patterns ...string) error {
	_, err := d.showAndRead(ctx, code, args, patterns...)
	return err
}

// showAndRead is show, and also returns all that the command has printed.
func (d *demo) showAndRead(ctx context.Context, code int, args []string, patterns ...string) (string, error) {
	command := "ichor " + strings.Join(args, " ")
	d.narrate("$ " + command)
	ctx, cancel := context.WithTimeout(ctx, bringUpLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(d.opts.binaries, "ichor"), args...)
	cmd.Dir = d.path("fleet")
	cmd.Env = append(os.Environ(), d.settings()...)
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return "", err
	}
	var all strings.Builder
	missing := slices.Clone(patterns)
	lines := bufio.NewScanner(pipe)
	for lines.Scan() {
		fmt.Fprintln(&all, lines.Text())
		line := timeOfDay.ReplaceAllString(strings.TrimSpace(lines.Text()), "")
		matches := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(line) }
		if slices.ContainsFunc(patterns, matches) {
			d.print("     ", line)
		}
		missing = slices.DeleteFunc(missing, matches)
	}
	err = cmd.Wait()
	fmt.Fprintf(d.details, "$ %s\n%s", command, all.String())
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case cmd.ProcessState.ExitCode() != code:
		return "", errors.Join(fmt.Errorf("%s did not exit with code %d:\n%s", command, code, all.String()), err)
	case len(missing) > 0:
		return "", fmt.Errorf("%s printed no line that matches %q:\n%s", command, missing, all.String())
	}
	return all.String(), lines.Err()
}
