# What takes long, or depends on more than the sources.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  PROPTEST_RNG_SEED: ${{ github.run_number }}

jobs:
  # With other random inputs than those that check a change.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/prepare
      - run: make test

  test-long:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/prepare
      # For the API server on which the chart is tested.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
      # Without root, the tests that cut networks and mount disks would be skipped.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ISOTHERM_PRIVILEGED=1 make test-long

  test-packages-kills:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/prepare
      - run: make test SUITE=packages-kills SECONDS=180

  newest-node:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/prepare
      - uses: actions/setup-node@v6
        with:
          node-version: latest
      - run: make test SUITE=packages

  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/prepare
      - run: make release
      # The optimized binary links other libraries than that of the tests.
      - run: make test SUITE=packages TEST=wheels BIN="$(make -s dist-binary)"

  jepsen:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { workload: register, nemesis: "kill,pause,meta-kill" }
          - { workload: counter, nemesis: "kill-all,split,merge" }
          - { workload: set, nemesis: "kill,transfer,drain" }
          - { workload: comments, nemesis: "kill,split,transfer" }
          - { workload: sums, nemesis: "kill,split,merge" }
    name: jepsen ${{ matrix.workload }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/prepare
      - run: >-
          make jepsen WORKLOAD=${{ matrix.workload }} NEMESIS=${{ matrix.nemesis }} SECONDS=900
          SEED=${{ github.run_number }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failed-${{ matrix.workload }}
          path: jepsen-like-tests/results/failed

  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/prepare
      - run: make fuzz SECONDS=120

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/prepare
      - run: make advisories
