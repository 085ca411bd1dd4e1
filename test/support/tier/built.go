package tier

import "os"

// BuiltPrograms returns the directory in which `make test` has built the programs of cmd, so that
// tests need not link them again. It returns "" under plain `go test`.
func BuiltPrograms() string { return os.Getenv("ICHOR_TEST_PROGRAMS") }
