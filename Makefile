# Run `make help` to list the targets. Each target installs the tools that it needs.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
export CGO_ENABLED ?= 1

LDFLAGS = -s -w -X github.com/tarn-csi/tarn/pkg/base/version.Version=$(VERSION)
GO := hack/go
MAX_BINARY_BYTES := 35000000

.PHONY: help
help: ## List the targets
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sort | awk -F':.*## ' '{printf "  %-12s %s\n", $$1, $$2}'

# The tag omits the validators of Envoy's messages, which Tarn never calls.
.PHONY: build
build: ## Build the static binary bin/tarn
	CGO_ENABLED=0 $(GO) build -trimpath -tags disable_pgv -ldflags '$(LDFLAGS)' -o bin/tarn ./cmd/tarn

.PHONY: size
size: build ## Check that bin/tarn is below 35 MB
	@size=$$(wc -c <bin/tarn); echo "bin/tarn has $$size bytes"; \
	[ $$size -lt $(MAX_BINARY_BYTES) ] || { echo "the limit is $(MAX_BINARY_BYTES) bytes; remove a large import" >&2; exit 1; }

.PHONY: demo
demo: build ## Provision, mount, write, read and delete volumes on a real pool over NFS and iSCSI
	hack/demo/run

.PHONY: test
test: size unit scheduler guest machines ## Check the binary's size, and run the unit, scheduler, guest and machines tests

.PHONY: test-trixie
test-trixie: export TARN_IMAGE := trixie
test-trixie: guest machines ## Run the VM tests on Debian 13 instead of Debian 12

# These tests mostly wait, so they run with more jobs than there are CPUs.
.PHONY: unit
unit: ## Run the tests that need neither root nor a VM, with the race detector
	$(MAKE) --no-print-directory -j 3 --output-sync=line unit-race unit-mutants unit-steps

.PHONY: unit-race
unit-race: export GORACE := atexit_sleep_ms=0 # fakes re-execute the test binary, and each would sleep a second at exit
unit-race:
	$(GO) test -race -p 4 -timeout 30m -skip '^TestMutants$$' ./...

.PHONY: unit-mutants
unit-mutants:
	CGO_ENABLED=0 $(GO) test -run '^TestMutants$$' ./test/sanity/v0 ./test/inprocess

.PHONY: unit-steps
unit-steps:
	CGO_ENABLED=0 $(GO) test -tags faults -timeout 30m ./pkg/base/failpoint ./test/faults/steps

.PHONY: scheduler
scheduler: ## Test the configuration for high availability with Pacemaker's scheduler
	[ -x /usr/sbin/crm_simulate ] || { apt-get update -q && apt-get install -qy --no-install-recommends pacemaker-cli-utils; }
	CGO_ENABLED=0 $(GO) test -tags pacemaker -count 1 -run '^TestScheduler$$' ./pkg/command/hasetup

.PHONY: guest
guest: build ## Test the packages and the daemon on real ZFS, NFS and iSCSI in VMs
	hack/guest-tests

.PHONY: machines
machines: build ## Test reboot, power loss and node failure with two VMs
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/csi-call ./hack/csi-call
	CGO_ENABLED=0 $(GO) test -tags vm -short -count 1 -timeout 40m -run '^Test(VolatileDisks|Pair)$$' ./test/faults/machines

.PHONY: move
move: build ## Move a pool between two VMs while a third writes: TARN_MOVES (10) planned moves and as many power losses
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ ./hack/csi-call ./test/faults/machines/writer
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 6h -run '^TestMove$$' ./test/faults/machines

.PHONY: failover
failover: DISKS ?= $(if $(SCENARIOS),DRBD,DRBD|SharedDisks|Upgrade)
failover: build ## Set up two hosts with DRBD or shared disks, and break them while a node writes (takes hours; SCENARIOS=LinkCut selects)
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ ./hack/csi-call ./test/faults/machines/writer ./test/faults/machines/burst
	$(MAKE) release RELEASE_FLAGS='-arch amd64 -only deb -out build/failover'
	$(if $(findstring Upgrade,$(DISKS)),$(MAKE) build/failover-0.3.0)
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 6h -run '^TestFailoverWith($(DISKS))$$/($(SCENARIOS)|Records)' ./test/faults/machines

