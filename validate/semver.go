package validate

import (
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"github.com/blang/semver/v4"
)

// version is a semantic version as a CEL value. The names of its functions are those that Kubernetes uses in CEL.
type version struct {
	opaque
	semver.Version
}

func semverType() *types.Type { return types.NewOpaqueType("Semver") }

// Equal implements ref.Val.
func (v version) Equal(other ref.Val) ref.Val {
	that, ok := other.(version)
	return types.Bool(ok && v.EQ(that.Version))
}

// Value implements ref.Val.
func (v version) Value() any { return v.Version }

// parseSemver reads "1.13.6" or "v1.13.6".
func parseSemver(text string) (version, error) {
	parsed, err := semver.Parse(strings.TrimPrefix(text, "v"))
	return version{opaque{semverType()}, parsed}, err
}

func semverFunctions() []cel.EnvOption {
	one, two := []*cel.Type{semverType()}, []*cel.Type{semverType(), semverType()}
	part := func(name string, of func(semver.Version) uint64) cel.EnvOption {
		return cel.Function(name, cel.MemberOverload("semver_"+name, one, types.IntType, unary(func(known version) ref.Val {
			return types.Int(of(known.Version))
		})))
	}
	compare := func(name string, result *types.Type, answer func(int) ref.Val) cel.EnvOption {
		return cel.Function(name, cel.MemberOverload("semver_"+name, two, result, binary(func(left, right version) ref.Val {
			return answer(left.Compare(right.Version))
		})))
	}
	text := []*cel.Type{types.StringType}
	return []cel.EnvOption{
		cel.Function("isSemver", cel.Overload("is_semver_string", text, types.BoolType, unary(func(s types.String) ref.Val {
			_, err := parseSemver(string(s))
			return types.Bool(err == nil)
		}))),
		cel.Function("semver", cel.Overload("semver_string", text, semverType(), unary(func(s types.String) ref.Val {
			parsed, err := parseSemver(string(s))
			if err != nil {
				return types.NewErr("%q is not a version, such as v1.13.6: %v", string(s), err)
			}
			return parsed
		}))),
		part("major", func(v semver.Version) uint64 { return v.Major }),
		part("minor", func(v semver.Version) uint64 { return v.Minor }),
		part("patch", func(v semver.Version) uint64 { return v.Patch }),
		compare("compareTo", types.IntType, func(c int) ref.Val { return types.Int(c) }),
		compare("isLessThan", types.BoolType, func(c int) ref.Val { return types.Bool(c < 0) }),
		compare("isGreaterThan", types.BoolType, func(c int) ref.Val { return types.Bool(c > 0) }),
	}
}
