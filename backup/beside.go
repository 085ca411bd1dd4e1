package backup

import (
	"io"
	"sync"
)

const (
	// besideBuffers is how many buffers a goroutine beside a stream may lag behind it, and besideBuffer how many bytes each holds: two
	// chunks of age's.
	besideBuffers = 8
	besideBuffer  = 128 << 10
)

// besideWriter passes what is written on to a writer in a goroutine of its own, so that hashing and sealing share no core.
type besideWriter struct {
	full, free chan []byte
	// filling is handed over only when it is full: Talos streams 1 KiB at a time.
	filling []byte
	done    chan struct{}
	once    sync.Once
}

// beside begins to write to w, whose Write must never fail, until wait.
func beside(w io.Writer) *besideWriter {
	b := &besideWriter{full: make(chan []byte, besideBuffers), free: make(chan []byte, besideBuffers), done: make(chan struct{})}
	b.filling = make([]byte, 0, besideBuffer)
	for range besideBuffers - 1 {
		b.free <- make([]byte, 0, besideBuffer)
	}
	go func() {
		defer close(b.done)
		for buffer := range b.full {
			_, _ = w.Write(buffer)
			b.free <- buffer[:0]
		}
	}()
	return b
}

// Write never fails. It keeps nothing of p.
func (b *besideWriter) Write(p []byte) (int, error) {
	written := len(p)
	for len(p) > 0 {
		n := min(len(p), besideBuffer-len(b.filling))
		if b.filling, p = append(b.filling, p[:n]...), p[n:]; len(b.filling) == besideBuffer {
			b.full <- b.filling
			b.filling = <-b.free
		}
	}
	return written, nil
}

// wait returns when all has been written to the writer. Nothing may be written after it.
func (b *besideWriter) wait() {
	b.once.Do(func() {
		b.full <- b.filling
		close(b.full)
	})
	<-b.done
}
