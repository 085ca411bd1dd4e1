package main

import (
	"io"
	"regexp"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
)

func (r *release) deb(arch string) error {
	variables := map[string]string{
		"ARCH": arch, "VERSION": debianVersion(r.version), "MAINTAINER": r.maintainer, "BINARY": r.binary("ichor", "linux", arch),
	}
	config, err := nfpm.ParseFileWithEnvMapping("deploy/deb/nfpm.yaml", func(name string) string { return variables[name] })
	if err != nil {
		return err
	}
	config.MTime = r.time
	return r.artifact("ichor", "linux_"+arch+".deb", func(w io.Writer) error { return deb.Default.Package(&config.Info, w) })
}

var described = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)(-.+?)??(-\d+-g[0-9a-f]+)?(-dirty)?$`)

// debianVersion converts the output of `git describe` so that dpkg sorts a prerelease before its
// release, and later commits after it.
func debianVersion(version string) string {
	parts := described.FindStringSubmatch(version)
	if parts == nil {
		version = "0.0.0+" + version
	} else {
		version = parts[1] + strings.Replace(parts[2], "-", "~", 1) + strings.Replace(parts[3]+parts[4], "-", "+", 1)
	}
	return strings.ReplaceAll(version, "-", ".")
}
