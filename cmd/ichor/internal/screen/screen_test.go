package screen

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"ichor.maesh.dev/internal/text/printable"
)

func terminal(out io.Writer, columns int) io.Writer {
	return New(out, func() (int, int) { return columns, 24 })
}

func TestWrap(t *testing.T) {
	for name, c := range map[string]struct{ line, want string }{
		"a line that fits": {"  short  and aligned ", "  short  and aligned "},
		"an item":          {"  cause: the machine has not answered since its last reboot", "  cause: the machine has not answered\n    since its last reboot"},
		"a paragraph":      {"The machine has not answered since its last reboot.", "The machine has not answered since its\nlast reboot."},
		"aligned columns":  {"FAIL  git  the branch main does not exist in the repository", "FAIL  git  the branch main does not\n           exist in the repository"},
		"a path":           {"see clusters/production/patches/control-plane/firewall.yaml now", "see\n  clusters/production/patches/control-plane/firewall.yaml\n  now"},
		"a quoted value":   {`the next backup is scheduled at "30 4 * * *" today`, "the next backup is scheduled at\n  \"30 4 * * *\" today"},
		"apostrophes":      {"the machine's config and the users' keys don't match", "the machine's config and the users'\n  keys don't match"},
		"two quoted commands": {
			"run 'ichor node reboot cp-1 --cluster production --follow', or `git fetch --unshallow origin main`",
			"run\n  'ichor node reboot cp-1 --cluster production --follow',\n  or `git fetch --unshallow origin main`"},
		"a quoted command with quoted arguments": {
			`run 'ichor status --fleet 'bob'\''s fleet' --reason='a  b' --path 'c d'' again`,
			"run\n" + `  'ichor status --fleet 'bob'\''s fleet' --reason='a  b' --path 'c d''` + "\n  again"},
		"a prompt":           {"Apply this commit to the cluster production? [y/N] ", "Apply this commit to the cluster\nproduction? [y/N] "},
		"a line in progress": {"\r\x1b[Kreading a snapshot with a long name: 1 MiB of 9 MiB", "\r\x1b[Kreading a snapshot with a long name: 1 MiB of 9 MiB"},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			if n, err := io.WriteString(terminal(&out, 40), c.line); err != nil || n != len(c.line) {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(c.line), err)
			}
			if out.String() != c.want {
				t.Errorf("got\n%s\nwant\n%s", out.String(), c.want)
			}
		})
	}
}

func TestOnlyTerminalsAreWrapped(t *testing.T) {
	line := strings.Repeat("word ", 50) + "\n"
	var out strings.Builder
	if New(&out, nil) != io.Writer(&out) || SizeOf(&out) != nil {
		t.Error("a file was taken for a terminal")
	}
	for name, w := range map[string]io.Writer{
		"verbatim": Verbatim(terminal(&out, 80)), "unknown width": terminal(&out, 0), "too narrow": terminal(&out, 10),
	} {
		out.Reset()
		fmt.Fprint(w, line)
		if out.String() != line || SizeOf(w) == nil {
			t.Errorf("%s: got %q", name, out.String())
		}
	}
}

func TestTable(t *testing.T) {
	const rows = "  NAME\tADDRESS\tROLE\tREASON\n" +
		"  cp-1\t2001:db8:1234:5678::11\tcontrolplane\tReady\n" +
		"  w-1\t-\tworker\twaiting for the pods of two workloads\n"
	const whole = `  NAME  ADDRESS                 ROLE          REASON
  cp-1  2001:db8:1234:5678::11  controlplane  Ready
  w-1   -                       worker        waiting for the pods of two workloads
`
	for name, c := range map[string]struct {
		columns  int
		optional []string
		want     string
	}{
		"a pipe":          {0, []string{"ADDRESS"}, whole},
		"a wide terminal": {100, []string{"ADDRESS"}, whole},
		"omits only what it must": {66, []string{"ADDRESS", "ROLE"}, `  NAME  ROLE          REASON
  cp-1  controlplane  Ready
  w-1   worker        waiting for the pods of two workloads
`},
		"wraps the last column": {72, nil, `  NAME  ADDRESS                 ROLE          REASON
  cp-1  2001:db8:1234:5678::11  controlplane  Ready
  w-1   -                       worker        waiting for the pods of
                                              two workloads
`},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			w := io.Writer(&out)
			if c.columns > 0 {
				w = terminal(w, c.columns)
			}
			table := NewTable(w, c.optional...)
			fmt.Fprint(table, rows)
			if err := table.Flush(); err != nil || out.String() != c.want {
				t.Errorf("got %v\n%s\nwant\n%s", err, out.String(), c.want)
			}
		})
	}
}

// FuzzWrap checks that wrapping changes only the spaces between words, and that a table takes any text.
func FuzzWrap(f *testing.F) {
	f.Add("  cause: run 'ichor node reboot 'a b' --follow', or \"wait for it\"  then: git push origin main", uint8(0))
	f.Add(strings.Repeat(" ", 90)+"deep\tcell\n"+strings.Repeat("x ", 90), uint8(20))
	f.Fuzz(func(t *testing.T, text string, extra uint8) {
		text = printable.Lines(text) // Callers print only such text.
		var out strings.Builder
		w := terminal(&out, minColumns+int(extra))
		fmt.Fprint(w, text)
		if got, want := strings.Join(strings.Fields(out.String()), " "), strings.Join(strings.Fields(text), " "); got != want {
			t.Errorf("the words changed from %q to %q", want, got)
		}
		table := NewTable(w, "a")
		fmt.Fprint(table, text)
		if err := table.Flush(); err != nil {
			t.Error(err)
		}
	})
}
