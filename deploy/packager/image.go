package main

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// uid is the conventional non-root user and group. The Helm chart uses it too.
const uid = 65532

// image writes a multi-platform image as an OCI layout, and as an archive of that layout.
func (r *release) image(archs []string) error {
	var index v1.ImageIndex = empty.Index
	for _, arch := range archs {
		image, err := r.platformImage(arch)
		if err != nil {
			return fmt.Errorf("building the %s image: %w", arch, err)
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
	}
	dir := filepath.Join(r.out, "image")
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	err = path.AppendIndex(index, layout.WithAnnotations(map[string]string{
		"org.opencontainers.image.ref.name": r.version,
		"io.containerd.image.name":          "localhost/ichor:" + r.version,
	}))
	if err != nil {
		return err
	}
	entries, err := readFiles(os.DirFS(dir))
	if err != nil {
		return err
	}
	return r.artifact("ichor", "image.tar", func(w io.Writer) error { return r.writeTar(w, entries) })
}

func (r *release) platformImage(arch string) (v1.Image, error) {
	binary, err := os.ReadFile(r.binary("ichor", "linux", arch))
	if err != nil {
		return nil, err
	}
	license, err := os.ReadFile("LICENSE")
	if err != nil {
		return nil, err
	}
	var root bytes.Buffer
	if err := r.writeTarGzip(&root, rootFiles(binary, license)); err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(root.Bytes())), nil
	}, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	base, err = mutate.ConfigFile(base, &v1.ConfigFile{
		OS: "linux", Architecture: arch, Created: v1.Time{Time: r.time}, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:       fmt.Sprintf("%d:%d", uid, uid),
			Entrypoint: []string{"/usr/bin/ichor"},
			Env:        []string{"PATH=/usr/bin", "HOME=/var/lib/ichor"},
			WorkingDir: "/var/lib/ichor",
			Labels: map[string]string{
				"org.opencontainers.image.title":    "ichor",
				"org.opencontainers.image.version":  r.version,
				"org.opencontainers.image.licenses": "Apache-2.0",
			},
		},
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(base, layer)
}

// rootFiles returns the whole file system. The binary is static, so there is no base image.
func rootFiles(binary, license []byte) []entry {
	var entries []entry
	for _, dir := range []string{"etc/", "etc/ssl/", "etc/ssl/certs/", "usr/", "usr/bin/", "var/", "var/lib/"} {
		entries = append(entries, entry{name: dir, mode: 0o755})
	}
	return append(entries,
		entry{name: "tmp/", mode: 0o1777},
		entry{name: "var/lib/ichor/", mode: 0o755, owner: uid},
		entry{name: "etc/passwd", mode: 0o644, data: fmt.Appendf(nil, "ichor:x:%d:%d::/var/lib/ichor:/sbin/nologin\n", uid, uid)},
		entry{name: "etc/group", mode: 0o644, data: fmt.Appendf(nil, "ichor:x:%d:\n", uid)},
		entry{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: rootCAs()},
		entry{name: "LICENSE", mode: 0o644, data: license},
		entry{name: "usr/bin/ichor", mode: 0o755, data: binary},
	)
}

// rootCAs returns Mozilla's roots, not the build machine's, which may include private CAs. Partly
// distrusted roots are omitted because PEM cannot express their constraints.
func rootCAs() []byte {
	var roots []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return roots
}

func readFiles(dir fs.FS) ([]entry, error) {
	var entries []entry
	err := fs.WalkDir(dir, ".", func(name string, file fs.DirEntry, err error) error {
		if err != nil || file.IsDir() {
			return err
		}
		data, err := fs.ReadFile(dir, name)
		entries = append(entries, entry{name: name, mode: 0o644, data: data})
		return err
	})
	return entries, err
}
