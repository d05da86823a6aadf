# The version, and the targets that build and publish a release. The Makefile includes this file.

VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)

##@ Release

.PHONY: release
release: ## [10 min] Build binaries, packages, chart and image into build/release; VERSION=1.2.0 overrides the git tag
	cd hack/release && CGO_ENABLED=0 ../go build -trimpath -buildvcs=false -o ../../bin/release .
	bin/release $(if $(filter file,$(origin VERSION)),,-version '$(VERSION)') $(RELEASE_FLAGS)

.PHONY: test-release
test-release: ## [5 min] Check a release's licenses and manual, and run lintian on its package
	{ command -v lintian && command -v skopeo && command -v groff; } >/dev/null || { apt-get update -q && apt-get install -qy --no-install-recommends lintian skopeo groff-base; }
	cd hack/release && CGO_ENABLED=0 ../go test -count 1 -timeout 30m .
