// Package boundedfile reads whole files whose format has no size limit of its own, so that a wrong
// path, such as that of a snapshot, cannot exhaust the memory.
package boundedfile

import (
	"fmt"
	"io"
	"io/fs"
	"os"
)

// MaxSize is the limit in bytes. docs/dev/sizes.md states it.
const MaxSize = 16 << 20

var errTooLarge = fmt.Errorf("the file is larger than %d MiB; check that it is the right file", MaxSize>>20)

// Read is like [os.ReadFile], up to MaxSize. It also reads pipes.
func Read(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	return readAndClose(file, name)
}

// ReadFS is like [fs.ReadFile], up to MaxSize.
func ReadFS(tree fs.FS, name string) ([]byte, error) {
	file, err := tree.Open(name)
	if err != nil {
		return nil, err
	}
	return readAndClose(file, name)
}

func readAndClose(file fs.File, name string) ([]byte, error) {
	defer func() { _ = file.Close() }() // It was only read.
	data, err := io.ReadAll(io.LimitReader(file, MaxSize+1))
	if err != nil {
		return nil, err
	}
	if len(data) > MaxSize {
		return nil, &fs.PathError{Op: "read", Path: name, Err: errTooLarge}
	}
	return data, nil
}