build/failover-0.3.0:
	source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; git clone -q . "$$source"; git -C "$$source" checkout -q b3078b1; \
	$(MAKE) -C "$$source" release RELEASE_FLAGS='-arch amd64 -only deb -out build/failover'; mv "$$source/build/failover" $@

.PHONY: migrate
migrate: build bin/tarn-0.2.0 ## Migrate a pool between hosts with separate disks while a node writes, and promote a standby (SCENARIOS=Promotion selects)
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ ./hack/csi-call ./test/faults/machines/writer
	$(if $(SCENARIOS),,hack/guest-tests --long ./pkg/replica)
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 6h -run '^TestMigrate$$/($(SCENARIOS)|Records)' ./test/faults/machines

.PHONY: standby
standby: build bin/tarn-0.3.0 ## Upgrade two hosts with a standby, and follow the manual's repairs
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ ./hack/csi-call
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 2h -run '^TestStandby$$' ./test/faults/machines

.PHONY: router
router: build ## Run the CSI suites, a migration, a promotion and a failover behind a router (HOSTS=TwoHosts or APair, and SCENARIOS select)
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ ./hack/csi-call ./test/faults/machines/writer
	CGO_ENABLED=0 $(GO) test -trimpath -tags vm -c -o bin/sanity.test ./test/faults/machines/sanity
	$(if $(filter TwoHosts,$(HOSTS)),,$(MAKE) release RELEASE_FLAGS='-arch amd64 -only deb -out build/failover')
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 6h -run '^TestRouterWith$(HOSTS)/($(SCENARIOS)|Records)' ./test/faults/machines

.PHONY: bench-router
bench-router: build ## Measure a router with 100 simulated hosts and 100,000 volumes
	CGO_ENABLED=0 $(GO) test -trimpath -tags long -count 1 -v -timeout 30m -run '^TestScale$$' ./test/router

bin/tarn-0.2.0: COMMIT := 45f0f24
bin/tarn-0.3.0: COMMIT := b3078b1
bin/tarn-0.2.0 bin/tarn-0.3.0:
	source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; git archive $(COMMIT) | tar -x -C "$$source"; \
	CGO_ENABLED=0 $(GO) build -C "$$source" -trimpath -tags disable_pgv -ldflags '-s -w' -o '$(CURDIR)/$@' ./cmd/tarn

.PHONY: bare
bare: build ## Test nodes without shell tools: conformance, mount options and a pool move
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ ./hack/csi-call ./test/faults/machines/writer
	TARN_TEST_FLAGS=-test.v hack/guest-tests --long ./test/bare
	TARN_TEST_FLAGS='-test.v -test.short -test.run=WithoutShellTools|MountsMatch' hack/guest-tests --long ./pkg/mount ./pkg/attach/nfs ./pkg/node
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 1h -run '^TestMoveOnABareNode$$' ./test/faults/machines

# The order is: fault tests on fakes, load tests, fault tests on real kernels, two-VM tests, and the time to restore the
# exports of 1,000 volumes.
.PHONY: faults
faults: export GORACE := atexit_sleep_ms=0
faults: build unit-steps ## Run all fault injection tests; set TARN_SEED to reproduce a failure (takes hours)
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ ./hack/csi-call ./test/bench
	$(GO) test -race -count 1 -run '^Test(C[0-9]|Secrets)' ./...
	TARN_LONG=1 $(GO) test -race -count 1 -v -timeout 1h -run '^Test(Soak|Storm)$$' ./test/inprocess
	TARN_TEST_FLAGS=-test.v hack/guest-tests --long ./test/cases ./test/faults/steps
	TARN_TEST_FLAGS='-test.v -test.run=^TestC[0-9]' hack/guest-tests --long ./test/e2e
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 6h -skip '^Test(Move$$|Failover|Migrate|Standby)' ./test/faults/machines
	hack/vm/run --cached --cpus 1 --memory 8192 --disk 8G --timeout 3600 -- bin/bench -rows restore

.PHONY: long
long: build ## Run the full guest tests: 500 random steps, 2,000 volumes, every failpoint (takes hours)
	TARN_TEST_FLAGS=-test.v hack/guest-tests --long

.PHONY: build-bench
build-bench: build
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/bench ./test/bench

# Thousands of mounted filesystems take memory. VM_FLAGS='--cpus 2' overrides an option of the VM.
.PHONY: bench
bench: build-bench ## Benchmark RPCs against bare commands in a VM; writes build/bench.json (slow; BENCH_FLAGS=-h lists the options)
	hack/vm/run --cached --cpus 1 --memory 8192 --disk 8G --timeout 10800 $(VM_FLAGS) -- bin/bench $(BENCH_FLAGS)

