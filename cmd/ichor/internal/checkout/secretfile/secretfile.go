// Package secretfile writes the files that hold secrets, and keeps them out of Git commits.
package secretfile

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"ichor.maesh.dev/internal/file/wholefile"
)

// Write atomically writes a file with mode 0600. In a Git working tree, it first excludes the file from
// commits, and writes nothing if it cannot. Unless replace is set, it fails with [os.ErrExist] if the file exists.
func Write(name string, replace bool, write func(io.Writer) error) error {
	// A file that will not be replaced must not be excluded either.
	if _, err := os.Lstat(name); err == nil && !replace {
		return &os.PathError{Op: "write", Path: name, Err: os.ErrExist}
	}
	if err := Exclude(name); err != nil {
		return err
	}
	return wholefile.SaveStream(name, 0o600, replace, write)
}

// Bytes returns the content for a [Write] of data.
func Bytes(data []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

// Print writes a secret to standard output. If the shell has redirected that to a file, Print first
// excludes the file as [Write] does.
func Print(out io.Writer, write func(io.Writer) error) error {
	if name := redirectedTo(out); name != "" {
		if err := Exclude(name); err != nil {
			return err
		}
	}
	return write(out)
}

// redirectedTo returns the name of the regular file behind a writer, or "". Only Linux reports that
// name, so other systems find it only in the current directory.
func redirectedTo(out io.Writer) string {
	file, isFile := out.(*os.File)
	if !isFile {
		return ""
	}
	opened, err := file.Stat()
	if err != nil || !opened.Mode().IsRegular() {
		return ""
	}
	candidates, _ := filepath.Glob("*") // The pattern is valid.
	if name, err := os.Readlink(fmt.Sprint("/proc/self/fd/", file.Fd())); err == nil {
		candidates = []string{name}
	}
	for _, name := range candidates {
		if info, err := os.Lstat(name); err == nil && os.SameFile(info, opened) {
			return name
		}
	}
	return ""
}
