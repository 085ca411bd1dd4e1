package compat

import (
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
)

func TestAPI(t *testing.T) {
	external := dependencies(t)
	current := newSource(t, os.DirFS(root), external)
	forEachRelease(t, func(t *testing.T, release string) {
		released := newSource(t, releaseFiles(t, release), external)
		require.NotEmpty(t, released.public())
		for _, change := range incompatibleChanges(released, current) {
			t.Error(change)
		}
		require.Empty(t, current.errors)
	})
}

func incompatibleChanges(released, current *source) (messages []string) {
	before := &apidiff.Module{Path: module, Packages: released.public()}
	after := &apidiff.Module{Path: module, Packages: current.public()}
	adoptInternalTypes(before.Packages)
	adoptInternalTypes(after.Packages)
	maskPrivateParameters(before.Packages)
	maskPrivateParameters(after.Packages)
	for _, change := range apidiff.ModuleChanges(before, after).Changes {
		if !change.Compatible {
			messages = append(messages, change.Message)
		}
	}
	slices.Sort(messages)
	return messages
}

// adoptInternalTypes renames each internal type after its first exported alias. apidiff compares
// the types of other packages by name only: it would reject a type that moved behind an alias,
// and miss changes to its fields and methods afterwards.
func adoptInternalTypes(packages []*types.Package) {
	for _, p := range packages {
		for _, name := range p.Scope().Names() {
			alias, ok := p.Scope().Lookup(name).(*types.TypeName)
			if !ok || !alias.Exported() {
				continue
			}
			if named, ok := types.Unalias(alias.Type()).(*types.Named); ok && isInternal(named.Obj().Pkg()) {
				*named.Obj() = *types.NewTypeName(alias.Pos(), p, name, named.Origin())
			}
		}
	}
}

// maskPrivateParameters gives one type to all parameters whose struct type is unexported or
// internal. No outside program can name such a type, so it may be moved or renamed.
func maskPrivateParameters(packages []*types.Package) {
	mask := func(f *types.Func) {
		for v := range f.Signature().Params().Variables() {
			if isPrivateStruct(v.Type()) {
				*v = *types.NewParam(v.Pos(), v.Pkg(), v.Name(), types.Typ[types.UnsafePointer])
			}
		}
	}
	for _, p := range packages {
		for _, name := range p.Scope().Names() {
			object := p.Scope().Lookup(name)
			if f, ok := object.(*types.Func); ok {
				mask(f)
			} else if named, ok := types.Unalias(object.Type()).(*types.Named); ok {
				for method := range named.Methods() {
					mask(method)
				}
			}
		}
	}
}

func isPrivateStruct(t types.Type) bool {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	named, isNamed := types.Unalias(t).(*types.Named)
	_, isStruct := t.Underlying().(*types.Struct)
	return isNamed && isStruct && (!named.Obj().Exported() || isInternal(named.Obj().Pkg()))
}

func isInternal(p *types.Package) bool {
	return p != nil && strings.HasPrefix(p.Path(), module+"/") && strings.Contains(p.Path()+"/", "/internal/")
}

func TestAPI_DetectsChanges(t *testing.T) {
	const (
		original = "type T struct{ A int }; type I interface{ M(T) }; func F(T) {}"
		aliases  = `import "` + module + `/internal/q"; type T = q.T; type I = q.I; func F(T) {}`
	)
	edit := func(from, to string) string { return strings.Replace(original, from, to, 1) }
	for name, c := range map[string]struct{ public, internal, want string }{
		"added field":       {public: edit("A int", "A, B int")},
		"moved":             {public: aliases, internal: original},
		"moved and changed": {public: aliases, internal: edit("A int", "B int"), want: "T.A: removed"},
		"removed function":  {public: edit("F(", "f("), want: "F: removed"},
		"changed signature": {public: edit("F(T)", "F(*T)"), want: "F: changed"},
		"interface method":  {public: edit("M(T)", "M(T); N()"), want: "I.N: added"},
		"not comparable":    {public: edit("A int", "A int; b []int"), want: "old is comparable"},
		"removed package":   {want: "/p: removed"},
	} {
		t.Run(name, func(t *testing.T) {
			tree := func(public, internal string) *source {
				return newSource(t, fstest.MapFS{
					"p/p.go":          {Data: []byte("package p; " + public)},
					"internal/q/q.go": {Data: []byte("package q; " + internal)},
				}, nil)
			}
			changes := incompatibleChanges(tree(original, ""), tree(c.public, c.internal))
			if c.want == "" {
				require.Empty(t, changes)
				return
			}
			require.Len(t, changes, 1)
			require.Contains(t, changes[0], c.want)
		})
	}
}

func TestAPI_InternalParameter(t *testing.T) {
	tree := func(dir, parameter string) *source {
		return newSource(t, fstest.MapFS{
			"p/p.go":      {Data: []byte(`package p; import "` + module + "/" + dir + `"; type Public = q.U; type private struct{}; func F(` + parameter + `) {}`)},
			dir + "/q.go": {Data: []byte("package q; type T struct{}; type U struct{}")},
		}, nil)
	}
	require.Empty(t, incompatibleChanges(tree("internal/q", "q.T"), tree("internal/moved/q", "q.T")))
	require.Empty(t, incompatibleChanges(tree("internal/q", "private"), tree("internal/q", "q.T")))
	require.NotEmpty(t, incompatibleChanges(tree("internal/q", "Public"), tree("internal/q", "q.T")))
}

func TestAPI_InternalTypeMayMove(t *testing.T) {
	tree := func(dir, result string) *source {
		return newSource(t, fstest.MapFS{
			"p/p.go":      {Data: []byte(`package p; import "` + module + "/" + dir + `"; func F() *q.` + result + ` { return nil }`)},
			dir + "/q.go": {Data: []byte("package q; type T struct{}; type U struct{}")},
		}, nil)
	}
	require.Empty(t, incompatibleChanges(tree("internal/q", "T"), tree("internal/group/q", "T")))
	require.NotEmpty(t, incompatibleChanges(tree("internal/q", "T"), tree("internal/group/q", "U")))
}
