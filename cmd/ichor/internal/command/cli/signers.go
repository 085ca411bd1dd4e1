package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/fileloader"
	"ichor.maesh.dev/internal/git/signedcommit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/proposal"
)

// SignerFlags say who may sign operations.
type SignerFlags struct {
	Allowed, Revoked string
	// Draft is one more line of allowed signers, for the plan of an unsigned operation.
	Draft string
}

func (f *SignerFlags) Add(flags *pflag.FlagSet) {
	flags.StringVar(&f.Allowed, "allowed-signers", "", "OpenSSH allowed_signers file that authorizes operations")
	flags.StringVar(&f.Revoked, "revoked-signers", "", "file with revoked public keys, one per line")
}

// Load reads the files; nil where none is given.
func (f *SignerFlags) Load() (*operation.AllowedSigners, error) {
	if f.Allowed == "" {
		if f.Revoked != "" {
			return nil, failure.New(errors.New("--revoked-signers requires --allowed-signers"), "add --allowed-signers FILE")
		}
		return nil, nil
	}
	data, err := boundedfile.Read(f.Allowed)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--allowed-signers: %w", err), "see docs/security.md#who-may-sign for the file format")
	}
	if f.Draft != "" {
		data = append(data, "\n"+f.Draft...)
	}
	signers, err := operation.ParseAllowedSigners(f.Allowed, data)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--allowed-signers: %w", err), "fix the line; no signature is accepted until "+
			"the whole file is valid")
	}
	if f.Revoked == "" {
		return signers, nil
	}
	if data, err = boundedfile.Read(f.Revoked); err != nil {
		return nil, failure.New(fmt.Errorf("--revoked-signers: %w", err), "use a file with one public key per line; it "+
			"may be empty")
	}
	if err := signers.Revoke(f.Revoked, data); err != nil {
		return nil, failure.New(fmt.Errorf("--revoked-signers: %w", err), "use a file with one public key per line")
	}
	return signers, nil
}

// CommitFlags say whether commits must be signed, and by whom beside the allowed signers.
type CommitFlags struct {
	Verify  bool
	keyring string
}

func (f *CommitFlags) Add(flags *pflag.FlagSet) {
	flags.BoolVar(&f.Verify, "verify-commits", false,
		"require commits to be signed by a key in --git-keyring, or in --allowed-signers with the git namespace")
	flags.StringVar(&f.keyring, "git-keyring", "", "file with armored OpenPGP public keys that may sign commits")
}

// Check refuses flags that can't be meant together.
func (f *CommitFlags) Check(signers *SignerFlags) error {
	switch {
	case f.Verify && f.keyring == "" && signers.Allowed == "":
		return failure.New(errors.New("--verify-commits requires a list of trusted keys"),
			"set --allowed-signers FILE, --git-keyring FILE or both")
	case f.keyring != "" && !f.Verify:
		return failure.New(errors.New("--git-keyring requires --verify-commits"), "add --verify-commits")
	}
	return nil
}

// Load reads the keyring; nil where none is given.
func (f *CommitFlags) Load() (*signedcommit.Keyring, error) {
	if f.keyring == "" {
		return nil, nil
	}
	data, err := boundedfile.Read(f.keyring)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--git-keyring: %w", err), "use a file written by 'gpg --armor --export'")
	}
	keyring, err := signedcommit.ParseKeyring(f.keyring, data)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--git-keyring: %w", err), "")
	}
	return keyring, nil
}

// Loader keeps the allowed signers that were loaded until one of their files changes.
func (f SignerFlags) Loader() *fileloader.Loader[*operation.AllowedSigners] {
	return &fileloader.Loader[*operation.AllowedSigners]{What: "loading the allowed signers", Files: []string{f.Allowed, f.Revoked}, Read: f.Load}
}

// Loader is the same for who may sign commits.
func (f CommitFlags) Loader(signers SignerFlags) *fileloader.Loader[operation.CommitSigners] {
	return &fileloader.Loader[operation.CommitSigners]{What: "loading the allowed signers", Files: []string{signers.Allowed, signers.Revoked, f.keyring}, Read: func() (operation.CommitSigners, error) {
		var all operation.CommitSigners
		var err error
		if all.SSH, err = signers.Load(); err != nil {
			return all, err
		}
		all.PGP, err = f.Load()
		return all, err
	}}
}

// MustLoad is load where nothing can be said without the allowed signers.
func (f *SignerFlags) MustLoad() (*operation.AllowedSigners, error) {
	signers, err := f.Load()
	if err == nil && signers == nil {
		err = failure.New(errors.New("no allowed signers specified"), "set --allowed-signers FILE")
	}
	return signers, err
}

// CheckOperations judges what the rules can't, and says what was checked of signatures.
func (a *App) CheckOperations(engine *validate.Engine, f *SignerFlags, old *schema.Fleet, proposal proposal.Proposal) ([]validate.Finding, error) {
	signers, err := f.Load()
	if err != nil {
		return nil, err
	}
	signatures := validate.CheckOperations(old, proposal.Fleet, signers, a.Clock.Now())
	switch {
	case signatures.Unchecked > 0:
		fmt.Fprintf(a.Err, "%s not verified; set --allowed-signers FILE to verify\n",
			plural.Count(signatures.Unchecked, "signature"))
	case signers != nil:
		fmt.Fprintf(a.Err, "checked against %s: %s\n", a.Clean(f.Allowed), plural.Count(signatures.Checked, "signature"))
	}
	verified := signers != nil
	// The file in a user's config need not list the colleagues that the agent allows.
	if slices.Contains(a.Configured, "allowed-signers") {
		for _, n := range signatures.UnknownKeys {
			finding := &signatures.Findings[n]
			finding.Severity = validate.Warning
			finding.Message = fmt.Sprintf("%s is signed by a key that %s does not list, so only an agent that allows the key runs it; "+
				"to verify it, pass the agent's file as --allowed-signers", finding.Name, f.Allowed)
			verified = false
		}
	}
	return append(signatures.Findings, engine.CheckRemovals(old, proposal.Fleet, proposal.Problems, verified)...), nil
}
