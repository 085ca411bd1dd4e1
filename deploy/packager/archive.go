package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
)

// entry is a file in an archive, or a directory if its name ends with a slash.
type entry struct {
	name  string
	mode  int64
	owner int
	data  []byte
}

func (r *release) archive(program, system, arch string) error {
	binary, err := os.ReadFile(r.binary(program, system, arch))
	if err != nil {
		return err
	}
	license, err := os.ReadFile("LICENSE")
	if err != nil {
		return err
	}
	name, extension, write := program, ".tar.gz", r.writeTarGzip
	if system == "windows" {
		name, extension, write = program+".exe", ".zip", r.writeZip
	}
	return r.artifact(program, system+"_"+arch+extension, func(w io.Writer) error {
		return write(w, []entry{
			{name: name, mode: 0o755, data: binary},
			{name: "LICENSE", mode: 0o644, data: license},
		})
	})
}

func (r *release) writeTar(w io.Writer, entries []entry) error {
	archive := tar.NewWriter(w)
	for _, e := range entries {
		header := &tar.Header{Name: e.name, Mode: e.mode, Uid: e.owner, Gid: e.owner, Size: int64(len(e.data)), ModTime: r.time}
		if strings.HasSuffix(e.name, "/") {
			header.Typeflag = tar.TypeDir
		}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(e.data); err != nil {
			return err
		}
	}
	return archive.Close()
}

func (r *release) writeTarGzip(w io.Writer, entries []entry) error {
	compressed := gzip.NewWriter(w)
	return errors.Join(r.writeTar(compressed, entries), compressed.Close())
}

func (r *release) writeZip(w io.Writer, entries []entry) error {
	archive := zip.NewWriter(w)
	for _, e := range entries {
		header := &zip.FileHeader{Name: e.name, Method: zip.Deflate, Modified: r.time}
		header.SetMode(fs.FileMode(e.mode))
		file, err := archive.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := file.Write(e.data); err != nil {
			return err
		}
	}
	return archive.Close()
}
