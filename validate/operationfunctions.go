package validate

import (
	"reflect"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
)

const (
	oldOperationsIn = "oldOperationsIn"
	oldOperationsOf = "oldOperationsOf"
)

// operations declares what is asked of operations.
func (l *library) operations() []cel.EnvOption {
	signed := l.set.celType(reflect.TypeFor[schema.TalosOperation]())
	machines := types.NewListType(l.set.celType(reflect.TypeFor[schema.TalosMachine]()))
	return []cel.EnvOption{
		cel.Function("targets", cel.MemberOverload("fleet_targets", []*cel.Type{fleetType(), signed}, machines,
			binary(func(f *fleet, o *object) ref.Val {
				return f.targets(o).val()
			}))),
		cel.Function(oldOperationsIn, cel.MemberOverload("fleet_"+oldOperationsIn, []*cel.Type{fleetType(), types.StringType}, types.NewListType(signed),
			binary(func(f *fleet, name types.String) ref.Val {
				return f.old.operationsIn(string(name)).val()
			}))),
		cel.Function(oldOperationsOf, cel.MemberOverload("fleet_"+oldOperationsOf, []*cel.Type{fleetType(), types.StringType}, types.NewListType(signed),
			binary(func(f *fleet, cluster types.String) ref.Val {
				return f.old.of(string(cluster)).operations.val()
			}))),
		cel.Function("digest", cel.Overload("digest_operation", []*cel.Type{signed}, types.StringType,
			unary(func(o *object) ref.Val {
				op, ok := o.native().(*schema.TalosOperation)
				if !ok {
					return types.MaybeNoSuchOverloadErr(o)
				}
				return types.String(operation.Digest(op.Raw))
			}))),
	}
}
