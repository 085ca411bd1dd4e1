package main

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

// signerFlags say who may sign operations.
type signerFlags struct {
	allowed, revoked string
	// draft is one more line of allowed signers, for the plan of an unsigned operation.
	draft string
}

func (f *signerFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.allowed, "allowed-signers", "", "OpenSSH allowed_signers file that authorizes operations")
	flags.StringVar(&f.revoked, "revoked-signers", "", "file with revoked public keys, one per line")
}

// load reads the files; nil where none is given.
func (f *signerFlags) load() (*operation.AllowedSigners, error) {
	if f.allowed == "" {
		if f.revoked != "" {
			return nil, failure.New(errors.New("--revoked-signers requires --allowed-signers"), "add --allowed-signers FILE")
		}
		return nil, nil
	}
	data, err := boundedfile.Read(f.allowed)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--allowed-signers: %w", err), "see docs/security.md#who-may-sign for the file format")
	}
	if f.draft != "" {
		data = append(data, "\n"+f.draft...)
	}
	signers, err := operation.ParseAllowedSigners(f.allowed, data)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--allowed-signers: %w", err), "fix the line; no signature is accepted until "+
			"the whole file is valid")
	}
	if f.revoked == "" {
		return signers, nil
	}
	if data, err = boundedfile.Read(f.revoked); err != nil {
		return nil, failure.New(fmt.Errorf("--revoked-signers: %w", err), "use a file with one public key per line; it "+
			"may be empty")
	}
	if err := signers.Revoke(f.revoked, data); err != nil {
		return nil, failure.New(fmt.Errorf("--revoked-signers: %w", err), "use a file with one public key per line")
	}
	return signers, nil
}

// commitFlags say whether commits must be signed, and by whom beside the allowed signers.
type commitFlags struct {
	verify  bool
	keyring string
}

func (f *commitFlags) add(flags *pflag.FlagSet) {
	flags.BoolVar(&f.verify, "verify-commits", false,
		"require commits to be signed by a key in --git-keyring, or in --allowed-signers with the git namespace")
	flags.StringVar(&f.keyring, "git-keyring", "", "file with armored OpenPGP public keys that may sign commits")
}

// check refuses flags that can't be meant together.
func (f *commitFlags) check(signers *signerFlags) error {
	switch {
	case f.verify && f.keyring == "" && signers.allowed == "":
		return failure.New(errors.New("--verify-commits requires a list of trusted keys"),
			"set --allowed-signers FILE, --git-keyring FILE or both")
	case f.keyring != "" && !f.verify:
		return failure.New(errors.New("--git-keyring requires --verify-commits"), "add --verify-commits")
	}
	return nil
}

// load reads the keyring; nil where none is given.
func (f *commitFlags) load() (*signedcommit.Keyring, error) {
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

// loader keeps the allowed signers that were loaded until one of their files changes.
func (f signerFlags) loader() *fileloader.Loader[*operation.AllowedSigners] {
	return &fileloader.Loader[*operation.AllowedSigners]{What: "loading the allowed signers", Files: []string{f.allowed, f.revoked}, Read: f.load}
}

// loader is the same for who may sign commits.
func (f commitFlags) loader(signers signerFlags) *fileloader.Loader[operation.CommitSigners] {
	return &fileloader.Loader[operation.CommitSigners]{What: "loading the allowed signers", Files: []string{signers.allowed, signers.revoked, f.keyring}, Read: func() (operation.CommitSigners, error) {
		var all operation.CommitSigners
		var err error
		if all.SSH, err = signers.load(); err != nil {
			return all, err
		}
		all.PGP, err = f.load()
		return all, err
	}}
}

// mustLoad is load where nothing can be said without the allowed signers.
func (f *signerFlags) mustLoad() (*operation.AllowedSigners, error) {
	signers, err := f.load()
	if err == nil && signers == nil {
		err = failure.New(errors.New("no allowed signers specified"), "set --allowed-signers FILE")
	}
	return signers, err
}

// checkOperations judges what the rules can't, and says what was checked of signatures.
func (a *app) checkOperations(engine *validate.Engine, f *signerFlags, old *schema.Fleet, proposal proposal.Proposal) ([]validate.Finding, error) {
	signers, err := f.load()
	if err != nil {
		return nil, err
	}
	signatures := validate.CheckOperations(old, proposal.Fleet, signers, a.clock.Now())
	switch {
	case signatures.Unchecked > 0:
		fmt.Fprintf(a.err, "%s not verified; set --allowed-signers FILE to verify\n",
			plural.Count(signatures.Unchecked, "signature"))
	case signers != nil:
		fmt.Fprintf(a.err, "checked against %s: %s\n", a.clean(f.allowed), plural.Count(signatures.Checked, "signature"))
	}
	verified := signers != nil
	// The file in a user's config need not list the colleagues that the agent allows.
	if slices.Contains(a.configured, "allowed-signers") {
		for _, n := range signatures.UnknownKeys {
			finding := &signatures.Findings[n]
			finding.Severity = validate.Warning
			finding.Message = fmt.Sprintf("%s is signed by a key that %s does not list, so only an agent that allows the key runs it; "+
				"to verify it, pass the agent's file as --allowed-signers", finding.Name, f.allowed)
			verified = false
		}
	}
	return append(signatures.Findings, engine.CheckRemovals(old, proposal.Fleet, proposal.Problems, verified)...), nil
}
