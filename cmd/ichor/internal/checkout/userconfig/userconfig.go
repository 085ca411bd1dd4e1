// Package userconfig reads and writes the per-user file of flag defaults.
//
// The file names keys and signers, so neither its location nor the paths in it may depend on the
// working directory, which is usually a checkout that other people can push to.
package userconfig

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/setting"
	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// Home returns the user's home directory, or "" if it is unknown.
func Home(getenv func(string) string) string {
	if runtime.GOOS == "windows" {
		return join(getenv("USERPROFILE"))
	}
	return join(getenv("HOME"))
}

// join returns "" unless dir is absolute.
func join(dir string, names ...string) string {
	if !filepath.IsAbs(dir) {
		return ""
	}
	return filepath.Join(dir, filepath.Join(names...))
}

// configDir is [os.UserConfigDir] for a given environment.
func configDir(getenv func(string) string) string {
	switch runtime.GOOS {
	case "windows":
		return getenv("AppData")
	case "darwin":
		return join(Home(getenv), "Library", "Application Support")
	}
	return cmp.Or(join(getenv("XDG_CONFIG_HOME")), join(Home(getenv), ".config"))
}

// File is a config file. Edits keep its comments and order.
type File struct {
	// Path is empty if the file is disabled or the user has no config directory.
	Path     string
	home     string
	document yaml.Node
	// skipsUnknown is set for a file that a later release may have written for everyone.
	skipsUnknown bool
}

// Load reads the file that ICHOR_CONFIG names, or the default one. A missing file is empty.
func Load(getenv func(string) string) (*File, error) {
	f := &File{Path: cmp.Or(getenv("ICHOR_CONFIG"), join(configDir(getenv), "ichor", "config.yaml")), home: Home(getenv)}
	if f.Path == "" || f.Path == "none" {
		f.Path = ""
		return f, f.parse(nil)
	}
	if !filepath.IsAbs(f.Path) {
		return nil, fmt.Errorf("ICHOR_CONFIG must be an absolute path or none, not %q", f.Path)
	}
	// A service account may be unable to enter its home directory.
	if _, err := os.Stat(f.Path); err != nil && (getenv("ICHOR_CONFIG") == "" || errors.Is(err, fs.ErrNotExist)) {
		return f, f.parse(nil)
	}
	data, err := readLimited(f.Path)
	if err != nil {
		return nil, err
	}
	return f, f.parse(data)
}

// maxSize bounds the config file.
const maxSize = 1 << 20

func readLimited(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxSize+1))
	if len(data) > maxSize {
		return nil, fmt.Errorf("%s is larger than %d MiB, the limit for a config file", name, maxSize>>20)
	}
	return data, err
}

func (f *File) parse(data []byte) error {
	var documents []*yaml.Node
	if err := cmp.Or(userfile.Read(data, new(yamllimit.Usage), func(document *yaml.Node) { documents = append(documents, document) })); err != nil {
		return fmt.Errorf("%s:%d: %s", f.Path, err.Line, err.Message)
	}
	f.document = yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{{Kind: yaml.MappingNode}}}
	for _, document := range documents {
		switch root := document.Content[0]; {
		case root.ShortTag() == "!!null":
		case root.Kind != yaml.MappingNode:
			return fmt.Errorf("%s:%d: expected lines of the form KEY: VALUE", f.Path, root.Line)
		case len(f.root().Content) == 0:
			f.document = *document
		default: // Further documents add their settings to the first.
			f.root().Content = append(f.root().Content, root.Content...)
		}
	}
	for pair := range slices.Chunk(f.root().Content, 2) {
		key, values := pair[0], items(pair[1])
		_, known := keys[key.Value]
		if !known && f.skipsUnknown {
			continue
		}
		if !known && userfile.MayBeValue(key.Value, userfile.HasValue(pair[1])) {
			return fmt.Errorf("%s:%d: unknown key%s", f.Path, key.Line, userfile.HiddenKeyAdvice)
		}
		err := checkKey(key.Value, len(values))
		switch {
		case err != nil:
		case f.root().Content[f.index(key.Value)] != key:
			err = fmt.Errorf("%s is set twice", key.Value)
		case slices.ContainsFunc(values, func(n *yaml.Node) bool { return n.Kind != yaml.ScalarNode || n.Value == "" || n.ShortTag() == "!!null" }):
			err = fmt.Errorf("%s needs a value", key.Value)
		}
		if err != nil {
			return fmt.Errorf("%s:%d: %w", f.Path, key.Line, err)
		}
	}
	return nil
}

func (f *File) root() *yaml.Node { return f.document.Content[0] }

func (f *File) index(key string) int {
	for n, node := range f.root().Content {
		if n%2 == 0 && node.Value == key {
			return n
		}
	}
	return -1
}

