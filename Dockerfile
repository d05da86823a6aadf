# The image contains only the static binary. With --host-root, Tarn runs the host's tools (zfs, exportfs, iscsiadm,
# mkfs, mount), so their versions always match the host's kernel.
#
#     docker build --build-arg VERSION=v1.0.0 --tag registry.example.com/tarn:v1.0.0 .
#
# To build without a registry, add: --build-arg GO_IMAGE=localhost/go --build-arg BASE_IMAGE=localhost/base
ARG GO_IMAGE=docker.io/library/golang:1.27.5
ARG BASE_IMAGE=scratch

FROM ${GO_IMAGE} AS build
WORKDIR /src
# Modules rarely change, so they get their own layer.
COPY go.mod go.sum ./
RUN go mod download
COPY cmd cmd
COPY pkg pkg
COPY proto proto
# Without this argument, the program has the version in pkg/base/version/VERSION.
ARG VERSION
RUN CGO_ENABLED=0 go build -buildvcs=false -trimpath -tags disable_pgv -ldflags "-s -w -X github.com/tarn-csi/tarn/pkg/base/version.Version=${VERSION}" -o /tarn ./cmd/tarn

FROM ${BASE_IMAGE}
ARG VERSION
LABEL org.opencontainers.image.title="Tarn" \
      org.opencontainers.image.description="CSI plugin: ZFS pools as container storage, over NFS and iSCSI" \
      org.opencontainers.image.source="https://github.com/tarn-csi/tarn" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}"
COPY --from=build /tarn /tarn
# There is no USER because chroot(2), mount(2), /dev/zfs, configfs and iscsid's socket all require root. See
# docs/security.md.
ENTRYPOINT ["/tarn"]
CMD ["serve"]
