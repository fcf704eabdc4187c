//! Exports the functions that `src/system.rs` and `src/disk.rs` replace: some libraries look them up by name at
//! run time.

fn main() {
    for function in ["getrandom", "clock_gettime", "fsync", "fdatasync"] {
        println!("cargo:rustc-link-arg-bins=-Wl,--export-dynamic-symbol={function}");
    }
    println!("cargo:rerun-if-changed=build.rs");
}
