package talos

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/talos/connection"
)

// Session is a single connection to one machine. It never reconnects: once the connection breaks,
// every call fails, so a request can only reach the boot that was observed over it. Every call
// requires a context with a deadline.
//
// Errors carry their gRPC code for [Classify]. Their messages contain neither secrets nor Talos's
// output about configs.
type Session struct {
	target      Target
	maintenance bool
	fingerprint string

	channel  *grpc.ClientConn
	machine  machineapi.MachineServiceClient
	state    cosiv1alpha1.StateClient
	scrubber *scrub.Scrubber

	mu      sync.Mutex
	configs map[string]knownConfig
	// addressLinks are those of the addresses that the machine last showed.
	addressLinks atomic.Pointer[addressLinks]
}

// Maintenance reports whether the machine is in maintenance mode, where the client is not
// authenticated and the machine is authenticated only by its fingerprint.
func (s *Session) Maintenance() bool { return s.maintenance }

// Fingerprint returns the fingerprint of the machine's certificate, in the format of
// TalosMachine.spec.fingerprint. In maintenance mode it changes on every boot and so serves as the
// boot ID.
func (s *Session) Fingerprint() string { return s.fingerprint }

// Close closes the connection. Requests already sent may still take effect.
func (s *Session) Close() error { return s.channel.Close() }

// failed gives the error of a call: what was being done, to which machine, and the node's words made harmless.
func (s *Session) failed(doing string, err error) error {
	return callError(s.scrubber, s.target, doing, err)
}

// ApplyMode selects how a config takes effect. Talos's zero value and AUTO are not offered because
// they can reboot the machine.
type ApplyMode string

// The modes of ApplyConfig.
const (
	// ApplyNoReboot updates the active and persistent configs immediately. The machine rejects it
	// if a reboot is required.
	ApplyNoReboot ApplyMode = "NO_REBOOT"
	// ApplyStaged updates only the persistent config, which becomes active on the next boot.
	ApplyStaged ApplyMode = "STAGED"
	// ApplyTry updates only the active config. The machine rolls it back after a timeout unless it
	// is confirmed with ApplyNoReboot.
	ApplyTry ApplyMode = "TRY"
)

// ResetRequest specifies what to wipe. Unlike Talos's request, whose zero value wipes everything,
// it requires explicit partitions or WholeDisk.
type ResetRequest struct {
	// Partitions are the labels to wipe, at least one (STATE, EPHEMERAL).
	Partitions []string
	// WholeDisk erases the whole system disk instead of Partitions. It is refused if Talos would erase another disk too.
	WholeDisk bool
	// ForEtcd is set if the purpose is to delete etcd's data. If that has its own partition, only that
	// is wiped, instead of Partitions.
	ForEtcd bool
	// Graceful makes a control plane leave etcd first. If that fails, nothing is wiped and no error
	// is reported.
	Graceful bool
	// Reboot restarts the machine afterwards instead of powering it off.
	Reboot bool
}

func (r ResetRequest) check() error {
	if len(r.Partitions) == 0 && !r.WholeDisk {
		return fmt.Errorf("a reset without partitions would wipe the whole disk; specify STATE, EPHEMERAL or both: %w", connection.ErrNotSent)
	}
	for _, label := range r.Partitions {
		if label != "STATE" && label != "EPHEMERAL" {
			return fmt.Errorf("resetting partition %q is not allowed; specify STATE, EPHEMERAL or both: %w", label, connection.ErrNotSent)
		}
	}
	return nil
}

// RebootMode is how a machine reboots.
type RebootMode string

// The reboot modes.
const (
	RebootDefault    RebootMode = "DEFAULT"    // kexec
	RebootPowercycle RebootMode = "POWERCYCLE" // through the firmware
)

func (m RebootMode) check() error {
	if m != RebootDefault && m != RebootPowercycle {
		return fmt.Errorf("mode %q is not allowed; use DEFAULT or POWERCYCLE: %w", m, connection.ErrNotSent)
	}
	return nil
}

// Stage is the lifecycle stage and readiness that a machine reports.
type Stage struct {
	Name string
	// Ready is meaningful only in the booting and running stages.
	Ready bool
	Unmet []string
}

// maxNodeText bounds one text from a node, in bytes.
const maxNodeText = 300

// fact returns a value that decisions depend on, without control characters but not redacted:
// encrypted patches also hold ordinary values, such as addresses and partition labels.
func (s *Session) fact(text string) string {
	if len(text) > maxNodeText {
		// Truncation could split a secret, which later redaction would then miss.
		return sane(s.scrubber, text)
	}
	return strings.TrimSpace(printable.Text(text))
}

// sane redacts and bounds free text from a node. Nothing may be decided on its result.
func sane(scrubber *scrub.Scrubber, text string) string {
	return printable.Shorten(strings.TrimSpace(scrubber.Text(text)), maxNodeText)
}
