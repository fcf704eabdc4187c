//! Empty on purpose: see `[patch.crates-io]` in the `Cargo.toml` at the root of the repository.
