# Everything is built with the Go toolchain alone: no cgo, no code generation, no downloads but Go modules.
export CGO_ENABLED := 0
# An older Go downloads the toolchain that go.mod names, like any module. `make GOTOOLCHAIN=local` uses the installed one.
export GOTOOLCHAIN := $(shell sed -n 's/^toolchain //p' go.mod)
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo devel)
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
# It is built here, because it refuses code for a newer Go than the one that built it.
GOLANGCI_LINT_VERSION := 2.15.0
GOLANGCI_LINT ?= bin/.golangci-lint-$(GOLANGCI_LINT_VERSION)/golangci-lint
# What runs the tests; a binary of it does too (make test GOTESTSUM=gotestsum), where there is no network.
GOTESTSUM := go run gotest.tools/gotestsum@v1.13.0
# How long each fuzzer runs in `make fuzz`.
FUZZTIME ?= 30s

# The Kubernetes whose own servers the tests of the Kubernetes side run. test/kube/servers/go.mod names it too.
KUBERNETES := v1.36.3

# The compiler, the linters and the tests allocate heavily and keep little, so fewer collections save CPU.
export GOGC := 400
# Every program is linked without debug information, so the compiler need not write it.
# -trimpath makes releases reproducible, and lets every checkout use the same build cache.
export GOFLAGS := $(filter-out -gcflags=% -trimpath,$(shell go env GOFLAGS)) -gcflags=all=-dwarf=false -trimpath
# These targets measure the product, so they keep Go's default.
bench test-dist test-talos: GOGC := 100
# The linters analyze every dependency.
BOUNDED := GOMEMLIMIT=3GiB
# By default, Git gives up on finding renames among many files, and the linter would take moved code for new.
FIND_RENAMES := GIT_CONFIG_PARAMETERS="'diff.renames=true' 'diff.renameLimit=0'"
GOTEST := $(GOTESTSUM) --format pkgname-and-test-fails --format-hide-empty-pkg --hide-summary skipped --no-color
# These flags of gotestsum keep the log in bin/TARGET.json, and name the tests that lacked a program.
REPORT = --jsonfile bin/$@.json --post-run-command "go run ./test/tools/skipped bin/$@.json"
# lint runs vet, and tests need no debug information.
BUILDFLAGS := -vet=off -ldflags=-s
TESTFLAGS := -count=1 $(BUILDFLAGS)

