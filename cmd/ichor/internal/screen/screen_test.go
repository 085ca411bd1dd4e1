package screen

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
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
		"a path":           {"see clusters/production/patches/controlplane/firewall.yaml now", "see\n  clusters/production/patches/controlplane/firewall.yaml\n  now"},
		"a quoted value":   {`the next backup is scheduled at "30 4 * * *" today`, "the next backup is scheduled at\n  \"30 4 * * *\" today"},
		"a long quotation": {`said "the machine has not answered since its last reboot"`, "said \"the machine has not answered since\n  its last reboot\""},
		"apostrophes":      {"the machine's config and the users' keys don't match", "the machine's config and the users' keys\n  don't match"},
		"a command line":   {"    ichor node reboot cp-1 --cluster production --follow", "    ichor node reboot cp-1 --cluster production --follow"},
		"a command with a message": {
			"  git commit -m 'prod: accept the loss, and continue'", "  git commit -m 'prod: accept the loss, and continue'"},
		"a quoted command": {
			"run 'ichor node reboot cp-1 --cluster production --follow', and wait",
			"run\n  'ichor node reboot cp-1 --cluster production --follow',\n  and wait"},
		"a quoted command with a quoted argument": {
			"run 'ichor status --fleet 'my fleet' --state file:///var/lib/ichor' again",
			"run\n  'ichor status --fleet 'my fleet' --state file:///var/lib/ichor'\n  again"},
		"a command after a colon": {
			"to open it, run: age -d -i key.txt -o support.zip support.zip.age",
			"to open it, run:\n  age -d -i key.txt -o support.zip support.zip.age"},
		"a sentence about a program": {
			"ichor: git push failed: the remote has refused the branch", "ichor: git push failed: the remote has\n  refused the branch"},
		"an excerpt":          {"    12 |   schedule: 30 4 * * * and much more text", "    12 |   schedule: 30 4 * * * and much more text"},
		"a continued command": {"ichor init \\\n  --control-plane cp-1=10.0.0.11 --worker w-1=10.0.0.21", "ichor init \\\n  --control-plane cp-1=10.0.0.11 --worker w-1=10.0.0.21"},
		"a size":              {"the newest snapshot of production: 80.0 KiB;", "the newest snapshot of production:\n  80.0 KiB;"},
		"a prompt":            {"Apply this commit to the cluster production? [y/N] ", "Apply this commit to the cluster\nproduction? [y/N] "},
		"colors":              {"\x1b[31merror\x1b[0m: this line has forty columns of it", "\x1b[31merror\x1b[0m: this line has forty columns of it"},
		"wide characters":     {"by 漢字漢字漢字漢字漢字 漢字漢字漢字漢字漢字", "by 漢字漢字漢字漢字漢字\n  漢字漢字漢字漢字漢字"},
		"a line in progress":  {"\r\x1b[Kreading a snapshot with a long name: 1 MiB of 9 MiB", "\r\x1b[Kreading a snapshot with a long name: 1 MiB of 9 MiB"},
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

func TestUnwrap(t *testing.T) {
	got := Unwrap("One\nsentence, with\n--flag.\n\nA list:\n  a  first\n  b  second\n- item\n- item\nEnd")
	if want := "One sentence, with --flag.\n\nA list:\n  a  first\n  b  second\n- item\n- item End"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyTerminalsAreWrapped(t *testing.T) {
	line := strings.Repeat("word ", 50) + "\n"
	file, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if Open(file) != io.Writer(file) || SizeOf(file) != nil {
		t.Error("a file was taken for a terminal")
	}
	var out strings.Builder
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
		"lists the fields": {50, nil, `  NAME     cp-1
  ADDRESS  2001:db8:1234:5678::11
  ROLE     controlplane
  REASON   Ready

  NAME    w-1
  ROLE    worker
  REASON  waiting for the pods of two workloads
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
		text = strings.ToValidUTF8(text, "?") // Callers print only valid text.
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

func TestWriter_KeepsTheLinesOfADiff(t *testing.T) {
	const diff = "    @@ -1,2 +1,2 @@\n" +
		"         motd: a line of context that is wider than the terminal\n" +
		"    -    args: one two three four five six seven eight\n" +
		"    +    args: one two three four five six seven eight nine\n"
	var out strings.Builder
	fmt.Fprint(terminal(&out, 40), diff+"  note: the text that follows a diff is wrapped again\n")
	if want := diff + "  note: the text that follows a diff is\n    wrapped again\n"; out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}
