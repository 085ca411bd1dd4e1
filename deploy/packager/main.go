// Command packager turns built binaries into release archives, Debian packages, an OCI image and
// checksums. `make dist` runs it in the repository root. It is a separate module to keep its
// dependencies out of Ichor's.
package main

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// release describes one run. Equal inputs produce identical artifacts.
type release struct {
	version, maintainer string
	binaries, out       string
	time                time.Time

	checksums strings.Builder
}

func main() {
	var r release
	flag.StringVar(&r.version, "version", "", "release version")
	flag.StringVar(&r.maintainer, "maintainer", "", "maintainer of the Debian package")
	flag.StringVar(&r.binaries, "binaries", "", "directory that contains OS/ARCH/ichor and linux/ARCH/talossim")
	flag.StringVar(&r.out, "out", "", "output directory; must not exist")
	epoch := flag.Int64("time", 0, "timestamp of all files, in Unix seconds")
	flag.Parse()
	r.time = time.Unix(*epoch, 0).UTC()
	if err := r.build(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "packager:", err)
		os.Exit(1)
	}
	fmt.Print(r.checksums.String())
}

func (r *release) build(platforms []string) error {
	// The version is also an image tag and part of file names.
	if !regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z.-]*$`).MatchString(r.version) {
		return fmt.Errorf("invalid version %q: use letters, digits, dots and dashes", r.version)
	}
	if len(platforms) == 0 {
		return errors.New("no platforms given")
	}
	if err := os.Mkdir(r.out, 0o755); err != nil {
		return err
	}
	var linux []string
	for _, platform := range platforms {
		system, arch, ok := strings.Cut(platform, "/")
		if !ok {
			return fmt.Errorf("invalid platform %q: want OS/ARCH", platform)
		}
		if err := r.archive("ichor", system, arch); err != nil {
			return err
		}
		if system == "linux" {
			linux = append(linux, arch)
			if err := r.archive("talossim", system, arch); err != nil {
				return err
			}
			if err := r.deb(arch); err != nil {
				return err
			}
		}
	}
	if len(linux) > 0 {
		if err := r.image(linux); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), []byte(r.checksums.String()), 0o644)
}

func (r *release) binary(program, system, arch string) string {
	return filepath.Join(r.binaries, system, arch, program)
}

// artifact writes PROGRAM_VERSION_suffix and records its checksum.
func (r *release) artifact(program, suffix string, write func(io.Writer) error) error {
	name := program + "_" + r.version + "_" + suffix
	out, err := os.Create(filepath.Join(r.out, name))
	if err != nil {
		return err
	}
	sum := sha256.New()
	if err := errors.Join(write(io.MultiWriter(out, sum)), out.Close()); err != nil {
		return fmt.Errorf("writing %s: %w", name, err)
	}
	fmt.Fprintf(&r.checksums, "%x  %s\n", sum.Sum(nil), name)
	return nil
}
