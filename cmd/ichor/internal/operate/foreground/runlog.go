package foreground

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
)

const (
	maxFiles = 20
	maxSize  = 4 << 20
	dropped  = "(earlier lines were dropped)\n"
)

var logName = regexp.MustCompile(`^\d{8}T\d{6}Z-\d+\.log$`)

// logFile is the log of one run. It is not safe for concurrent use; a log handler serializes its writes.
type logFile struct {
	file *os.File
	size int64
}

// createLog starts a log in dir, and deletes the oldest logs beyond the limit.
func createLog(dir string, now time.Time) (*logFile, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := os.Chmod(dir, 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	logs := xslices.Filter(entries, func(e os.DirEntry) bool { return logName.MatchString(e.Name()) })
	for _, old := range logs[:max(0, len(logs)-maxFiles+1)] {
		_ = os.Remove(filepath.Join(dir, old.Name())) // Another run may have deleted it, or have it open.
	}
	file, err := os.CreateTemp(dir, now.UTC().Format("20060102T150405Z")+"-*.log")
	if err != nil {
		return nil, err
	}
	return &logFile{file: file}, nil
}

// Path returns the name of the file.
func (f *logFile) Path() string { return f.file.Name() }

// Close closes the file.
func (f *logFile) Close() error { return f.file.Close() }

// Write appends a line. A full log loses its older half, because a failure is usually at the end.
func (f *logFile) Write(line []byte) (int, error) {
	if len(line) > maxSize/4 {
		return 0, errors.New("the log line is too long")
	}
	if f.size+int64(len(line)) > maxSize {
		if err := f.dropOlderHalf(); err != nil {
			return 0, err
		}
	}
	n, err := f.file.WriteAt(line, f.size)
	f.size += int64(n)
	return n, err
}

func (f *logFile) dropOlderHalf() error {
	tail := make([]byte, maxSize/2)
	if _, err := f.file.ReadAt(tail, f.size-maxSize/2); err != nil {
		return err
	}
	_, tail, _ = bytes.Cut(tail, []byte("\n"))
	n, err := f.file.WriteAt(append([]byte(dropped), tail...), 0)
	if err != nil {
		return err
	}
	f.size = int64(n)
	return f.file.Truncate(f.size)
}
