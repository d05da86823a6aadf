# Run `make help` for the main targets, and `make help-all` for all. Each target installs the tools that it needs, except Node.js.

# NixOS has no /bin/bash, so make looks for the shell in PATH.
SHELL := bash
.SHELLFLAGS := -eu -o pipefail -c
export CGO_ENABLED ?= 1

LDFLAGS = -s -w -X github.com/tarn-csi/tarn/pkg/base/version.Version=$(VERSION)
GO := hack/go
.DEFAULT_GOAL := help

##@ Start here

# The tag omits the validators of Envoy's messages, which Tarn never calls.
.PHONY: build
build: ## [1 min] Build the static binary bin/tarn
	CGO_ENABLED=0 $(GO) build -tags disable_pgv -ldflags '$(LDFLAGS)' -o bin/tarn ./cmd/tarn

.PHONY: demo
demo: build ## [1 min] Provision, mount, write, read and delete volumes on a real pool over NFS and iSCSI
	hack/demo/run

# These tests mostly wait, so they run with more jobs than there are CPUs.
.PHONY: unit
unit: ## [6 min] Run the tests that need neither root nor a VM, with the race detector
	$(MAKE) --no-print-directory -j 3 --output-sync=line unit-race unit-mutants unit-steps

.PHONY: lint
lint: ## [5 min] Run the linters configured in .golangci.yml
	hack/lint

.PHONY: test
test: size unit scheduler restic guest-quick machines ## [35 min] Run the unit, scheduler, restic, quick guest and machines tests

##@ Single checks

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
	CGO_ENABLED=0 $(GO) test -tags faults -run '^TestEachStep' ./test/joining

.PHONY: scheduler
scheduler: ## [1 min] Test the configuration for high availability with Pacemaker's scheduler
	[ -x /usr/sbin/crm_simulate ] || { apt-get update -q && apt-get install -qy --no-install-recommends pacemaker-cli-utils; }
	CGO_ENABLED=0 $(GO) test -tags pacemaker -count 1 -run '^TestScheduler$$' ./pkg/cli/hasetup

# These tests mostly wait, so they all run at once.
.PHONY: restic
restic: ## [2 min] Test the client for backups with two versions of real restic and with rclone, and open stored repositories, as root
	tools=$$(hack/backup-tools); PATH=$$tools:$$PATH CGO_ENABLED=0 $(GO) test -tags restic -count 1 -parallel 32 ./pkg/protect/backup/restic ./test/stored
	tools=$$(hack/backup-tools --older); PATH=$$tools:$$PATH CGO_ENABLED=0 $(GO) test -tags restic -count 1 -parallel 32 ./pkg/protect/backup/restic ./test/stored

.PHONY: guest
guest: build ## [30 min] Test the packages and the daemon on real ZFS, NFS and iSCSI in VMs
	hack/guest-tests

.PHONY: guest-quick
guest-quick: build ## [20 min] Run the guest tests, except for those in hack/slow-guest-tests
	hack/guest-tests --quick

.PHONY: guest-slow
guest-slow: build ## [12 min] Run only the guest tests in hack/slow-guest-tests
	hack/guest-tests --slow

.PHONY: machines
machines: build-tools ## [5 min] Test reboot, power loss and node failure with two VMs
	CGO_ENABLED=0 $(GO) test -tags vm -short -count 1 -timeout 40m -run '^Test(VolatileDisks|Pair)$$' ./test/system/outage

# -count 1 disables the test cache, which ignores changes to files outside the test's module.
.PHONY: manifests
manifests: ## [5 min] Validate the overlays, Helm chart and systemd units (the first run compiles parts of Kubernetes)
	command -v systemd-analyze >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends systemd; }
	CGO_ENABLED=0 $(GO) test -tags systemd -count 1 -run '^TestSystemdTakesTheUnits$$' ./test/docs
	cd test/manifests && CGO_ENABLED=0 ../../$(GO) test -count 1 ./...
	cd test/k8s && CGO_ENABLED=0 ../../$(GO) test ./...

