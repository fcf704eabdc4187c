name: prepare
description: Installs the oldest Rust that the project supports, and restores the libraries of jemalloc and RocksDB
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
        rustup toolchain install "$version" --profile minimal --component clippy,rustfmt
        rustup default "$version"
    # Compiling RocksDB takes 5 minutes or more. A library that was built from something else is not used:
    # the name of its folder has a hash of that.
    - uses: actions/cache@v5
      with:
        path: |
          ~/.cache/isotherm/jemalloc
          ~/.cache/isotherm/rocksdb
          ~/.cache/isotherm/tools
          ~/.cargo/registry
        key: ${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('Cargo.lock', 'scripts/jemalloc.sh', 'scripts/rocksdb.sh', 'scripts/tools.txt') }}
        restore-keys: ${{ runner.os }}-${{ runner.arch }}-
