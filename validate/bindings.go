package validate

import (
	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// unary implements an overload with a function that takes its argument as a Go type.
func unary[A any](call func(A) ref.Val) cel.OverloadOpt {
	return cel.UnaryBinding(func(value ref.Val) ref.Val {
		a, ok := argument[A](value)
		if !ok {
			return types.MaybeNoSuchOverloadErr(value)
		}
		return call(a)
	})
}

// binary is unary for two arguments.
func binary[A, B any](call func(A, B) ref.Val) cel.OverloadOpt {
	return cel.BinaryBinding(func(first, second ref.Val) ref.Val {
		a, isA := argument[A](first)
		b, isB := argument[B](second)
		if !isA || !isB {
			return types.MaybeNoSuchOverloadErr(first)
		}
		return call(a, b)
	})
}

// argument converts a CEL list to *list or []string, and asserts any other type.
func argument[T any](value ref.Val) (result T, ok bool) {
	switch into := any(&result).(type) {
	case **list:
		*into, ok = listOf(value)
	case *[]string:
		*into, ok = textsOf(value)
	default:
		result, ok = value.(T)
	}
	return result, ok
}
