package operationcmd

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
)

// opVerifyFlags are the command line of 'ichor operation verify'.
type opVerifyFlags struct {
	signers    cli.SignerFlags
	at, output string
	override   bool
}

// opVerifyAnswer is what 'ichor operation verify' says, and its -o json.
type opVerifyAnswer struct {
	File     string            `json:"file"`
	At       time.Time         `json:"at"`
	Accepted bool              `json:"accepted"`
	Name     string            `json:"name,omitempty"`
	Cluster  string            `json:"cluster,omitempty"`
	ID       string            `json:"clusterID,omitempty"`
	Kind     string            `json:"kind,omitempty"`
	Does     string            `json:"does,omitempty"`
	Digest   string            `json:"digest"`
	Expires  *time.Time        `json:"expiresAt,omitempty"`
	Signer   *opVerifySigner   `json:"signer,omitempty"`
	Refusals []opVerifyRefusal `json:"refusals"`
}

// opVerifySigner is whose signature it is.
type opVerifySigner struct {
	Principal   string               `json:"principal"`
	Fingerprint string               `json:"fingerprint"`
	Line        int                  `json:"line"`
	Namespace   string               `json:"namespace"`
	Certificate *opVerifyCertificate `json:"certificate,omitempty"`
}

type opVerifyCertificate struct {
	Serial      uint64    `json:"serial"`
	KeyID       string    `json:"keyID"`
	Authority   string    `json:"authority"`
	ValidBefore time.Time `json:"validBefore"`
}

type opVerifyRefusal struct {
	Reason  operation.Reason `json:"reason"`
	Message string           `json:"message"`
	Hint    string           `json:"hint"`
}

func opVerifyCommand(a *cli.App) *cobra.Command {
	f := &opVerifyFlags{}
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Verify the signature of an operation file",
		Long: `Checks FILE and FILE.sig against the allowed signers, as the agent does. Prints the signer and the
line that authorizes them, or the reasons for refusal.

It does not check the target (use 'ichor validate'), or whether the name was already used.`,
		Example: `  ichor operation verify operations/20261129-reboot-w1.yaml --allowed-signers ~/allowed_signers
  ichor operation verify operations/20261129-reboot-w1.yaml --allowed-signers ~/allowed_signers --at 2026-11-29T12:00:00Z`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return opVerify(a, f, args[0]) },
	}
	flags := cmd.Flags()
	f.signers.Add(flags)
	flags.StringVar(&f.at, "at", "", "verify as of this RFC 3339 time (default: now)")
	flags.BoolVar(&f.override, "override", false, "use the override namespace, to resume or cancel a destructive operation")
	cli.AddOutput(flags, &f.output, "text", "json")
	return cmd
}

func opVerify(a *cli.App, f *opVerifyFlags, file string) error {
	now := a.Clock.Now()
	if f.at != "" {
		at, err := time.Parse(time.RFC3339, f.at)
		if err != nil {
			return failure.New(fmt.Errorf("invalid --at %q", f.at), "use a time such as 2026-11-29T12:00:00Z")
		}
		now = at
	}
	signers, err := f.signers.MustLoad()
	if err != nil {
		return err
	}
	data, err := readOperation(file)
	if err != nil {
		return err
	}
	armoured, err := cli.ReadAtMost(file+operation.SignatureSuffix, cli.MaxOperation)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return failure.New(err, "")
	}
	answer, op, sure := judgeOperation(signers, file, data, armoured, f.override, now)
	if f.output == "json" {
		if err := status.WriteJSON(a.Out, answer); err != nil {
			return err
		}
	} else {
		sayVerified(a, answer, op, now)
	}
	if !sure {
		fmt.Fprintln(a.Err, "the operation it refers to is not in the same directory, so an ordinary namespace was "+
			"accepted; use --override to require the override namespace")
	}
	if !answer.Accepted {
		return cli.ErrNo
	}
	return nil
}

// judgeOperation asks everything that can be asked of the two files and the signers, so that all that is wrong is said at once.
func judgeOperation(signers *operation.AllowedSigners, file string, data, armoured []byte, asked bool, now time.Time) (answer opVerifyAnswer, op *schema.TalosOperation, sure bool) {
	answer = opVerifyAnswer{File: file, At: now.UTC(), Digest: operation.Digest(data), Refusals: []opVerifyRefusal{}}
	refuse := func(refusal *operation.Refusal) {
		if refusal != nil {
			answer.Refusals = append(answer.Refusals, opVerifyRefusal{refusal.Reason, refusal.Message, refusalRemedy(refusal.Reason)})
		}
	}
	op, refusal := operation.Read(file, data)
	if refusal != nil {
		refuse(refusal)
		return answer, nil, true
	}
	expires := op.Spec.ExpiresAt.UTC()
	answer.Name, answer.Cluster, answer.ID, answer.Expires = op.Metadata.Name, op.Spec.ClusterRef.Name, op.Spec.ClusterRef.ID, &expires
	answer.Kind, answer.Does = kindOf(op.Spec), op.Spec.Summary()
	override, sure := needsOverride(file, op, asked)
	signer, refusal := signers.Verify(data, armoured, now, operation.Namespaces(op.Spec, override)...)
	refuse(refusal)
	if refusal == nil {
		answer.Signer = &opVerifySigner{Principal: signer.Principal, Fingerprint: signer.Fingerprint, Line: signer.Line, Namespace: signer.Namespace}
		if c := signer.Certificate; c != nil {
			answer.Signer.Certificate = &opVerifyCertificate{c.Serial, c.KeyID, c.Authority, c.ValidBefore}
		}
	}
	refuse(operation.CheckTimes(op.Spec, override, now))
	answer.Accepted = len(answer.Refusals) == 0
	return answer, op, sure
}

func sayVerified(a *cli.App, answer opVerifyAnswer, op *schema.TalosOperation, now time.Time) {
	if op != nil {
		for _, line := range describeOperation(a, op, now) {
			fmt.Fprintln(a.Out, a.Clean(line))
		}
	}
	if s := answer.Signer; s != nil {
		text := fmt.Sprintf("signed by %s with key %s for %s; authorized by line %d of the allowed signers", s.Principal, s.Fingerprint, s.Namespace, s.Line)
		if c := s.Certificate; c != nil {
			text += fmt.Sprintf(", using certificate %q (serial %d) issued by %s, which expires at %s", c.KeyID, c.Serial, c.Authority, c.ValidBefore.UTC().Format(time.RFC3339))
		}
		fmt.Fprintln(a.Out, a.Clean(text))
	}
	for _, refusal := range answer.Refusals {
		fmt.Fprintf(a.Out, "refused (%s): %s\n", refusal.Reason, a.Clean(refusal.Message))
		fmt.Fprintf(a.Out, "  → %s\n", refusal.Hint)
	}
}
