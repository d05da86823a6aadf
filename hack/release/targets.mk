# The version, and the targets that build and publish a release. The Makefile includes this file.

VERSION ?= v$(file <pkg/base/version/VERSION)
GIVEN_VERSION = $(if $(filter file,$(origin VERSION)),,$(VERSION))
RELEASE_CACHE := $(or $(TARN_CACHE),$(or $(XDG_CACHE_HOME),$(HOME)/.cache)/tarn)
ACTIONLINT_VERSION := v1.7.12
ACTIONLINT := $(RELEASE_CACHE)/actionlint-$(ACTIONLINT_VERSION)/actionlint
TEST_REGISTRY := $(RELEASE_CACHE)/registry/usr/bin/docker-registry

##@ Release

.PHONY: release
release: bin/release ## [10 min] Build binaries, packages, chart and image into build/release; VERSION=1.2.0 overrides the version
	bin/release -version '$(GIVEN_VERSION)' $(RELEASE_FLAGS)

.PHONY: set-version
set-version: bin/release ## [1 min] Write VERSION into the version file, the chart and the manifests
	bin/release -set-version -version '$(GIVEN_VERSION)'

.PHONY: record-interfaces
record-interfaces: ## [2 min] Add new commands, flags, settings, fields and metrics to test/released/interfaces.txt
	CGO_ENABLED=0 hack/go test -p 1 -count 1 -run '^TestReleased' ./cmd/tarn ./pkg/cli/plugin ./pkg/monitoring ./pkg/base/run -record

.PHONY: publish
publish: bin/release skopeo ## [10 min] Build the tagged commit, and publish it to REGISTRY and RELEASE_API (docs/development/release.md)
	bin/release -publish -version '$(GIVEN_VERSION)' $(RELEASE_FLAGS)

.PHONY: test-release
test-release: skopeo ## [5 min] Check a release's version, licenses and manual, and run lintian on its package
	{ command -v lintian && command -v rpm && command -v groff; } >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends lintian rpm groff-base; }
	cd hack/release && CGO_ENABLED=0 ../go test -count 1 -timeout 30m -skip '^TestPublish$$' .

.PHONY: test-publish
test-publish: skopeo $(TEST_REGISTRY) ## [5 min] Run make publish against a registry and a fake release API on loopback
	cd hack/release && PATH="$(dir $(TEST_REGISTRY)):$$PATH" CGO_ENABLED=0 ../go test -count 1 -timeout 30m -run '^TestPublish$$' .

.PHONY: workflows
workflows: $(ACTIONLINT) ## [1 min] Check the GitHub workflows with actionlint
	$(ACTIONLINT) .github/workflows/*.yaml

.PHONY: bin/release
bin/release:
	cd hack/release && CGO_ENABLED=0 ../go build -buildvcs=false -o ../../$@ .

.PHONY: skopeo
skopeo:
	command -v skopeo >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends skopeo; }

$(ACTIONLINT):
	GOBIN=$(@D) CGO_ENABLED=0 hack/go install github.com/rhysd/actionlint/cmd/actionlint@$(ACTIONLINT_VERSION)

# Installing the package would start a registry on all addresses.
$(TEST_REGISTRY):
	work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; cd "$$work"; \
	apt-get download -q docker-registry || { apt-get update -q && apt-get download -q docker-registry; }; \
	mkdir -p $(RELEASE_CACHE); dpkg-deb --extract docker-registry_*.deb $(RELEASE_CACHE)/registry
