package keptport

import (
	"errors"
	"net"
	"syscall"
	"time"
)

// Listen listens on a TCP address that this process may just have closed. A child process holds
// copies of all sockets between fork and exec, so Listen retries an address in use for five seconds.
func Listen(address string) (net.Listener, error) {
	retry := time.NewTicker(5 * time.Millisecond)
	defer retry.Stop()
	for deadline := time.Now().Add(5 * time.Second); ; <-retry.C {
		listener, err := net.Listen("tcp", address)
		if !errors.Is(err, syscall.EADDRINUSE) || time.Now().After(deadline) {
			return listener, err
		}
	}
}
