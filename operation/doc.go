// Package operation parses, signs and verifies signed operations.
//
// An operation is a TalosOperation file and an OpenSSH signature over its exact bytes, as written
// by `ssh-keygen -Y sign`. [Read] parses the file, [Sign] signs it, and [AllowedSigners] defines
// who may sign what. The allowed signers file uses OpenSSH's format and is kept outside the fleet
// repository, because push access must not grant permission to wipe nodes.
//
// The package opens no files or connections and does not read the clock. A rejection is a [Refusal]
// with a stable [Reason] and a message. [Admit] runs all admission checks; individual checks are
// repeated when the operation starts or resumes.
//
// An operation is identified by its cluster ID, its name and the SHA-256 of its file. The signature
// is excluded because a file can be signed again and some signature types are malleable.
//
// The file and signature formats are stable: later releases accept whatever earlier ones did. See
// docs/security.md#who-may-sign for how to sign manually.
package operation