.PHONY: compare
compare: build-bench ## Benchmark Tarn against the democratic-csi in the directory DEMOCRATIC_CSI; writes build/compare.json
	hack/compare/run '$(DEMOCRATIC_CSI)' $(BENCH_FLAGS)

.PHONY: bench-io
bench-io: build ## Benchmark the I/O of volumes with fio between two VMs; writes build/bench-io.json (TARN_IMAGE=trixie selects Debian 13)
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ ./hack/csi-call ./test/benchio
	bin/benchio $(BENCH_FLAGS)

.PHONY: bench-xds
bench-xds: ## Benchmark the directory with 5,000 resources and 500 subscribers
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench Change -benchtime 20x ./pkg/directory/server

.PHONY: screenshot
screenshot: ## Render the status page with headless Chromium into build/screenshots
	command -v chromium >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends chromium fonts-dejavu-core; }
	CGO_ENABLED=0 $(GO) test -tags screenshot -count 1 -run '^TestScreenshots$$' ./pkg/monitoring

.PHONY: image
image: ## Build and smoke-test the container image with buildah, without a registry
	hack/image

# -count 1 disables the test cache, which ignores changes to files outside the test's module.
.PHONY: manifests
manifests: ## Validate the overlays, Helm chart and systemd units (the first run compiles parts of Kubernetes)
	command -v systemd-analyze >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends systemd; }
	CGO_ENABLED=0 $(GO) test -tags systemd -count 1 -run '^TestSystemdTakesTheUnits$$' ./test/docs
	cd test/manifests && CGO_ENABLED=0 ../../$(GO) test -count 1 ./...
	cd test/k8s && CGO_ENABLED=0 ../../$(GO) test ./...

.PHONY: alerts
alerts: ## Test the Prometheus rules (needs promtool)
	promtool check rules deploy/monitoring/alerts.yaml
	promtool test rules test/alerts/*.yaml

.PHONY: test-install
test-install: test-release ## Install, upgrade and remove the last commit's packages in Debian 12 and 13 VMs with systemd
	{ command -v skopeo && command -v rpm2archive; } >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends skopeo rpm; }
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 4h ./test/install

.PHONY: interop
interop: ## Test against the clients and servers of other projects (the first run compiles parts of Kubernetes)
	command -v npm >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends npm; }
	cd test/interop && CGO_ENABLED=0 ../../$(GO) test -count 1 ./...

.PHONY: k8s
k8s: build ## Test Tarn in a real Kubernetes cluster with a VM node (the first run compiles Kubernetes)
	hack/k8s/run

.PHONY: k8s-manifests
k8s-manifests: build ## Apply every overlay and the chart to a real API server (the first part of k8s)
	hack/k8s/run manifests

.PHONY: k8s-move
k8s-move: build ## Move a pool between two nodes of a real cluster while pods write, and promote a standby
	hack/k8s/run move

.PHONY: k8s-router
k8s-router: build ## Upgrade a real cluster to a router with two storage hosts, and let a router and a host fail
	hack/k8s/run router

.PHONY: k8s-e2e
k8s-e2e: build ## Run Kubernetes' External Storage suite over NFS and iSCSI (takes hours; a second run resumes)
	hack/k8s/run e2e

.PHONY: lint
lint: ## Run the linters configured in .golangci.yml
	hack/lint

.PHONY: generate
generate: ## Regenerate the protobuf code and fail if it changes
	hack/generate.sh
	git diff --exit-code -- proto test/interop/xds/discoveryv2

.PHONY: vm-shell
vm-shell: ## Open a shell in a VM with ZFS, NFS and iSCSI
	hack/vm/shell

.PHONY: fuzz
fuzz: ## Run each fuzz target with 200,000 inputs; FUZZ=5000x sets another number
	hack/fuzz $(FUZZ)

.PHONY: clean
clean: ## Remove bin/ and build/, unless build/release holds a key
	@if [ -d build/release ] && find build/release -name '*.key' -o -name '*.keys' -o -name master-key.yaml | grep .; then \
		echo "these files may be the only copies of keys: move them out of the checkout first" >&2; exit 1; fi
	rm -rf bin build

include hack/release/targets.mk
