package talhelper

import (
	"errors"
	"os"
	"text/template"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer/gotemplate"
)

// execute runs a Go template. The result is secret if it uses a secret variable, or differs from
// the result for data without secrets.
func (r *reader) execute(f file, data, public any) file {
	if r.err != nil {
		return f
	}
	getenv := func(name string) string {
		v := r.lookup(name)
		f.secret = f.secret || v.secret
		return v.value
	}
	var parsed *gotemplate.Template
	parsed, err := gotemplate.Parse(string(f.text), template.FuncMap{
		"env": getenv, "expandenv": func(text string) string {
			return os.Expand(text, func(name string) string { parsed.Spend(len(getenv(name))); return getenv(name) })
		},
	})
	var out string
	if err == nil {
		out, err = parsed.Execute(data)
	}
	if limit, ok := errors.AsType[*gotemplate.LimitError](err); ok {
		r.failf(f.at(limit.Line), "%s", limit)
		return f
	}
	if err != nil {
		line := gotemplate.GapOf(err).Line
		// The error can quote a secret of the data, unless it also occurs without them.
		if parsed != nil {
			_, other := parsed.Execute(public)
			f.secret = f.secret || other == nil || other.Error() != err.Error()
		}
		r.failf(f.at(line), "invalid template: %s", r.cause(f, err))
		return f
	}
	if other, err := parsed.Execute(public); err != nil || other != out {
		f.secret = true
	}
	f.text = []byte(out)
	return f
}
