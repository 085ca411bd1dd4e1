package diagnose

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/talos"
)

// PrepareCapture checks a request, and adds the exclusion of the Talos API. The default interface
// is the one with the machine's address.
func (n *Node) PrepareCapture(ctx context.Context, r talos.CaptureRequest) (talos.CaptureRequest, error) {
	if n.session.Maintenance() {
		return r, failure.New(fmt.Errorf("%s is in maintenance mode, where Talos does not capture packets", n.target.Name),
			"run "+n.command("describe")+" to see its interfaces")
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	interfaces, err := n.session.Interfaces(ctx)
	if err != nil {
		return r, err
	}
	own := func(address string) bool { return strings.HasPrefix(address, n.target.Host()+"/") }
	var names []string
	for _, i := range interfaces {
		if i.Name == r.Interface || r.Interface == "" && slices.ContainsFunc(i.Addresses, own) {
			r.Interface = i.Name
			r.Filter, err = withoutTalosAPI(r.Filter, i.RawIP)
			return r, err
		}
		names = append(names, i.Name)
	}
	if err = fmt.Errorf("%s has no interface %s", n.target.Name, r.Interface); r.Interface == "" {
		err = fmt.Errorf("%s has no interface with the address %s", n.target.Name, n.target.Host())
	}
	return r, failure.New(err, n.cluster.Scrubber.Text("set --interface to one of: "+plural.List(names, 100)))
}

// Capture writes packets to w until the duration has passed or ctx is cancelled. The node must be
// connected with [secretbundle.RoleOperator].
func (n *Node) Capture(ctx context.Context, r talos.CaptureRequest, duration time.Duration, w io.Writer) (packets int, err error) {
	ctx, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	packets, err = n.session.Capture(ctx, r, w)
	// The node has the same deadline, and may reach it first.
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) && ctx.Err() != nil {
		err = nil
	}
	return packets, err
}