func items(node *yaml.Node) []*yaml.Node {
	if node.Kind == yaml.SequenceNode {
		return node.Content
	}
	return []*yaml.Node{node}
}

// Get returns the values of a key in their normal form. It resolves relative paths against the
// file's directory. It returns invalid values as they are written, and [File.Check] reports them.
func (f *File) Get(key string) []string {
	values, _ := f.normalize(key, f.written(key), filepath.Dir(f.Path))
	return values
}

// Check returns an error, with its position, if the saved value of a key is invalid. Loading does
// not check values, so that a user can still replace one.
func (f *File) Check(key string) error {
	if _, err := f.normalize(key, f.written(key), filepath.Dir(f.Path)); err != nil {
		return fmt.Errorf("%s:%d: %s: %w", f.Path, f.root().Content[f.index(key)].Line, key, err)
	}
	return nil
}

func (f *File) written(key string) (values []string) {
	if n := f.index(key); n >= 0 {
		for _, item := range items(f.root().Content[n+1]) {
			values = append(values, item.Value)
		}
	}
	return values
}

// normalize parses values, and resolves relative paths against dir. With an error, it returns the
// values unparsed but resolved, so that no path depends on the working directory.
func (f *File) normalize(key string, values []string, dir string) ([]string, error) {
	var resolved []string
	var failed error
	for _, value := range values {
		if expanded, err := setting.ExpandHome(value, f.home); err == nil {
			value = expanded
		} else {
			failed = err
		}
		if keys[key].path && !filepath.IsAbs(value) {
			value = filepath.Join(dir, value)
		}
		resolved = append(resolved, value)
	}
	parsed, err := Parse(key, resolved)
	if err = cmp.Or(failed, err); err != nil {
		return resolved, err
	}
	return parsed, nil
}

// Differs reports whether a key is set to another value. Two spellings of one value do not differ.
func (f *File) Differs(key, value string) bool {
	if normal, err := Parse(key, []string{value}); err == nil {
		value = normal[0]
	}
	values := f.Get(key)
	return len(values) > 0 && values[0] != value
}

var urlCredentials = regexp.MustCompile(`(?i)^https?://[^/]*@`)

// urlInPath matches a scheme, but not a Windows drive. Cleaning a path leaves one of its slashes.
var urlInPath = regexp.MustCompile(`[a-zA-Z][a-zA-Z0-9+.-]+:[/\\]`)

// HasURL reports whether the value of a *-url-file setting is a URL, which is a secret, instead of a
// path. A saved value may have the working directory in front of the URL.
func HasURL(value string) bool {
	if !urlInPath.MatchString(value) {
		return false
	}
	_, err := os.Stat(value)
	return err != nil
}

// Set replaces the values of a key with their normal form, or removes it if there are none. It
// makes paths absolute, and refuses invalid values and secrets.
func (f *File) Set(key string, values ...string) error {
	dir, err := os.Getwd()
	if err = cmp.Or(err, checkKey(key, len(values))); err != nil {
		return err
	}
	for _, value := range values {
		if value == "" {
			return fmt.Errorf("%s needs a value", key)
		}
		if strings.HasSuffix(key, "-url-file") && HasURL(value) {
			return fmt.Errorf("%s takes a file, not a URL; write the URL to a file, because it is a secret", key)
		}
		if urlCredentials.MatchString(value) {
			return fmt.Errorf("the URL for %s contains credentials; put them in a token or password file", key)
		}
	}
	if values, err = f.normalize(key, values, dir); err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	node := &yaml.Node{Kind: yaml.SequenceNode}
	for _, value := range values {
		node.Content = append(node.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value})
	}
	if len(values) == 1 {
		node = node.Content[0]
	}
	root := f.root()
	root.Style = 0 // An emptied file reads as {}.
	switch n := f.index(key); {
	case n >= 0 && len(values) == 0:
		root.Content = slices.Delete(root.Content, n, n+2)
	case n >= 0:
		node.LineComment = root.Content[n+1].LineComment
		root.Content[n+1] = node
	case len(values) > 0:
		root.Content = append(root.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, node)
	}
	return nil
}

// ErrNoPath means that there is nowhere to save the file.
var ErrNoPath = errors.New("no config file is in use; set ICHOR_CONFIG to an absolute path")

// Save writes the file atomically.
func (f *File) Save() error {
	if f.Path == "" {
		return ErrNoPath
	}
	data, err := yaml.Marshal(&f.document)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o700); err != nil {
		return err
	}
	target, _ := filepath.EvalSymlinks(f.Path) // Keep a link into a dotfiles directory.
	return wholefile.Save(cmp.Or(target, f.Path), data, 0o600, true)
}
