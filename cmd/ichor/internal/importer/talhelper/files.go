package talhelper

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// file is a decrypted input.
type file struct {
	name string
	// offset is the number of lines before an inline text.
	offset int
	text   []byte
	secret bool
}

func (f file) at(line int) string { return fmt.Sprintf("%s:%d", f.name, f.offset+line) }

// SOPS returns a function that decrypts files with the user's sops program and keys.
func SOPS(ctx context.Context) func(name string) ([]byte, error) {
	return func(name string) ([]byte, error) {
		name, err := filepath.Abs(name) // A relative name could be taken for a flag.
		if err != nil {
			return nil, err
		}
		text, err := exec.CommandContext(ctx, "sops", "--decrypt", name).Output()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			first, _, _ := strings.Cut(string(exit.Stderr), "\n")
			return nil, fmt.Errorf("sops cannot decrypt the file (%s); check that 'sops --decrypt' works on it", first)
		}
		if err != nil {
			return nil, fmt.Errorf("the file is encrypted and needs the sops program: %w", err)
		}
		return text, nil
	}
}

// sopsMAC matches the metadata of an encrypted YAML, JSON, dotenv or INI file.
var sopsMAC = regexp.MustCompile(`mac"?\s*[:=]\s*["']?ENC\[AES256_GCM,`)

// open reads and decrypts a file once. at is where the file is named.
func (r *reader) open(at, name string) file {
	f, known := r.files[name]
	if known || r.err != nil {
		return f
	}
	text, err := r.ReadFile(name)
	f = file{name: name, text: text, secret: sopsMAC.Match(text)}
	if r.ok(at, err) && f.secret {
		f.text, err = r.Decrypt(name)
		r.ok(name, err)
	}
	r.files[name] = f
	r.source.TrackComments(name, f.text)
	return f
}

// resolve returns the path of a reference such as "@./patch.yaml".
func (r *reader) resolve(reference string) string {
	name := strings.TrimSpace(strings.TrimPrefix(reference, "@"))
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(r.File), name)
}

func (r *reader) defaultFiles(base string) (names []string) {
	for _, suffix := range []string{".yaml", ".sops.yaml", ".yml", ".sops.yml"} {
		name := r.resolve(base + suffix)
		if _, err := r.ReadFile(name); !errors.Is(err, fs.ErrNotExist) {
			names = append(names, name)
		}
	}
	return names
}

// parse returns the root of each YAML document.
func (r *reader) parse(f file) (roots []*yaml.Node) {
	decoder := yaml.NewDecoder(bytes.NewReader(f.text))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return roots
		} else if err != nil {
			line := 1
			_, _ = fmt.Sscanf(err.Error(), "yaml: line %d", &line)
			r.failf(f.at(line), "invalid YAML: %s", r.cause(f, err))
			return nil
		}
		roots = append(roots, document.Content...)
	}
}

// encode uses talhelper's YAML version and indent, because the text of included files ends up in configs.
func (r *reader) encode(at string, roots ...*yaml.Node) []byte {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	for _, root := range roots {
		r.ok(at, encoder.Encode(root))
	}
	if len(roots) > 0 {
		r.ok(at, encoder.Close())
	}
	return out.Bytes()
}

// include returns a text, or the content of the file that it names with "@".
func (r *reader) include(at, text string, verbatim bool) string {
	if !strings.HasPrefix(text, "@") {
		return text
	}
	f := r.open(at, r.resolve(text))
	if !verbatim {
		f.text = r.encode(at, r.expand(f, r.parse(f))...)
	}
	if f.secret {
		r.source.Secrets.Add(string(f.text))
	}
	return string(f.text)
}
