# What has to succeed before a change is merged.
name: check

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: true

jobs:
  make:
    strategy:
      fail-fast: false
      matrix:
        target: [check, test, tidy]
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          # `make tidy` compares the snapshots with those of the released commit.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: make ${{ matrix.target }}