# test/support/tier/doc.go defines the tiers.
packages-matching = $(sort $(dir $(shell grep -rlE --include='*_test.go' --exclude-dir=bin $(1) .)))
# These packages have only integration tests or whole histories, or test the simulator. The unit tier does not link them.
NOT_UNIT := /test/(acceptance|compat|e2e|kube|smoke|soak|tools/(bench|demo|crosscheck))|/talossim($$|/conformance|/kubeapi|/member)|/s3gateway|/gittest
UNIT = $$(go list ./... | grep -vE '$(NOT_UNIT)')
LONG := AgentKilled|Histories|^TestLong_
# These long tests follow a recovery for a simulated week, which takes minutes of CPU each.
WEEKS := ^TestLong_.*Week
LONG_PACKAGES = $(call packages-matching,'^func Test([A-Za-z0-9_]*(AgentKilled|Histories)|Long_)')
# These packages have tests that need Kubernetes's own servers, which take minutes to build.
KUBE := ./test/kube/... ./reconcile/healthgate ./reconcile/gate
# So does this test in ./test/e2e.
KUBE_E2E := ^TestLong_KubeconfigWithKubectl$$
# These packages play whole scenarios in real time. The slowest start first.
SCENARIOS := ./test/e2e ./cmd/ichor ./reconcile ./talos
# These packages only compute, so their tests pass however little CPU they get.
MODEL := ./test/soak ./test/compat
# The main scenarios of each rule in docs/guarantees.md, on the model.
GUARANTEES := ^($(shell grep '^Test' test/soak/main_scenarios.txt | paste -s -d '|' -))$$
# One agent, from a push to a restore.
LIFECYCLE := ^TestBackupDirectory_RestoreRecoverAndMoveToS3$$
# This lists the first argument's packages in order, without those of the second.
without = $$(go list $(1) | grep -vxF "$$(go list $(2))")
# These packages are the simulator and the other development tools. Most link all of the product for a few tests.
TOOLS := ./test/support/... ./test/model ./test/talossim/... ./cmd/talossim ./test/tools/bench ./test/tools/demo ./test/acceptance
# These packages test the simulator, or run the reconciler on it without the command.
SIMULATOR := ./reconcile ./test/talossim/conformance ./test/talossim ./cmd/talossim
WITH_KUBE = ICHOR_KUBE_SERVERS=$(CURDIR)/bin/kube-servers
WITH_PROGRAMS = ICHOR_TEST_PROGRAMS=$(CURDIR)/bin/test-programs
# Integration tests wait a lot, so more of them run than there are cores. Many more would starve etcd.
PACING := -p 2 -parallel 3 -timeout 30m
INTEGRATION = $(WITH_PROGRAMS) $(GOTEST) $(REPORT) -- $(TESTFLAGS) $(PACING)
# Go cannot see what a child process depends on, but it repeats a test that has read a variable whose value has changed.
# Finding a program reads PATH, so this entry, which names no directory, keeps only such tests out of the cache.
RERUN_PROGRAMS := PATH="$$PATH:$(CURDIR)/bin/run-$(shell date +%s)-$$$$"

BINDIR ?= $(if $(PREFIX),$(PREFIX)/bin,$(or $(shell go env GOBIN),$(shell go env GOPATH | cut -d '$(if $(filter Windows_NT,$(OS)),;,:)' -f 1)/bin))
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64
MAINTAINER ?= Ichor maintainers
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || date +%s)
# The workflows that `ichor init` writes download RELEASE_URL/VERSION/ARCHIVE.
RELEASE_URL ?=
CLI := ichor.maesh.dev/cmd/ichor/internal/command/cli
STAMP = -ldflags "-s -w -X $(CLI).Version=$(VERSION) -X $(CLI).ReleaseURL=$(RELEASE_URL)"
CRANE := github.com/google/go-containerregistry/cmd/crane@v0.22.1

.PHONY: lint-new vulncheck typecheck install dist push test-dist test-packager
.PHONY: build test test-unit test-long test-model test-weeks test-slow test-e2e test-simulator test-scenarios test-programs test-race test-kube test-talos crash kube-servers restore-matrix demo tour bench lint fuzz cross everyday scope soak soak-farm

build: ## bin/ichor and bin/talossim
	go build $(STAMP) -o bin/ ./cmd/ichor ./cmd/talossim

install: ## install ichor into Go's bin directory, PREFIX/bin or BINDIR
	go build $(STAMP) -o $(DESTDIR)$(if $(filter Windows_NT,$(OS)),'$(BINDIR)/',$(BINDIR)/) ./cmd/ichor

