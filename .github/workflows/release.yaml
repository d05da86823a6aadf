name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency: release-${{ github.ref }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yaml

  qualify:
    uses: ./.github/workflows/qualify.yaml

  publish:
    needs: [ci, qualify]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: golang:1.27.5-bookworm
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make publish
        env:
          VERSION: ${{ github.ref_name }}
          REGISTRY: ghcr.io/${{ github.repository_owner }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
          RELEASE_API: ${{ github.api_url }}/repos/${{ github.repository }}
          RELEASE_TOKEN: ${{ github.token }}
          # The checkout belongs to the runner's user, and the container runs as root.
          GIT_CONFIG_COUNT: "1"
          GIT_CONFIG_KEY_0: safe.directory
          GIT_CONFIG_VALUE_0: "*"
