package main

import (
	"archive/zip"
	"crypto/x509"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"github.com/stretchr/testify/require"
)

// buildStandIns packages files that contain their platform's name, and returns the output directory.
func buildStandIns(t *testing.T) string {
	t.Helper()
	r := &release{version: "v1.2.3", maintainer: "Test", binaries: t.TempDir(), out: filepath.Join(t.TempDir(), "dist"), time: time.Unix(1.7e9, 0)}
	platforms := []string{"linux/amd64", "linux/arm64", "darwin/arm64", "windows/amd64"}
	for _, platform := range platforms {
		require.NoError(t, os.MkdirAll(filepath.Join(r.binaries, platform), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(r.binaries, platform, "ichor"), []byte(platform), 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(r.binaries, platform, "talossim"), []byte("simulator "+platform), 0o600))
	}
	require.NoError(t, r.build(platforms))
	return r.out
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	out, err := exec.Command(program, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

func TestArtifacts(t *testing.T) {
	t.Chdir("../..")
	out, again := buildStandIns(t), buildStandIns(t)
	t.Chdir(out)

	t.Run("checksums", func(t *testing.T) {
		require.Equal(t, 9, strings.Count(run(t, "sha256sum", "--check", "SHA256SUMS"), ": OK"))
	})
	t.Run("reproducible", func(t *testing.T) {
		run(t, "diff", "SHA256SUMS", filepath.Join(again, "SHA256SUMS"))
	})
	t.Run("tar", func(t *testing.T) {
		const file = "ichor_v1.2.3_darwin_arm64.tar.gz"
		require.Equal(t, "darwin/arm64", run(t, "tar", "-xOf", file, "ichor"))
		require.Regexp(t, `-rwxr-xr-x .* ichor\n.* LICENSE\n`, run(t, "tar", "-tvf", file))
	})
	t.Run("simulator", func(t *testing.T) {
		require.Equal(t, "simulator linux/arm64", run(t, "tar", "-xOf", "talossim_v1.2.3_linux_arm64.tar.gz", "talossim"))
	})
	t.Run("zip", func(t *testing.T) {
		archive, err := zip.OpenReader("ichor_v1.2.3_windows_amd64.zip")
		require.NoError(t, err)
		defer archive.Close()
		data, err := fs.ReadFile(archive, "ichor.exe")
		require.NoError(t, err)
		require.Equal(t, "windows/amd64", string(data))
	})
	t.Run("deb", func(t *testing.T) {
		const file = "ichor_v1.2.3_linux_arm64.deb"
		require.Equal(t, "Version: 1.2.3\nArchitecture: arm64\n", run(t, "dpkg-deb", "--field", file, "Version", "Architecture"))
		require.Contains(t, run(t, "dpkg-deb", "--info", file, "conffiles"), "/etc/ichor/agent.env")
		contents := run(t, "dpkg-deb", "--contents", file)
		require.Regexp(t, `-rwxr-xr-x root/root .* 2023-.*/usr/bin/ichor\n`, contents)
		require.Regexp(t, `-rw------- root/root .*/etc/ichor/agent.env\n`, contents)
		root := t.TempDir()
		run(t, "dpkg-deb", "--extract", file, root)
		require.Equal(t, "linux/arm64", run(t, "cat", root+"/usr/bin/ichor"))
		require.Empty(t, run(t, "systemd-analyze", "verify", "--recursive-errors=no", "--root", root, "ichor.service"))
		run(t, "systemd-analyze", "security", "--offline=true", "--threshold=20", "--root", root, "ichor.service")
	})
	t.Run("image", testImage)
}

func testImage(t *testing.T) {
	dir := t.TempDir()
	run(t, "tar", "-xf", "ichor_v1.2.3_image.tar", "-C", dir)
	top, err := layout.ImageIndexFromPath(dir)
	require.NoError(t, err)
	require.NoError(t, validate.Index(top))
	list, err := top.IndexManifest()
	require.NoError(t, err)
	require.Len(t, list.Manifests, 1)
	index, err := top.ImageIndex(list.Manifests[0].Digest)
	require.NoError(t, err)
	list, err = index.IndexManifest()
	require.NoError(t, err)
	require.Len(t, list.Manifests, 2)
	for _, descriptor := range list.Manifests {
		image, err := index.Image(descriptor.Digest)
		require.NoError(t, err)
		config, err := image.ConfigFile()
		require.NoError(t, err)
		require.Equal(t, "65532:65532", config.Config.User)
		manifest, err := image.Manifest()
		require.NoError(t, err)
		layer := filepath.Join(dir, "blobs/sha256", manifest.Layers[0].Digest.Hex)
		require.Equal(t, descriptor.Platform.String(), run(t, "tar", "-xOf", layer, config.Config.Entrypoint[0][1:]))
		require.True(t, x509.NewCertPool().AppendCertsFromPEM([]byte(run(t, "tar", "-xOf", layer, "etc/ssl/certs/ca-certificates.crt"))))
	}
}

func TestDebianVersionOrder(t *testing.T) {
	versions := []string{"abc1234-dirty", "v1.2.3-rc.1", "v1.2.3-rc.1-2-gabc1234", "v1.2.3", "v1.2.3-9-gfff1234-dirty", "v1.2.3-10-gabc1234", "v1.2.4"}
	for i := range versions[1:] {
		require.Empty(t, run(t, "dpkg", "--compare-versions", debianVersion(versions[i]), "lt", debianVersion(versions[i+1])))
	}
}

func TestInvalidInput(t *testing.T) {
	for _, c := range []struct{ version, platforms, want string }{
		{"feature/x", "linux/amd64", "invalid version"},
		{"v1.0.0", "", "no platforms"},
		{"v1.0.0", "linux", "want OS/ARCH"},
		{"v1.0.0", "linux/amd64", "linux/amd64/ichor: no such file"},
	} {
		r := &release{version: c.version, out: filepath.Join(t.TempDir(), "dist")}
		require.ErrorContains(t, r.build(strings.Fields(c.platforms)), c.want)
	}
}
