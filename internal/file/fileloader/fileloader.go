// Package fileloader rereads an agent's keys and settings when their files change.
package fileloader

import (
	"fmt"
	"os"
	"sync"
)

// Loader keeps what was loaded from files until one of them changes, so that a corrected one is used without a restart.
type Loader[T any] struct {
	// What the files are, for errors.
	What  string
	Files []string
	Read  func() (T, error)

	mu     sync.Mutex
	stamp  string
	loaded *T
}

// Load returns the value, and reads it again if a file has changed.
func (l *Loader[T]) Load() (T, error) {
	var none T
	stamp := ""
	for _, file := range l.Files {
		if file == "" {
			continue
		}
		info, err := os.Stat(file)
		if err != nil {
			return none, fmt.Errorf("%s: %w", l.What, err)
		}
		stamp += fmt.Sprintf("%s %d %d\n", file, info.Size(), info.ModTime().UnixNano())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.loaded != nil && l.stamp == stamp {
		return *l.loaded, nil
	}
	loaded, err := l.Read()
	if err != nil {
		return none, err
	}
	l.loaded, l.stamp = &loaded, stamp
	return loaded, nil
}
