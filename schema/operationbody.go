package schema

import (
	"reflect"
	"slices"
	"strings"
)

// fieldNamed returns the field of a struct that has a YAML name, or the zero Value.
func fieldNamed(v reflect.Value, name string) reflect.Value {
	return v.FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, name) })
}

// body returns the body that is set, and its kind.
func (s OperationSpec) body() (reflect.Value, OperationKind) {
	spec := reflect.ValueOf(s)
	for _, t := range operationTypes {
		if body := fieldNamed(spec, t.Body); !body.IsNil() {
			return body.Elem(), t.Kind
		}
	}
	return reflect.ValueOf(struct{}{}), ""
}

// bodyField returns a pointer to a field of the body, or nil if it has no such field.
func bodyField[T any](s OperationSpec, name string) *T {
	body, _ := s.body()
	if field := body.FieldByName(name); field.IsValid() {
		return field.Addr().Interface().(*T)
	}
	return nil
}

func (s OperationSpec) action() string {
	if s.Node == nil {
		return ""
	}
	return s.Node.Action
}

// Type returns the definition of the body that is set. It does not depend on Kind.
func (s OperationSpec) Type() OperationType {
	_, kind := s.body()
	return kind.Type(s.action())
}

// NeedsOverride reports whether the operation needs the override namespace. A pause, resume or cancel also
// needs it if the operation that it names does, which the caller must check.
func (s OperationSpec) NeedsOverride() bool {
	t := s.Kind.Type(s.action())
	body, kind := s.body()
	return t.Override || kind == t.Kind && slices.ContainsFunc(t.Options, func(o OperationOption) bool {
		return o.Override && !fieldNamed(body, o.Field).IsZero()
	})
}

// Machine returns the machine that the operation acts on, or nil.
func (s OperationSpec) Machine() *MachineRef { return bodyField[MachineRef](s, "MachineRef") }

// Controlled returns the operation that a pause, resume or cancel names. For other kinds both are empty.
func (s OperationSpec) Controlled() (name, digest string) {
	if s.Type().Target != TargetOperation {
		return "", ""
	}
	return *bodyField[string](s, "Operation"), *bodyField[string](s, "Digest")
}

// IsRemoval reports whether the operation removes a machine from its cluster.
func (s OperationSpec) IsRemoval() bool { return s.Node != nil && s.Node.Action == ActionRemove }

// TargetName returns the name of the machine, backup or operation that the operation acts on.
func (s OperationSpec) TargetName() string {
	if ref := s.Machine(); ref != nil {
		return ref.Name
	}
	if ref := bodyField[NameRef](s, "BackupRef"); ref != nil {
		return ref.Name
	}
	name, _ := s.Controlled()
	return name
}

// Confirmation returns the body's confirm field and the value that it must have. Both are empty
// if the operation needs no confirmation.
func (s OperationSpec) Confirmation() (given, want string) {
	t := s.Type()
	if t.Confirm == "" {
		return "", ""
	}
	return *bodyField[string](s, "Confirm"), t.Confirmation(s.ClusterRef.Name, s.TargetName())
}
