name: Qualification

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

# The checkout belongs to the runner's user, and the containers run as root.
env:
  GIT_CONFIG_COUNT: "1"
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    container: golang:1.27.5-bookworm
    outputs:
      pieces: ${{ steps.list.outputs.pieces }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: |
          pieces=$(hack/go run ./hack/qualify -names)
          echo "pieces=$pieces" >>"$GITHUB_OUTPUT"

  piece:
    needs: plan
    name: ${{ matrix.piece }}
    strategy:
      fail-fast: false
      matrix:
        piece: ${{ fromJSON(needs.plan.outputs.pieces) }}
    runs-on: ubuntu-24.04
    # The tools and the piece have two hours each.
    timeout-minutes: 250
    container:
      image: golang:1.27.5-bookworm
      # Without /dev/kvm, the container does not start. TARN_REQUIRE_KVM covers a device that does not work.
      options: --privileged --init --device /dev/kvm
    env:
      TARN_REQUIRE_KVM: "1"
      TARN_CACHE: /var/cache/tarn
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build the released commits.
          fetch-depth: 0
          persist-credentials: false
      # A local clone does not apply the variables above to its source.
      - run: git config --global --add safe.directory '*'
      - run: make qualify
        env:
          PIECES: ${{ matrix.piece }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: ${{ matrix.piece }}
          path: /var/cache/tarn/qualify/logs