.PHONY: alerts
alerts: ## [1 min] Test the Prometheus rules and the dashboard's queries
	hack/promtool check rules deploy/monitoring/alerts.yaml
	hack/promtool test rules test/alerts/*.yaml
	CGO_ENABLED=0 $(GO) test -tags promtool -count 1 -run Alert ./test/problems
	CGO_ENABLED=0 $(GO) test -tags promtool -count 1 -run DashboardQueries ./pkg/monitoring

.PHONY: scripts
scripts: ## [10 s] Check the shell scripts with ShellCheck
	command -v shellcheck >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends shellcheck; }
	grep -rlIE '^#!.*sh$$|^# shellcheck shell=' --exclude='*.go' --exclude='*.md' --exclude-dir=node_modules .ci deploy hack pkg test | xargs shellcheck

.PHONY: fuzz
fuzz: ## [5 min] Run each fuzz target with 200,000 inputs; FUZZ=5000x sets another number
	hack/fuzz $(FUZZ)

.PHONY: interop
interop: ## [5 min] Test against the clients and servers of other projects (the first run compiles parts of Kubernetes)
	command -v npm >/dev/null || { echo 'npm is missing: install Node.js 26 or later' >&2; exit 1; }
	cd test/interop && CGO_ENABLED=0 ../../$(GO) test -count 1 ./...

.PHONY: image
image: ## [2 min] Build and smoke-test the container image with buildah, without a registry
	hack/image

.PHONY: generate
generate: ## [1 min] Regenerate the protobuf code and fail if it changes
	command -v protoc >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends protobuf-compiler libprotobuf-dev; }
	hack/generate.sh
	git diff --exit-code -- proto test/interop/xds/discoveryv2

.PHONY: overlays
overlays: ## [1 min] Regenerate the files of deploy/kubernetes that derive from the chart
	cd test/manifests && CGO_ENABLED=0 ../../$(GO) run ./generate

.PHONY: size
size: build ## [1 min] Print the size of bin/tarn
	@echo "bin/tarn has $$(wc -c <bin/tarn) bytes"

##@ Qualification of a release

QUALIFY_FLAGS = $(if $(PIECE_LIMIT),-limit $(PIECE_LIMIT)) $(if $(PIECE_JOBS),-jobs $(PIECE_JOBS)) $(if $(QUALIFY_TIME),-time $(QUALIFY_TIME))

.PHONY: qualify
qualify: build-qualify ## [20 h] Run or resume the tests that a release must pass; PIECES='move bare' selects, and QUALIFY_TIME=3h limits
	@bin/qualify $(QUALIFY_FLAGS) $(PIECES)

.PHONY: qualify-core
qualify-core: build-qualify ## [4 h] Run or resume the part of the qualification that tests each promise about data once
	@bin/qualify -core $(QUALIFY_FLAGS)

.PHONY: qualify-table
qualify-table: build-qualify ## [5 s] List the pieces, with their results and whether those are current
	@bin/qualify -table

.PHONY: qualify-start
qualify-start: build-qualify ## [90 min] Run each piece only up to its first test, and store no result; PIECES selects
	@bin/qualify -start $(PIECES)

.PHONY: build-qualify
build-qualify:
	@CGO_ENABLED=0 $(GO) build -o bin/ ./hack/qualify

##@ Long tests in VMs

# The tests of an upgrade start from version 0.6.0, which is this commit.
RELEASED_COMMIT := c14ec5c9

.PHONY: build-tools
build-tools: build
	CGO_ENABLED=0 $(GO) build -o bin/ ./hack/csi-call ./test/lab/writer ./test/lab/burst

.PHONY: test-install
test-install: test-release ## [25 min] Install, upgrade and remove the last commit's packages in Debian 12 and 13 VMs with systemd
	{ command -v skopeo && command -v rpm2archive; } >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends skopeo rpm; }
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 4h ./test/install

.PHONY: test-trixie
test-trixie: export TARN_IMAGE := trixie
test-trixie: guest machines ## [35 min] Run the VM tests on Debian 13 instead of Debian 12

.PHONY: outage
outage: build-tools ## [6 min] Reboot a host with encrypted volumes, and cut a node off from one of its two hosts
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 2h -run '^Test(Pair|DeadServer)$$/EncryptedReboot' ./test/system/outage

.PHONY: move
move: build-tools ## [30 min] Move a pool between two VMs while a third writes: TARN_MOVES (10) planned moves and as many power losses
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 6h -run '^TestMove$$' ./test/system/move

.PHONY: move-versions
move-versions: build-tools bin/tarn-0.6.0 ## [8 min] Move a pool between version 0.6.0 and this one while a node writes
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 1h -run '^TestMoveBetweenVersions$$' ./test/system/move

.PHONY: lost-node
lost-node: build-tools ## [10 min] Cut a node off with unwritten data, and return its volumes after a second node has written to them
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 1h -run '^TestLostNode$$/($(SCENARIOS))' ./test/system/nodes

.PHONY: failover
failover: DISKS ?= $(if $(SCENARIOS),DRBD,DRBD|SharedDisks|Upgrade|TwoVersions)
failover: build-tools ## [4 h] Set up two hosts with DRBD or shared disks, and break them while a node writes (SCENARIOS=LinkCut selects)
	$(MAKE) release RELEASE_FLAGS='-arch amd64 -only deb -out build/failover'
	$(if $(findstring Upgrade,$(DISKS))$(findstring TwoVersions,$(DISKS)),$(MAKE) build/failover-0.6.0)
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 6h -run '^TestFailoverWith($(DISKS))$$/($(SCENARIOS)|Records)' ./test/system/failover

build/failover-0.6.0:
	source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; git clone -q . "$$source"; git -C "$$source" checkout -q $(RELEASED_COMMIT); \
	$(MAKE) -C "$$source" release RELEASE_FLAGS='-arch amd64 -only deb -out build/failover'; mkdir -p $(@D); mv "$$source/build/failover" $@

.PHONY: migrate
migrate: build-tools bin/tarn-0.6.0 ## [45 min] Migrate a pool between hosts with separate disks while a node writes, and promote a standby (SCENARIOS=Promotion selects)
	$(if $(SCENARIOS),,TARN_CPUS=1 TARN_TEST_FLAGS='-test.v -test.skip=TestHistories' hack/guest-tests --long ./pkg/protect/replica)
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 6h -run '^TestMigrate$$/($(SCENARIOS)|Records)' ./test/system/replica

.PHONY: join
join: build-tools ## [12 min] Join a host and nodes by token while a node writes, migrate, lock out a node and lose the CA
	$(MAKE) release RELEASE_FLAGS='-arch amd64 -only deb -out build/failover'
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 2h -run '^TestJoin$$' ./test/system/join

.PHONY: switch
switch: build-tools build/failover-0.6.0 ## [8 min] Switch a router, a host and its standby to the list of hosts with 0.6.0, and upgrade them while a node writes
	$(MAKE) release RELEASE_FLAGS='-arch amd64 -only deb -out build/failover'
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 2h -run '^TestSwitch$$' ./test/system/join

# Debian 12's OpenZFS must not send the encrypted volume.
.PHONY: years
years: export TARN_IMAGE := trixie
years: build-tools build/failover-0.6.0 ## [15 min] Take a database under load from 0.6.0 through a migration, a promotion and a restore, by the manual
	$(MAKE) release RELEASE_FLAGS='-arch amd64 -only deb -out build/failover'
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 2h -run '^TestYears$$' ./test/system/years

.PHONY: simulation
simulation: ## [10 min] Play new seeds of the simulation of claims; DURATION=1h sets another time
	TARN_DURATION=$(or $(DURATION),10m) $(GO) test -count 1 -v -timeout 0 -run '^TestSeeds$$' ./test/simulation

.PHONY: histories
histories: ## [50 min] Play 50 random histories of a standby on real ZFS, starting with TARN_SEED
	TARN_CPUS=1 TARN_TEST_FLAGS='-test.v -test.run=TestHistoriesOnZFS' hack/guest-tests --long ./pkg/protect/replica

# csi-sanity expands a mounted disk, which Debian 12's kernel does not allow with local access.
.PHONY: local
local: build-tools bin/tarn-0.6.0 ## [25 min] Test local access with both conformance suites, a power loss, an upgrade and a promotion (SCENARIOS='PowerLoss|Access' omits the suites)
	$(if $(SCENARIOS),,TARN_IMAGE=trixie TARN_CPUS=1 TARN_TEST_FLAGS=-test.v hack/guest-tests --long ./test/sanity/local)
	CGO_ENABLED=0 $(GO) test -tags vm -p 1 -count 1 -v -timeout 1h -run '^TestLocal($(SCENARIOS))' ./test/system/outage ./test/system/replica

.PHONY: standby
standby: build-tools bin/tarn-0.6.0 ## [4 min] Upgrade two hosts with a standby, and follow the manual's repairs
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 2h -run '^TestStandby$$' ./test/system/replica

.PHONY: standby-keys
standby-keys: export TARN_IMAGE := trixie
standby-keys: build-tools ## [4 min] Migrate to a host that first lacks the passwords of chap: secrets, and then a KMS key
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 1h -run '^TestReceiverKeys$$' ./test/system/replica

bin/tarn-0.6.0:
	source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; git archive $(RELEASED_COMMIT) | tar -x -C "$$source"; \
	CGO_ENABLED=0 $(GO) build -C "$$source" -tags disable_pgv -ldflags '-s -w' -o '$(CURDIR)/$@' ./cmd/tarn

.PHONY: router
router: build-tools ## [40 min] Run the CSI suites, a migration, a promotion and a failover behind a router (HOSTS=TwoHosts, APair or Tokens, and SCENARIOS select)
	CGO_ENABLED=0 $(GO) test -tags vm -c -o bin/sanity.test ./test/system/router/sanity
	$(if $(filter TwoHosts,$(HOSTS)),,$(MAKE) release RELEASE_FLAGS='-arch amd64 -only deb -out build/failover')
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 6h -run '^TestRouterWith$(HOSTS)/($(SCENARIOS)|Records)' ./test/system/router

.PHONY: backup
backup: SCENARIOS ?= .*
backup: build bin/tarn-0.6.0 ## [2 h] Back up and restore with restic and rclone's servers, also under faults (SCENARIOS='Manual|Damage' selects)
	CGO_ENABLED=0 $(GO) test -tags guest,long -c -o bin/backup.test ./test/backup
	hack/vm/run --cached --coarse-time --cpus 1 --memory 4096 --timeout 10800 --share "$$(hack/backup-tools)" --share "$$(hack/vm/postgres)" \
		--share "$$(hack/vm/jq)" --env "TARN_SEED=$${TARN_SEED:-}" $(VM_FLAGS) -- env --chdir=test/backup ../../bin/backup.test -test.v -test.run '^Test($(SCENARIOS))$$'
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 2h -run '^Test($(SCENARIOS))$$' ./test/backup

.PHONY: backup-hosts
backup-hosts: build-tools ## [15 min] Back up with a router, a standby and the systemd unit (HOSTS=TwoHosts or Systemd selects)
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 2h -run '^TestBackupsWith$(HOSTS)' ./test/system/backup

NVME_SCENARIOS := Life Sanity Backup Links Reboot Migration Failover
NVME_LIFE := LifeOfAnNVMeVolume|C40Clones|ReadersSee|AZeroedHeader|KilledMkfs|EncryptedVolumesSurvive|TrashRestores|RollbackProcedure|DrainExport

.PHONY: nvme $(NVME_SCENARIOS:%=nvme-%)
nvme: ## [75 min] Test NVMe volumes, and cut the links of iSCSI and NVMe disks (SCENARIOS='Life|Links' selects)
	$(MAKE) -j 1 $(addprefix nvme-,$(or $(subst |, ,$(SCENARIOS)),$(NVME_SCENARIOS)))

nvme-Life nvme-Sanity nvme-Backup nvme-Migration nvme-Failover: export TARN_DISK_PROTOCOL := nvme
nvme-Life: build
	TARN_CPUS=1 TARN_TEST_FLAGS='-test.v -test.run=^Test($(NVME_LIFE))' hack/guest-tests --long ./test/e2e
nvme-Sanity: build
	TARN_CPUS=1 TARN_TEST_FLAGS='-test.v -test.run=^Test(ConformanceV0|SanityV1)$$' hack/guest-tests --long ./test/e2e
nvme-Backup: build
	TARN_TEST_FLAGS=-test.v hack/guest-tests ./test/backup
nvme-Links nvme-Reboot: nvme-%: build-tools
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 2h -run '^Test$*' ./test/system/paths
nvme-Migration:
	$(MAKE) migrate SCENARIOS='ThereAndBack|Promotion' TARN_MOVES=1
nvme-Failover:
	$(MAKE) failover DISKS=SharedDisks SCENARIOS='PlannedMove|PowerLoss|UnsyncedWrite'

.PHONY: multipath
multipath: build-tools ## [30 min] Migrate a pool and fail it over under iSCSI and NVMe disks with two paths (SCENARIOS=Migration or Failover selects)
	$(if $(filter Migration,$(SCENARIOS)),,$(MAKE) release RELEASE_FLAGS='-arch amd64 -only deb -out build/failover')
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 2h -run '^TestMultipathInA($(SCENARIOS))' ./test/system/paths

.PHONY: bare
bare: build-tools ## [12 min] Test nodes without shell tools: conformance, mount options and a pool move
	TARN_TEST_FLAGS=-test.v hack/guest-tests --long ./test/bare
	TARN_TEST_FLAGS='-test.v -test.short -test.run=WithoutShellTools|MountsMatch' hack/guest-tests --long ./pkg/linux/mount ./pkg/datapath/attach/nfs ./pkg/node
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 1h -run '^TestMoveOnABareNode$$' ./test/system/move

.PHONY: faults-sample
faults-sample: export TARN_TOURS ?= 2
faults-sample: build ## [10 min] Run TARN_TOURS (2) random fault tours for each kind of volume; TARN_SEED repeats a choice
	TARN_TEST_FLAGS='-test.v -test.run=^TestEachStepInGuest$$' hack/guest-tests --long ./test/faults/steps

# The order is: fault tests on fakes, load tests, fault tests on real kernels, two-VM tests, and the time to restore the
# exports of 1,000 volumes.
.PHONY: faults
faults: export GORACE := atexit_sleep_ms=0
faults: build-tools build-bench unit-steps ## [10 h] Run the exhaustive fault injection tests; set TARN_SEED to reproduce a failure
	$(GO) test -race -count 1 -run '^Test(C[0-9]|Secrets)' ./...
	TARN_LONG=1 $(GO) test -race -count 1 -v -timeout 1h -run '^Test(Soak|Storm)$$' ./test/inprocess
	TARN_TEST_FLAGS=-test.v hack/guest-tests --long ./test/cases ./test/faults/steps
	TARN_TEST_FLAGS='-test.v -test.run=^TestC[0-9]' hack/guest-tests --long ./test/e2e
	CGO_ENABLED=0 $(GO) test -tags vm -count 1 -v -timeout 6h -run '^Test(VolatileDisks|Pair|DeadServer)$$' ./test/system/outage
	hack/vm/run --cached --cpus 1 --memory 8192 --disk 8G --timeout 3600 -- bin/bench -rows restore

.PHONY: long
long: build ## [10 h] Run the full guest tests: 500 random steps, 2,000 volumes, every failpoint (PACKAGE=./test/e2e and SCENARIOS select)
	TARN_TEST_FLAGS='-test.v $(if $(SCENARIOS),-test.run=^Test($(SCENARIOS))$$)' hack/guest-tests --long $(PACKAGE)

##@ Tests in a Kubernetes cluster

.PHONY: k8s
k8s: build ## [25 min] Test Tarn in a real Kubernetes cluster with a VM node (the first run compiles Kubernetes)
	hack/k8s/run

.PHONY: k8s-manifests
k8s-manifests: build ## [5 min] Apply every overlay and the chart to a real API server (the first part of k8s)
	hack/k8s/run manifests

.PHONY: owners
owners: build plugin ## [20 min] Deploy claims with kubectl, Flux and Helm around imports and restores, without a VM (SCENARIOS=Import selects)
	kubernetes=$$(hack/k8s/binaries); tools=$$(hack/owner-tools); TARN_KUBERNETES=$$kubernetes TARN_OWNER_TOOLS=$$tools \
		CGO_ENABLED=0 $(GO) test -tags owners -count 1 -v -timeout 1h -run '^TestOwners$$/($(SCENARIOS))' ./test/owners

.PHONY: node-loss
node-loss: build ## [20 min] Lose simulated nodes of a real control plane, and time the moves, without a VM (SCENARIOS=Time selects)
	kubernetes=$$(hack/k8s/binaries); TARN_KUBERNETES=$$kubernetes CGO_ENABLED=0 $(GO) test -tags nodeloss -count 1 -v -timeout 1h -run '^Test($(SCENARIOS))' ./test/nodeloss

.PHONY: k8s-node-loss
k8s-node-loss: build plugin ## [30 min] Freeze, cut off and kill a worker of a real cluster under two databases
	hack/k8s/run node-loss

.PHONY: k8s-nvme
k8s-nvme: build ## [15 min] Turn NVMe on in a real cluster, and test a dead node and the life of a claim
	hack/k8s/run nvme

.PHONY: k8s-move
k8s-move: build ## [12 min] Move a pool between two nodes of a real cluster while pods write, and promote a standby
	hack/k8s/run move

.PHONY: k8s-local
k8s-local: build ## [20 min] Move databases between local and network access in a real cluster, and freeze the storage host's kubelet
	hack/k8s/run local

.PHONY: k8s-router
k8s-router: build plugin ## [20 min] Add a second storage host to a real cluster, and let a router and a host fail
	hack/k8s/run router

.PHONY: k8s-join
k8s-join: build plugin build/k8s/release-0.6.0 ## [25 min] Switch a released cluster to a list of hosts, join and migrate, isolate pods, and restore the keys
	hack/k8s/run join

.PHONY: k8s-defaults
k8s-defaults: build plugin ## [30 min] Install in each way with the fewest settings, and test the trash, the isolation and the closed parent (SCENARIOS)
	hack/k8s/run defaults

.PHONY: k8s-upgrade
k8s-upgrade: build plugin build/k8s/release-0.6.0 ## [60 min] Upgrade each kind of installation of 0.6.0 while pods write (SCENARIOS)
	hack/k8s/run upgrade

.PHONY: k8s-plugin
k8s-plugin: build plugin build/k8s/release-0.6.0 ## [25 min] Run each command of `kubectl tarn` in a real cluster, with one host inside and one outside
	hack/k8s/run plugin

.PHONY: k8s-import
k8s-import: build plugin ## [70 min] Import claims from the real democratic-csi and zfs-localpv in a real cluster, with interruptions
	hack/k8s/run import

.PHONY: k8s-manual
k8s-manual: build plugin ## [70 min] Follow the manual on stock machines, and compare the output (SCENARIOS=QuickStart, GettingStarted or SingleMachine)
	hack/k8s/run manual

build/k8s/release-0.6.0:
	source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; git clone -q . "$$source"; git -C "$$source" checkout -q $(RELEASED_COMMIT); \
	$(MAKE) -C "$$source" release VERSION=0.6.0 RELEASE_FLAGS='-arch amd64 -only image,chart,deb -out build/k8s'; \
	git archive -o "$$source/build/k8s/source.tar" $(RELEASED_COMMIT) README.md docs deploy; mkdir -p $(@D); mv "$$source/build/k8s" $@

.PHONY: k8s-backup
k8s-backup: build ## [12 min] Back up and restore claims in a real cluster, with only the chart's values and one Secret
	hack/k8s/run backup

.PHONY: k8s-rebind
k8s-rebind: build plugin ## [20 min] Lose a namespace, etcd and the pool of a real cluster, and get the data back with the same manifests
	hack/k8s/run rebind

.PHONY: k8s-e2e
k8s-e2e: build ## [6 h] Run Kubernetes' External Storage suite over NFS and iSCSI (a second run resumes)
	hack/k8s/run e2e

##@ Benchmarks

.PHONY: build-bench
build-bench: build
	CGO_ENABLED=0 $(GO) build -o bin/bench ./test/bench

# Thousands of mounted filesystems take memory. VM_FLAGS='--cpus 2' overrides an option of the VM.
.PHONY: bench
bench: build-bench ## [2 h] Benchmark RPCs against bare commands in a VM; writes build/bench.json (BENCH_FLAGS=-h lists the options)
	hack/vm/run --cached --cpus 1 --memory 8192 --disk 8G --timeout 10800 $(VM_FLAGS) -- bin/bench $(BENCH_FLAGS)

.PHONY: bench-beside
bench-beside: bin/tarn-0.6.0 ## [35 min] Fail if a call or an idle minute costs more than with version 0.6.0; writes build/bench-beside.json
	$(MAKE) bench VM_FLAGS='--emulate --slow-time $(VM_FLAGS)' BENCH_FLAGS='-beside $< -out build/bench-beside.json $(BENCH_FLAGS)'

.PHONY: compare
compare: build-bench ## [30 min] Benchmark Tarn against the democratic-csi in the directory DEMOCRATIC_CSI; writes build/compare.json
	hack/compare/run '$(DEMOCRATIC_CSI)' $(BENCH_FLAGS)

.PHONY: bench-io
bench-io: build ## [40 min] Count the instructions and round trips of I/O in a VM; resumes from build/bench-io-IMAGE.json (BENCH_FLAGS=-h lists the options)
	CGO_ENABLED=0 $(GO) build -o bin/ ./test/benchio
	hack/vm/run --emulate --slow-time --cached --cpus 1 --memory 6144 --timeout 10800 --share "$$(hack/vm/postgres)" $(VM_FLAGS) -- \
		bin/benchio --output "build/bench-io-$${TARN_IMAGE:-bookworm}.json" $(BENCH_FLAGS)

.PHONY: bench-router
bench-router: build ## [5 min] Measure a router with 100 simulated hosts and 100,000 volumes
	CGO_ENABLED=0 $(GO) test -tags long -count 1 -v -timeout 30m -run '^TestScale$$' ./test/router

.PHONY: bench-segments
bench-segments: ## [2 min] Measure the restore of segments behind a latency, and the memory for 100,000 of them, as root
	tools=$$(hack/backup-tools); PATH=$$tools:$$PATH CGO_ENABLED=0 $(GO) test -tags restic,long -count 1 -v -parallel 1 -run '^TestCostOf' ./pkg/protect/backup/restic

.PHONY: bench-xds
bench-xds: ## [1 min] Benchmark the directory with 5,000 resources and 500 subscribers
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench Change -benchtime 20x ./pkg/directory/server

##@ Tools

.PHONY: plugin bin/kubectl-tarn
plugin: bin/kubectl-tarn ## [1 min] Build the kubectl plugin bin/kubectl-tarn
bin/kubectl-tarn:
	CGO_ENABLED=0 $(GO) build -ldflags '$(LDFLAGS)' -o $@ ./cmd/kubectl-tarn

.PHONY: vm-shell
vm-shell: ## [10 s] Open a shell in a VM with ZFS, NFS and iSCSI
	hack/vm/shell

.PHONY: vm-images
vm-images: ## [20 min] Build and cache the guest images of Debian 12 and 13; IMAGES=trixie selects
	for image in $(or $(IMAGES),bookworm trixie); do TARN_IMAGE=$$image hack/vm/image; done

.PHONY: k8s-programs
k8s-programs: ## [30 min] Compile and cache Kubernetes and the sidecars
	hack/k8s/binaries

.PHONY: screenshot
screenshot: ## [2 min] Test and render the status pages with headless Chromium into build/screenshots
	command -v chromium >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends chromium fonts-dejavu-core; }
	CGO_ENABLED=0 $(GO) test -tags screenshot -p 1 -count 1 -run '^TestScreenshots$$' ./pkg/monitoring ./pkg/cli/ui

.PHONY: clean
clean: ## [1 s] Remove bin/ and build/, unless build/release holds a key
	@if [ -d build/release ] && find build/release -name '*.key' -o -name '*.keys' -o -name master-key.yaml | grep .; then \
		echo "these files may be the only copies of keys: move them out of the checkout first" >&2; exit 1; fi
	rm -rf bin build

MAIN_TARGETS := build demo unit lint test guest manifests qualify-core k8s vm-shell release help-all

# A line "##@ Name" starts a group. A comment "## [5 min] Text" describes a target.
.PHONY: help help-all
help: ## [1 s] List the targets that most changes need
help-all: ## [1 s] List all targets
help help-all:
	@awk -v only='$(if $(filter help,$@), $(MAIN_TARGETS) )' '/^##@ / && !only { printf "%s%s\n", groups++ ? "\n" : "", substr($$0, 5) } \
		/^[a-z0-9-]+:.*## / { if (split($$0, part, /:.*## \[|\] /) != 3) { print "no duration: " $$0; exit 1 } \
			if (!only || index(only, " " part[1] " ")) printf "  %-17s %7s  %s\n", part[1], part[2], part[3] }' $(MAKEFILE_LIST)
	@printf '\n%s\n' 'Durations are estimates for two cores without KVM. The first VM adds 10 minutes for its image.'

include hack/release/targets.mk
