// Package tier defines which tests each Make target runs. Plain `go test` runs all of them.
//
// # Unit tier
//
// `make test-unit` runs `go test -short -tags unit` with Go's test cache. A test file that imports
// the simulator starts with
//
//	//go:build !unit
//
// so that the unit tier does not link it. The package's other test files must compile without
// that file. A test that starts any server or needs real time calls [Integration], directly or
// through a helper. Packages that have no unit tests are listed in the Makefile's NOT_UNIT.
//
// # Long tier
//
// A test is long if its top-level name matches
//
//	AgentKilled|Histories|^TestLong_
//
// Crash samples contain AgentKilled, and seeded histories contain Histories. Any other test joins
// the tier through the prefix TestLong_: a further scenario of a feature on real servers, a stress
// test that needs seconds of CPU, or a slow test of the simulator itself.
//
// `make test-long` passes the pattern to -run, and links only the packages that declare such a
// test. The other targets pass it to -skip, so every feature needs an end-to-end test that is not long.
// A long test on the model with Week in its name belongs to `make test-weeks`, which CI runs only nightly.
//
// Of the Makefile's SCENARIOS, MODEL and TOOLS packages, `make test` runs only LIFECYCLE, the scenarios
// in test/soak/main_scenarios.txt, and the unit tests of cmd/ichor, reconcile and talos.
// `make test-long` runs the rest. A test in MODEL must not depend on real time, because CI runs it at
// the lowest priority.
//
// `make test` and `make test-unit` take a package's result from Go's test cache unless one of its tests
// has looked for a program on PATH, as [Need] and exec.Command do. Go does not notice that a program
// which a test starts by its full path has changed, so such a test must look for one too.
//
// `make test` does not build Kubernetes's servers, so it skips the tests that need them. `make test-long`
// runs those in the Makefile's KUBE packages. Elsewhere, such a test must be long.
//
// `make crash` selects tests with -run Killed, so a test that uses package crashmatrix keeps that
// word in its name.
package tier