dist: ## archives, Debian packages, an OCI image and checksums in dist/, for PLATFORMS
	for platform in $(PLATFORMS); do \
	  GOOS=$${platform%/*} GOARCH=$${platform#*/} go build $(STAMP) -o bin/$$platform/ichor ./cmd/ichor || exit 1; \
	done
	for platform in $(filter linux/%,$(PLATFORMS)); do \
	  GOOS=linux GOARCH=$${platform#*/} go build $(STAMP) -o bin/$$platform/talossim ./cmd/talossim || exit 1; \
	done
	go build -C deploy/packager -o ../../bin/packager .
	rm -rf dist
	bin/packager -version "$(VERSION)" -maintainer "$(MAINTAINER)" -time $(SOURCE_DATE_EPOCH) -binaries bin -out dist $(PLATFORMS)

push: bin/crane ## push the image from dist/ as IMAGE:VERSION and print its digest
	@test -f dist/ichor_$(VERSION)_image.tar || { echo "dist/ has no image of $(VERSION); run make dist" >&2; exit 1; }
	bin/crane push dist/image $(or $(IMAGE),$(error set IMAGE to a repository such as registry.example.com/ichor)):$(VERSION)

bin/crane: Makefile
	GOBIN=$(CURDIR)/bin go install $(CRANE)

test-packager: ## the tests of the program that builds archives, packages and the image
	go test -C deploy/packager -count=1 .

test-dist: dist bin/crane test-packager ## run the binaries from the archive, the image and a clone, and measure memory (Linux)
	go test $(TESTFLAGS) -v -timeout 40m -run '^TestDist' ./test/e2e -dist $(VERSION)

test-unit: ## tests without servers or network; unchanged packages come from Go's test cache
	$(RERUN_PROGRAMS) go test -short -tags unit -skip '$(LONG)' $(BUILDFLAGS) $(UNIT)

test: test-programs ## each package's own tests, GUARANTEES and LIFECYCLE; those that start no program come from Go's test cache
	$(RERUN_PROGRAMS) $(WITH_PROGRAMS) $(GOTEST) $(REPORT) -- -tags unit $(BUILDFLAGS) $(PACING) -skip '$(LONG)' \
	  $(call without,./...,$(SCENARIOS) $(MODEL) $(TOOLS) ./test/kube/...)
	$(RERUN_PROGRAMS) go test -short -tags unit -skip '$(LONG)' $(BUILDFLAGS) $(filter-out ./test/e2e,$(SCENARIOS))
	$(RERUN_PROGRAMS) $(WITH_PROGRAMS) go test -run '$(GUARANTEES)|$(LIFECYCLE)' $(BUILDFLAGS) -timeout 30m ./test/e2e ./test/soak

test-programs:
	go build -ldflags=-s -o bin/test-programs/ ./cmd/...

test-scenarios: test-programs ## every other feature end to end, the reconciler's scenarios, and the tests of TOOLS
	$(INTEGRATION) -skip '$(LONG)|$(LIFECYCLE)' $(call without,$(SCENARIOS) $(TOOLS),$(MODEL))

# A pattern cannot say "GUARANTEES, unless LONG", so the long tests get their own run.
test-model: test-programs ## the other scenarios on the model, its seeded histories and crash samples, and compatibility with each release
	$(WITH_PROGRAMS) $(GOTEST) $(REPORT) -- $(TESTFLAGS) -timeout 80m -skip '$(LONG)|$(GUARANTEES)' $(MODEL)
	$(GOTEST) --jsonfile bin/$@-long.json -- $(TESTFLAGS) -timeout 80m -run '$(LONG)' -skip '$(WEEKS)' $(MODEL)

test-weeks: ## the week after each kind of recovery, on the model
	$(GOTEST) $(REPORT) -- $(TESTFLAGS) -timeout 30m -run '$(WEEKS)' ./test/soak

test-long: cross test-packager test-scenarios test-model test-weeks test-kube test-simulator test-slow test-e2e ## every test that make test omits

# These tests run the largest clusters, which use CPU for as long as they slow each other down.
test-slow: test-programs ## the LONG tests outside MODEL, KUBE, SIMULATOR and ./test/e2e
	$(INTEGRATION) -parallel 2 -run '$(LONG)' $(call without,./cmd/ichor $(LONG_PACKAGES),$(MODEL) $(KUBE) $(SIMULATOR) ./test/e2e)

test-e2e: test-programs ## the LONG tests of ./test/e2e
	$(INTEGRATION) -parallel 2 -timeout 50m -run '$(LONG)' -skip '$(KUBE_E2E)' ./test/e2e

test-simulator: test-programs ## the LONG tests of SIMULATOR
	$(INTEGRATION) -parallel 2 -run '$(LONG)' $(SIMULATOR)

# The soak's scenarios take an hour under the race detector, so its histories, foreground runs and waves stand in for them.
test-race: ## the tests without servers, with small samples of the long ones, under the race detector (needs a C compiler)
	CGO_ENABLED=1 GOGC=200 go test -short -race -timeout 60m $(TESTFLAGS) -run 'Test(Random|Observe)Histories$$|TestApply_EndsWithTheOutcome|TestWaves_OthersFinish' ./test/soak
	CGO_ENABLED=1 GOGC=200 go test -short -race -timeout 60m $(TESTFLAGS) ./reconcile $(UNIT)

test-kube: test-programs kube-servers ## the tests against Kubernetes's own servers
	$(WITH_KUBE) $(INTEGRATION) -parallel 2 $(KUBE)
	$(WITH_KUBE) $(WITH_PROGRAMS) go test $(TESTFLAGS) -run '$(KUBE_E2E)' ./test/e2e

WEED ?= weed
RENOVATE ?= renovate

.PHONY: test-renovate
test-renovate: ## the real Renovate on a generated fleet, offline (RENOVATE=/path/to/renovate)
	ICHOR_RENOVATE=$(RENOVATE) go test -count=1 -ldflags=-w -v -run '^TestRenovate$$' ./cmd/ichor/internal/author/scaffold

.PHONY: test-radosgw
test-radosgw: ## the state, backups and a restore on Ceph's gateway, started on loopback (Debian: radosgw ceph-mon ceph-osd)
	ICHOR_RADOSGW=1 go test -count=1 -p 1 -timeout 30m -ldflags=-w -v -run '^TestRadosGW$$' ./statefile/objectstore ./test/e2e

.PHONY: test-seaweedfs
test-seaweedfs: ## the store suite against SeaweedFS, started on loopback (WEED=/path/to/weed)
	ICHOR_WEED=$(WEED) go test -count=1 -ldflags=-w -v -run '^TestSeaweedFS$$' ./statefile/objectstore

# The test binary is run directly, because `go test` would not pass the typed confirmation to it.
test-talos: build $(if $(NODES),,kube-servers) ## the acceptance run of docs/dev/acceptance.md: on the simulator, or on NODES, which it wipes
	go test -c -ldflags=-w -o bin/acceptance.test ./test/acceptance
	ICHOR_KUBE_SERVERS=$(CURDIR)/bin/kube-servers bin/acceptance.test -test.v -test.run '^TestAcceptance$$' -ichor bin/ichor \
	  -nodes "$(NODES)" -init-flags "$(INIT_FLAGS)" -patch "$(TALOS_PATCH)" $(if $(INSTALL_DISK),-install-disk "$(INSTALL_DISK)") \
	  -steps "$(STEPS)" -contract "$(CONTRACT)" $(if $(CONTROL_PLANES),-control-planes $(CONTROL_PLANES)) -vip "$(VIP)" -vip-link "$(VIP_LINK)" -volume-disk "$(VOLUME_DISK)" \
	  -cni-manifest "$(CNI_MANIFEST)" -cni-command "$$CNI_COMMAND" -approver-manifest "$(APPROVER_MANIFEST)" -approver-command "$$APPROVER_COMMAND" \
	  $(if $(TALOS_UPGRADE),-talos-upgrade $(TALOS_UPGRADE)) $(if $(KUBERNETES_UPGRADE),-kubernetes-upgrade $(KUBERNETES_UPGRADE)) \
	  $(if $(TIME_SCALE),-time-scale $(TIME_SCALE)) $(if $(WAIT),-wait $(WAIT))

kube-servers: ## bin/kube-servers: Kubernetes's API server, controller manager and scheduler (minutes, the first time)
	cd test/kube/servers && go build -o $(CURDIR)/bin/kube-servers -ldflags "-s -w -X k8s.io/component-base/version.gitVersion=$(KUBERNETES) \
	  -X k8s.io/component-base/version.gitMajor=1 -X k8s.io/component-base/version.gitMinor=36" .

restore-matrix: kube-servers ## every scenario of a restore on simulated machines, agents killed at every point of each kind, every size under Kubernetes's servers (hours)
	@mkdir -p bin; rm -f bin/restore-crash.jsonl
	ICHOR_CRASH_FULL=1 ICHOR_CRASH_MATRIX=$(CURDIR)/bin/restore-crash.jsonl go test -count=1 -parallel 1 -timeout 6h -ldflags=-w -v \
	  -run 'TestRestores$$|TestAnAgentKilledAtEveryPointOfARestore' ./reconcile -simulate || failed=1; \
	ICHOR_KUBE_SERVERS=$(CURDIR)/bin/kube-servers go test -count=1 -parallel 1 -timeout 2h -ldflags=-w -run ARestoreBringsBack ./test/kube -every-restore || failed=1; \
	go run ./test/support/crashmatrix/table bin/restore-crash.jsonl || failed=1; test -z "$$failed"

lint: ## formatting, vet, staticcheck
	@test -z "$$(gofmt -l .)" || { echo "not formatted:"; gofmt -l .; exit 1; }
	$(BOUNDED) go vet ./...
	$(BOUNDED) go run $(STATICCHECK) ./...

lint-new: $(filter bin/%,$(GOLANGCI_LINT)) ## golangci-lint on new code, which it builds first (or GOLANGCI_LINT=golangci-lint)
	$(BOUNDED) $(FIND_RENAMES) $(GOLANGCI_LINT) run ./...
	$(BOUNDED) $(FIND_RENAMES) $(GOLANGCI_LINT) run --tests --new-from-rev b8146345 ./...

bin/.golangci-lint-%/golangci-lint:
	GOBIN=$(CURDIR)/$(@D) go install -ldflags=-s github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$*

vulncheck: ## known vulnerabilities that the command can reach; needs the network
	go run $(GOVULNCHECK) ./cmd/ichor

typecheck: ## the web UI's script against its JSDoc types; make test includes it
	go test $(TESTFLAGS) -v ./test/tools/typecheck

cross: ## the command compiles for the desktops people sit at (type-checked, not built)
	go run ./test/tools/crosscheck ./cmd/ichor darwin/arm64 windows/amd64

DEMO_FLAGS = $(if $(filter s3,$(STATE)),-state s3) $(if $(filter 1,$(DEMO_KEEP)),-keep)

demo: ## a short story on simulated machines (STATE=s3 keeps the state in a bucket, DEMO_KEEP=1 stays up)
	@echo "Building. The first time, this takes about six minutes on two cores."
	@go build $(STAMP) $(if $(filter s3,$(STATE)),,-tags nos3) -o bin/demo-programs/ ./cmd/ichor ./cmd/talossim ./test/tools/demo
	@bin/demo-programs/demo -bin bin/demo-programs -time-scale 20 $(DEMO_FLAGS)

tour: build ## the long demo, with S3, drift, refusals and an upgrade (STATE and DEMO_KEEP as above)
	go build -ldflags=-s -o bin/demo ./test/tools/demo
	bin/demo -tour -bin bin $(DEMO_FLAGS)

crash: ## kill the agent at every point of every procedure, on the model (SIMULATE=1: on the simulator, without restores)
	@mkdir -p bin; rm -f bin/crash.jsonl
	ICHOR_CRASH_FULL=1 ICHOR_CRASH_MATRIX=$(CURDIR)/bin/crash.jsonl go test $(TESTFLAGS) -p 1 -parallel 3 -timeout 180m \
	  -run Killed $(if $(SIMULATE),-skip OfARestore ./reconcile -simulate,./recovery ./reconcile ./test/soak) || failed=1; \
	go run ./test/support/crashmatrix/table bin/crash.jsonl || failed=1; test -z "$$failed"

bench: ## measure the tables of docs/dev/benchmarks.md and update the page (ONLY=old-fleet: that table; ONLY=text: print those rows)
	@mkdir -p bin
	go run ./test/tools/bench -log bin/bench.txt -only "$(ONLY)" -write docs/dev/benchmarks.md

# Random histories: SEEDS of them from FIRST on. One that fails is printed, with the command that replays it.
SEEDS ?= 100
FIRST ?= 1

soak: ## random histories of whole clusters (SEEDS=n [FIRST=s] [RESTORES=1] [FROZEN=1] [HOSTED=1] [SLOW=1] [REFERENCE=1] [BREAKS=1] [PARALLEL=1] [CALM=1] [BUSY=1] [APPLY=1] [OBSERVE=1] [LARGE=1] [FULL=1] [STRICT=1] [SERIOUS=1] [ONLY=events])
	go test ./test/soak -run '^TestRandomHistories$$' $(TESTFLAGS) -v -timeout 48h -soak.seeds $(SEEDS) -soak.first $(FIRST) \
	  $(if $(RESTORES),-soak.restores) $(if $(FROZEN),-soak.frozen) $(if $(HOSTED),-soak.hosted) $(if $(SLOW),-soak.slow) \
	  $(if $(REFERENCE),-soak.reference) $(if $(BREAKS),-soak.breaks) $(if $(PARALLEL),-soak.parallel) $(if $(CALM),-soak.calm) $(if $(BUSY),-soak.busy) $(if $(APPLY),-soak.apply) $(if $(OBSERVE),-soak.observe) $(if $(LARGE),,-soak.small) $(if $(FULL),-soak.full) $(if $(STRICT),-soak.strict) $(if $(SERIOUS),-soak.serious) $(if $(ONLY),-soak.only $(ONLY))

SHARD ?= 1/1

scope: ## every stage with every interruption and pair of them ([SHARD=i/n] [CASE=pattern] [STRICT=1])
	go test ./test/soak -run '^TestScopeHistories$$/$(CASE)' $(TESTFLAGS) -count=1 -v -timeout 48h -soak.shard $(SHARD) $(if $(STRICT),-soak.strict)

everyday: ## ordinary tasks with one trouble each, repaired by the first printed remedy ([SHARD=i/n] [CASE=pattern] [V=1])
	go test ./test/soak -run '^TestEverydayHistories$$/$(CASE)' $(TESTFLAGS) -timeout 48h -soak.shard $(SHARD) $(if $(V),-soak.v) -v

soak-farm: ## the same with simulated machines and a real etcd in each, minutes a seed (SEEDS=n [FIRST=s])
	go test ./test/soak -run '^TestRandomHistoriesOfSimulatedMachines$$' -count=1 -v -timeout 48h -soak.farms $(SEEDS) -soak.first-farm $(FIRST)

# Each package with fuzzers is built once. What they find worth keeping stands where `go test -fuzz` keeps it.
fuzz: ## every fuzzer for FUZZTIME
	@mkdir -p bin; kept=$$(go env GOCACHE)/fuzz/$$(go list -m); \
	for package in $$(grep -rl --include='*_test.go' '^func Fuzz' . | xargs -n 1 dirname | sort -u); do \
	  go test -c -ldflags=-w -fuzz=Fuzz -o bin/fuzz.test $$package || exit 1; \
	  for fuzzer in $$(cat $$package/*_test.go | sed -n 's/^func \(Fuzz[A-Za-z0-9]*\)(.*/\1/p'); do \
	    echo "$$package $$fuzzer"; \
	    (cd $$package && $(CURDIR)/bin/fuzz.test -test.run='^$$' -test.fuzz="^$$fuzzer\$$" -test.fuzztime=$(FUZZTIME) \
	      -test.fuzzminimizetime=10x -test.fuzzcachedir=$$kept/$$package) || exit 1; \
	  done; \
	done
