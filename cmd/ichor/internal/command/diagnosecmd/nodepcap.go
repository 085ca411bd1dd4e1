package diagnosecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/secretfile"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/diagnose"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
)

type pcapFlags struct {
	node        nodeFlags
	request     talos.CaptureRequest
	out, filter string
	duration    time.Duration
	maxMiB      int32
}

func NodePcapCommand(a *cli.App) *cobra.Command {
	f := &pcapFlags{}
	cmd := &cobra.Command{
		Use:   "pcap MACHINE --out FILE",
		Short: "Capture packets on a machine",
		Long: `Writes a pcap file for tcpdump or Wireshark. The capture ends at the first limit, or on Ctrl-C.
The Talos API's own traffic (TCP port 50000) is excluded.

Packets cannot be redacted, so the file has mode 0600. Treat it as a secret.`,
		Example: `  ichor node pcap w-1 --out ~/w-1.pcap
  ichor node pcap w-1 --interface enp1s0 --bpf "$(tcpdump -dd -y EN10MB port 53)" --out ~/dns.pcap`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPcapFlags(a, f, cmd.Flags().Changed("bpf")); err != nil {
				return err
			}
			return f.node.withNode(cmd.Context(), args[0], secretbundle.RoleOperator, func(n *diagnose.Node) error { return capture(cmd.Context(), a, f, n) })
		},
	}
	addNodeFlags(a, cmd, &f.node)
	flags := cmd.Flags()
	flags.StringVar(&f.out, "out", "", "file to create, or - for standard output (required)")
	flags.StringVarP(&f.request.Interface, "interface", "i", "", "network interface (default: the one with the machine's address)")
	flags.StringVar(&f.filter, "bpf", "", "compiled filter, as printed by 'tcpdump -dd'")
	flags.BoolVar(&f.request.Promiscuous, "promiscuous", false, "also capture packets for other hosts")
	flags.DurationVar(&f.duration, "duration", 30*time.Second, "stop after this long")
	flags.IntVar(&f.request.Count, "count", 0, "stop after this many packets (default: no limit)")
	flags.Int32Var(&f.maxMiB, "max-mib", 100, "stop at this file size, in MiB")
	return cmd
}

func checkPcapFlags(a *cli.App, f *pcapFlags, filtered bool) (err error) {
	switch {
	case f.out == "", f.out == "-" && a.PrintsToTerminal():
		return failure.New(errors.New("a capture needs a file or a pipe"), "set --out FILE")
	case f.duration <= 0 || f.maxMiB <= 0 || f.request.Count < 0:
		return failure.New(errors.New("--duration, --max-mib and --count must be positive"), "see 'ichor node pcap --help'")
	}
	f.request.Limit = int64(f.maxMiB) << 20
	if filtered { // An empty value means that tcpdump failed, and must not capture everything.
		if f.request.Filter, err = diagnose.ParseFilter(f.filter); err != nil {
			return failure.New(fmt.Errorf("--bpf: %w", err), `compile the expression, as in --bpf "$(tcpdump -dd -y EN10MB port 53)"`)
		}
	}
	return mustNotExist(f.out)
}

// mustNotExist fails before the work, rather than when its result is saved.
func mustNotExist(out string) error {
	if _, err := os.Lstat(out); err == nil && out != "-" {
		return failure.Refuse(fmt.Errorf("%s already exists", out), "set --out to a new file")
	}
	return nil
}

func capture(ctx context.Context, a *cli.App, f *pcapFlags, n *diagnose.Node) error {
	request, err := n.PrepareCapture(ctx, f.request)
	if err != nil {
		return err
	}
	var packets int
	var ended error
	write := func(w io.Writer) error {
		fmt.Fprintf(a.Err, "Capturing on %s for up to %s; press Ctrl-C to stop.\n", a.Clean(request.Interface), f.duration)
		if packets, ended = n.Capture(ctx, request, f.duration, w); packets > 0 {
			return nil // Keep what arrived before a failure.
		}
		return ended
	}
	if f.out == "-" {
		err = secretfile.Print(a.Data(), write)
	} else {
		err = secretfile.Write(f.out, false, write)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Err, "Wrote %s to %s. Packets are not redacted.\n", plural.Count(packets, "packet"), a.Clean(f.out))
	if errors.Is(ended, talos.ErrStreamLimit) {
		fmt.Fprintf(a.Err, "Stopped at --max-mib %d.\n", f.maxMiB)
		return nil
	}
	return ended
}
