package ui

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"path"
	"reflect"
	"strings"
	"sync"

	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
)

//go:embed templates static
var files embed.FS

// assetTypes avoids the system's MIME table, which can be wrong for scripts on Windows.
var assetTypes = map[string]string{
	"/style.css": "text/css; charset=utf-8",
	"/app.js":    "text/javascript; charset=utf-8",
	"/icon.svg":  "image/svg+xml",
}

// IsAsset reports whether a path is that of a static file, which reveals nothing about the fleet.
func IsAsset(path string) bool { return assetTypes[path] != "" }

func serveAsset(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", assetTypes[r.URL.Path])
	http.ServeFileFS(w, r, files, "static"+r.URL.Path)
}

// templates returns one template set per page. They are parsed on first use, so that other commands
// do not pay for them.
var templates = sync.OnceValue(func() map[string]*template.Template {
	shared := template.Must(template.New("").Funcs(template.FuncMap{
		"clip": clip, "words": inWords, "list": plural.List, "capitalize": capitalize, "shorten": shorten,
		"abbreviate": abbreviate, "plural": plural.Of, "bytes": bytesize.Text[int64], "choiceLabel": choiceLabel, "choices": remedy.ChoicesOf,
	}).ParseFS(files, "templates/shared/*.html"))
	names, _ := fs.Glob(files, "templates/*.html")
	sets := map[string]*template.Template{}
	for _, name := range names {
		sets[strings.TrimSuffix(path.Base(name), ".html")] = template.Must(template.Must(shared.Clone()).ParseFS(files, name))
	}
	return sets
})

func (s *Site) writePage(w http.ResponseWriter, p *page) {
	s.write(w, p.code, p.template, "layout", p)
}

// write is the only way to render a view, so that no text escapes redaction.
func (s *Site) write(w http.ResponseWriter, code int, set, name string, view any) {
	cleanText(reflect.ValueOf(&view).Elem(), s.Scrubber.Text)
	var body bytes.Buffer
	if err := templates()[set].ExecuteTemplate(&body, name, view); err != nil {
		panic(fmt.Errorf("cannot render %s: %w", set, err))
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = w.Write(body.Bytes())
}

// cleanText applies clean to every exported string in v. It copies whatever v refers to, because
// views share memory with the agent's state.
func cleanText(v reflect.Value, clean func(string) string) {
	cleaned := func(v reflect.Value) reflect.Value {
		copied := reflect.New(v.Type()).Elem()
		copied.Set(v)
		cleanText(copied, clean)
		return copied
	}
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for n := range v.NumField() {
			cleanText(v.Field(n), clean)
		}
	case !v.CanSet() || v.IsZero():
	case kind == reflect.String:
		v.SetString(clean(v.String()))
	case kind == reflect.Pointer:
		v.Set(cleaned(v.Elem()).Addr())
	case kind == reflect.Interface:
		v.Set(cleaned(v.Elem()))
	case kind == reflect.Slice:
		copied := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		reflect.Copy(copied, v)
		for n := range copied.Len() {
			cleanText(copied.Index(n), clean)
		}
		v.Set(copied)
	case kind == reflect.Map:
		copied := reflect.MakeMap(v.Type())
		for key, value := range v.Seq2() {
			copied.SetMapIndex(cleaned(key), cleaned(value))
		}
		v.Set(copied)
	}
}
