package operation

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path"

	"ichor.maesh.dev/schema"
)

// SignatureSuffix is appended to an operation's file name to form that of its signature.
const SignatureSuffix = ".sig"

// Identity permanently identifies an operation.
type Identity struct {
	ClusterID, Name string
	// Digest is the SHA-256 of the file, in hex.
	Digest string
}

// identityOf gives the identity of an operation that was read from a file.
func identityOf(op *schema.TalosOperation) Identity {
	return Identity{ClusterID: op.Spec.ClusterRef.ID, Name: op.Metadata.Name, Digest: Digest(op.Raw)}
}

// Digest returns the hex SHA-256 of data.
func Digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// Read parses an operation file. The file must be named after the operation and contain exactly one
// operation, in an unambiguous encoding.
func Read(file string, data []byte) (*schema.TalosOperation, *Refusal) {
	fleet, problems := schema.Decode(file, data)
	if len(problems) > 0 {
		p := problems[0]
		place := ""
		if p.Line > 0 {
			place = fmt.Sprintf("line %d, column %d: ", p.Line, p.Column)
		}
		more := ""
		if len(problems) > 1 {
			more = fmt.Sprintf("; and %d more", len(problems)-1)
		}
		return nil, refuse(Malformed, "%s%s%s", place, p.Message, more)
	}
	if len(fleet.Operations) != 1 {
		return nil, refuse(Malformed, "%s contains no operation; it must be one document of kind %s", path.Base(file), schema.KindOperation)
	}
	op := fleet.Operations[0]
	if want := op.Metadata.Name + ".yaml"; path.Base(file) != want {
		return nil, refuse(FileNameDiffers, "the operation is named %s, but its file is %q; rename the file to %s", op.Metadata.Name,
			path.Base(file), want)
	}
	return op, nil
}

// Namespace returns the signature namespace for ordinary operations on a cluster.
func Namespace(cluster string) string { return "ichor-operation@" + cluster }

// overrideNamespace is what the signature of an operation that wipes or rewinds is made for. It serves for ordinary ones too.
func overrideNamespace(cluster string) string { return "ichor-override@" + cluster }

// Namespaces returns the signature namespaces accepted for an operation; sign with the first. A
// resume or cancel inherits the requirement of its target, so the caller sets override if that
// target requires the override namespace.
func Namespaces(spec schema.OperationSpec, override bool) []string {
	cluster := spec.ClusterRef.Name
	if override || spec.NeedsOverride() {
		return []string{overrideNamespace(cluster)}
	}
	return []string{Namespace(cluster), overrideNamespace(cluster)}
}
