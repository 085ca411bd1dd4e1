// Package talhelper computes the machine configs that talhelper 3.1 generates from a talconfig.yaml.
package talhelper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/talos/secretbundle"
)

// defaultTalosVersion is what talhelper assumes.
const defaultTalosVersion = "v1.13.9"

// Options locate talhelper's inputs.
type Options struct {
	File string
	// EnvFiles and SecretFile default to talhelper's names, in the directory of File.
	EnvFiles   []string
	SecretFile string
	// NewSecrets generates a bundle instead of reading one.
	NewSecrets bool
	// Public names the variables that are not secret, wherever they come from, and the files that
	// are not secret although they are private.
	Public []string

	Getenv   func(name string) string
	ReadFile func(name string) ([]byte, error)
	// Decrypt returns the plain text of a SOPS file.
	Decrypt func(name string) ([]byte, error)
	// Private returns why a plain file is secret, or "". It may be nil.
	Private func(name string) (reason string, err error)
}

// reader records its first error, so that its callers need not check every field.
type reader struct {
	Options
	source    *importer.Source
	err       error
	variables map[string]variable
	files     map[string]file
	layers    map[string]*importer.Layer
	defaults  *importer.Defaults
	top       section
	version   string

	newestContract string

	// comments are those of the talconfig.
	comments comments
	// ineffective are the settings that talhelper ignores.
	ineffective []ignoredSetting

	taints []taint
	// hidden holds the names of the secret variables in use, and distinctive the long secrets.
	hidden, distinctive map[string]bool
	// unencryptable are the secret variables in addresses and versions.
	unencryptable      []string
	firstUnencryptable field
}

// Read evaluates a talconfig. It contacts neither nodes nor an Image Factory.
func Read(ctx context.Context, options Options) (*importer.Source, error) {
	text, _ := options.ReadFile(options.File) // The reader reports a failure.
	if err := importer.ExpectFormat("talhelper", options.File, text); err != nil {
		return nil, err
	}
	r := readWith(ctx, options, splitContract)
	if r.err != nil && r.source.Contract == splitContract {
		// The patches may be those of a cluster that was upgraded with talosctl.
		if older := readWith(ctx, options, legacyContract); older.err == nil {
			r = older
		}
	}
	if r.err != nil {
		return nil, errors.New(r.source.Secrets.Redact(r.err.Error()))
	}
	if f := r.firstUnencryptable; r.unencryptable != nil {
		return nil, fmt.Errorf("%s: %s comes from a secret variable, but a fleet stores addresses and versions in plain text; allow that with %s",
			f.at(), f.name, publicFlags(r.unencryptable))
	}
	r.addDistinctive()
	r.reportIgnored()
	return r.source, nil
}

func readWith(ctx context.Context, options Options, newestContract string) *reader {
	r := &reader{
		Options: options, source: &importer.Source{Schematics: map[string][]byte{}}, newestContract: newestContract,
		variables: map[string]variable{}, files: map[string]file{}, layers: map[string]*importer.Layer{},
		hidden: map[string]bool{}, distinctive: map[string]bool{},
	}
	r.read(ctx)
	return r
}

func (r *reader) failf(at, format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%s: %s", at, strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " "))
	}
}

// ok records an error, and reports whether there has been none so far.
func (r *reader) ok(at string, err error) bool {
	if err != nil {
		r.failf(at, "%v", err)
	}
	return r.err == nil
}

func (r *reader) read(ctx context.Context) {
	r.readVariables()
	talconfig := r.open("talconfig", r.File)
	if talconfig.secret {
		r.failf(r.File, "talhelper does not read an encrypted talconfig; move its secrets to talenv.sops.yaml")
	}
	documents := r.parse(talconfig)
	r.comments = commentsOf(documents)
	documents = r.expand(talconfig, documents)
	if len(documents) == 0 {
		r.failf(r.File, "the file is empty")
	}
	if r.err != nil {
		return
	}
	// The user has checked the settings of a private file, but perhaps not its comments.
	if slices.ContainsFunc(r.Public, func(name string) bool { return importer.SameFile(name, r.File) }) {
		r.source.Notef("%s: its comments are not imported, because the file is private", r.File)
	} else {
		r.source.KeepComments(r.File, 0, talconfig.text)
	}
	r.top = r.section(field{file: r.File, node: documents[0]}, clusterKeys)
	for _, key := range []string{"clusterName", "endpoint", "nodes"} {
		if f := r.top[key]; f.empty() || f.node.Value == "" && len(f.node.Content) == 0 {
			r.failf(r.File+":1", "%s is required", key)
		}
	}
	r.readVersion()
	r.readBundle()
	r.requirePlain(r.top["talosVersion"])
	r.requirePlain(r.top["kubernetesVersion"])
	generator := r.generator()
	roles := map[bool]section{true: r.section(r.top["controlPlane"], roleKeys), false: r.section(r.top["worker"], roleKeys)}
	for i, entry := range r.list(r.top["nodes"]) {
		n := &node{reader: r, at: entry.at(), own: r.section(entry, nodeKeys)}
		n.Entry = i + 1
		n.controlPlane = decode[bool](r, n.own["controlPlane"])
		n.role = roles[n.controlPlane]
		if r.ok(r.File, ctx.Err()) {
			n.add(generator)
		}
	}
}

func (r *reader) readVersion() {
	version := r.top["talosVersion"]
	if version.empty() {
		r.source.Notef("%s:1: talosVersion is not set; assuming %s", r.File, defaultTalosVersion)
	}
	r.version = "v" + strings.TrimPrefix(cmp.Or(decode[string](r, version), defaultTalosVersion), "v")
	if semver.Canonical(r.version) != r.version {
		r.failf(version.at(), "talosVersion must be a version such as %s", defaultTalosVersion)
	}
	r.source.Contract = semver.MajorMinor(r.version)
	if semver.Compare(r.source.Contract, r.newestContract) > 0 {
		r.source.Contract = r.newestContract
		r.source.Notef("%s: the configs use the format of Talos %s and may differ from talhelper's; prefer 'ichor import cluster'", version.at(), r.newestContract)
	}
	if r.source.Contract == splitContract {
		r.source.Notef("%s: talhelper generates a pre-release format of Talos %s, and the fleet uses the released one, so machines need "+
			"'ichor cluster adopt'; do not adopt a node whose KubeEtcdEncryptionConfig names its key key1", version.at(), splitContract)
	}
}

func (r *reader) readBundle() {
	var err error
	if r.err != nil {
		return
	}
	if r.NewSecrets {
		r.source.Bundle, err = secretbundle.Generate(r.source.Contract)
		r.source.Notef("the secrets are new, so this fleet cannot manage the existing cluster")
		r.ok(r.File, err)
		return
	}
	name := cmp.Or(append([]string{r.SecretFile}, r.defaultFiles("talsecret")...)...)
	if name == "" {
		r.failf(filepath.Join(filepath.Dir(r.File), "talsecret.sops.yaml"), "no such file; name it with --secret-file, or use --new-secrets for a trial")
		return
	}
	secrets := r.open("secrets", name)
	secrets.secret = true
	r.source.Bundle, err = secretbundle.Load(r.encode(name, r.expand(secrets, r.parse(secrets))...))
	if r.ok(name, err) {
		r.source.Secrets.Add(r.source.Bundle.Scalars()...)
	}
}
