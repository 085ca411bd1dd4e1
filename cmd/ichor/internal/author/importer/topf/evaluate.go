package topf

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/cmd/ichor/internal/author/importer/gotemplate"
	"ichor.maesh.dev/internal/helper/xslices"
)

// functions refuse the environment: it may hold secrets, and need not be the one that topf had.
var functions = template.FuncMap{"env": noEnvironment, "expandenv": noEnvironment}

func noEnvironment(string) (string, error) { return "", errors.New("the environment is not available") }

var (
	valsInText   = regexp.MustCompile(`(?m)^[^#\n]*?\b((?:ref\+\w+|op)://)`)
	unknownValue = regexp.MustCompile(gotemplate.Unknown + `|\b(ref\+\w+|op)://`)
)

// result is what Ichor knows of a file for one node.
type result struct {
	// text lacks the unknown settings. It is nil if none is known.
	text []byte
	// secret is set if the text must be encrypted.
	secret bool
	// whole is set if the text lacks the secret settings instead. It is the text with them.
	whole []byte
	// gaps are what Ichor cannot evaluate, and unknown are the config's fields that depend on them.
	gaps    []gotemplate.Gap
	unknown []string
}

func (r result) isWholeAndPublic() bool { return !r.secret && r.whole == nil && len(r.gaps) == 0 }

// evaluate returns a file's result for a node. It fails only if a limit is exceeded.
func (r *reader) evaluate(f *patchFile, n *node) (result, error) {
	found := result{text: append([]byte{}, f.Text...), secret: f.Private != ""}
	// other is the result with all settings, and public the result without the secret and unknown ones.
	other, public := found.text, found.text
	if f.Template {
		var err error
		found.text, found.gaps, err = f.execute(r.context(n, r.unknown))
		if found.text == nil {
			return found, err
		}
		if err := checkLimits(f.Origin, found.text); err != nil {
			return result{}, err
		}
		other, public = found.text, found.text
		if len(r.unknown) > 0 {
			// A template can also read a missing setting without failing, as with index or hasKey.
			other = f.output(r.context(n, nil))
		}
		if len(found.gaps) == 0 && !bytes.Equal(other, found.text) {
			found.gaps = r.unknownSettings(f, n, other)
		}
		if len(r.secret) > 0 {
			hidden := maps.Clone(r.secret)
			maps.Copy(hidden, r.unknown)
			public = f.output(r.context(n, hidden))
		}
	}
	if match := valsInText.FindSubmatch(found.text); match != nil {
		before, _, _ := bytes.Cut(f.Text, match[1])
		gap := gotemplate.Gap{Cause: "a " + string(match[1]) + " reference"}
		if len(before) < len(f.Text) {
			gap.Line = 1 + bytes.Count(before, []byte("\n"))
		}
		found.gaps = append(found.gaps, gap)
	}
	knownPart := func(text []byte) ([]byte, []string) {
		return r.defaults.KnownPart(n.Node, importer.Partial{Text: text, Other: other, Unknown: unknownValue})
	}
	usesSecret := !bytes.Equal(public, found.text)
	if len(found.gaps) > 0 {
		found.text, found.unknown = knownPart(found.text)
	}
	if usesSecret && !found.secret {
		plain, removed := knownPart(public)
		if plain != nil && found.text != nil {
			return result{text: plain, whole: found.text, gaps: found.gaps, unknown: removed}, nil
		}
		found.secret = true
	}
	return found, nil
}

// unknownSettings returns a gap for each unknown setting that a template's output depends on.
func (r *reader) unknownSettings(f *patchFile, n *node, output []byte) (gaps []gotemplate.Gap) {
	for _, setting := range slices.Sorted(maps.Keys(r.unknown)) {
		if !bytes.Equal(f.output(r.context(n, map[string]bool{setting: true})), output) {
			gaps = append(gaps, gotemplate.Gap{Cause: setting})
		}
	}
	if gaps == nil {
		return []gotemplate.Gap{{Cause: "the template"}}
	}
	return gaps
}

// execute returns a template's output with its gaps. The output is nil if the gaps cannot be
// isolated. Only a limit that the first execution exceeds is an error.
func (f *patchFile) execute(data any) ([]byte, []gotemplate.Gap, error) {
	if f.template == nil {
		return nil, []gotemplate.Gap{gotemplate.GapOf(f.parseError)}, nil
	}
	text, gaps, err := f.template.ExecutePartly(data)
	limit, exceeded := errors.AsType[*gotemplate.LimitError](err)
	switch {
	case exceeded && len(gaps) == 0:
		return nil, nil, fmt.Errorf("%s:%d: %w", f.Origin, limit.Line, limit)
	case exceeded:
		return nil, gaps, nil
	case err != nil:
		return nil, append(gaps, gotemplate.GapOf(err)), nil
	}
	return append([]byte{}, f.header+text...), gaps, nil
}

// output is execute for a comparison, in which a failure counts as a difference.
func (f *patchFile) output(data any) []byte {
	text, _, _ := f.execute(data)
	return text
}

// readsNode reports whether a template's output depends on more of a node than its Talos version.
func (r *reader) readsNode(f *patchFile, n *node) bool {
	data := r.context(n, r.unknown)
	output := f.output(data)
	data["Node"] = map[string]any{"RuntimeData": map[string]any{"TalosVersion": n.runtime.TalosVersion}}
	delete(data, "SchematicID")
	return !bytes.Equal(f.output(data), output)
}

// gapNote tells what Ichor could not evaluate in a file, and what it encrypts for that reason.
func (f *patchFile) gapNote() string {
	var causes []string
	for _, gap := range f.gaps {
		cause := gap.Cause
		if f.Private != "" {
			cause = "a value"
		}
		if gap.Line > 0 {
			cause += fmt.Sprintf(" in line %d", gap.Line)
		}
		causes = xslices.AppendNew(causes, cause)
	}
	settings := "the settings that depend on that"
	if len(f.unknown) > 0 {
		settings = strings.Join(f.unknown, ", ")
	}
	return fmt.Sprintf("%s: Ichor cannot evaluate %s; an encrypted patch takes %s from the configs", f.Origin, strings.Join(causes, ", "), settings)
}
