package validate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
)

// The rules of operations that are not written in CEL.
const (
	// RuleOperationTimes reports an operation whose timestamps would be refused.
	RuleOperationTimes = "operation-times"
	// RuleSignature reports an operation whose signature would be refused.
	RuleSignature = "signature"
)

// Signatures is the result of [CheckOperations].
type Signatures struct {
	Findings []Finding
	// Checked counts the verified signatures, and Unchecked those skipped for lack of allowed
	// signers.
	Checked, Unchecked int
	// UnknownKeys are the indexes of the Findings about a key that the allowed signers do not list.
	UnknownKeys []int
}

// CheckOperations validates, as of now, the timestamps of new operations and the signatures of
// those added or changed since old. If old is nil, it checks the signatures of all unexpired
// operations. If signers is nil, signatures are only counted.
func CheckOperations(old, proposed *schema.Fleet, signers *operation.AllowedSigners, now time.Time) Signatures {
	c := operationCheck{old: withRestored(old, proposed), proposed: proposed, signers: signers, now: now}
	for _, op := range proposed.Operations {
		c.check(op)
	}
	return c.result
}

type operationCheck struct {
	old, proposed *schema.Fleet
	signers       *operation.AllowedSigners
	now           time.Time
	result        Signatures
}

func (c *operationCheck) check(op *schema.TalosOperation) {
	override := c.override(op)
	late := operation.CheckTimes(op.Spec, override, c.now)
	changed := c.old != nil && !c.merged(op)
	switch {
	case changed && late != nil:
		c.add(op, RuleOperationTimes, op.Source.At("spec.expiresAt"), late)
	case late != nil && late.Reason == operation.Expired:
		return // nobody will ask for its signature again
	case !changed && c.old != nil && c.sameSignature(op):
		return
	}
	if c.signers == nil {
		c.result.Unchecked++
		return
	}
	c.result.Checked++
	c.signature(op, override)
}

// merged says whether the base has the operation with the same bytes.
func (c *operationCheck) merged(op *schema.TalosOperation) bool {
	before := schema.FindOperation(c.old.Operations, op.Spec.ClusterRef.Name, op.Metadata.Name)
	return before != nil && bytes.Equal(before.Raw, op.Raw)
}

func (c *operationCheck) sameSignature(op *schema.TalosOperation) bool {
	before := schema.FindOperation(c.old.Operations, op.Spec.ClusterRef.Name, op.Metadata.Name)
	if before == nil {
		return false
	}
	_, was, errWas := signatureOf(c.old, before)
	_, is, errIs := signatureOf(c.proposed, op)
	return (errWas == nil) == (errIs == nil) && bytes.Equal(was, is)
}

// override says whether a resume or cancel names an operation that needs the override namespace, as far as the repository knows.
func (c *operationCheck) override(op *schema.TalosOperation) bool {
	name, _ := op.Spec.Controlled()
	if name == "" {
		return false
	}
	named := schema.FindOperation(c.proposed.Operations, op.Spec.ClusterRef.Name, name)
	if named == nil && c.old != nil {
		named = schema.FindOperation(c.old.Operations, op.Spec.ClusterRef.Name, name)
	}
	return named != nil && named.Spec.NeedsOverride()
}

func (c *operationCheck) signature(op *schema.TalosOperation, override bool) {
	namespaces := operation.Namespaces(op.Spec, override)
	file, armoured, err := signatureOf(c.proposed, op)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		c.add(op, RuleSignature, op.Source.Position, &operation.Refusal{Reason: operation.SignatureMissing, Message: fmt.Sprintf(
			"%s is missing; sign the operation with ssh-keygen -Y sign -n %s -f KEY %s", path.Base(file), namespaces[0], op.Source.File)})
	case err != nil:
		c.add(op, RuleSignature, op.Source.Position, &operation.Refusal{Reason: operation.SignatureMissing, Message: err.Error()})
	default:
		if _, refusal := c.signers.Verify(op.Raw, armoured, c.now, namespaces...); refusal != nil {
			c.add(op, RuleSignature, schema.Position{File: file}, refusal)
		}
	}
}

func (c *operationCheck) add(op *schema.TalosOperation, rule string, at schema.Position, refusal *operation.Refusal) {
	cluster := cmp.Or(c.proposed.ClusterFor(op.Source.File, op.Spec.ClusterRef.Name), op.Spec.ClusterRef.Name)
	if refusal.Reason == operation.KeyUnknown {
		c.result.UnknownKeys = append(c.result.UnknownKeys, len(c.result.Findings))
	}
	c.result.Findings = append(c.result.Findings, Finding{Rule: rule, Severity: Error, Position: at, Kind: schema.KindOperation,
		Name: op.Metadata.Name, Cluster: cluster,
		Message: fmt.Sprintf("%s would be refused (%s): %s", op.Metadata.Name, refusal.Reason, refusal.Message)})
}

// signatureOf reads the signature beside an operation's file. It gives its path in any case.
func signatureOf(fleet *schema.Fleet, op *schema.TalosOperation) (file string, armoured []byte, err error) {
	file = op.Source.File + operation.SignatureSuffix
	_, armoured, err = fleet.ReadRef(op.Source.File, schema.FileRef{File: path.Base(file)})
	return file, armoured, err
}
