//! The committed inputs of a target.

use std::collections::BTreeSet;
use std::path::PathBuf;

/// Returns the seeds of `target` and `samples`, each once.
pub(crate) fn of(target: &str, samples: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    // Read at run time, because several checkouts can share a target directory.
    let package = std::env::var("CARGO_MANIFEST_DIR").expect("cargo runs the test");
    let file = PathBuf::from(package).join("fuzz").join(format!("{target}.hex"));
    let writes = std::env::var_os("ISOTHERM_WRITE_SEEDS").is_some();
    let text = match std::fs::read_to_string(&file) {
        Ok(text) => text,
        Err(error) if writes && error.kind() == std::io::ErrorKind::NotFound => String::new(),
        Err(error) => panic!(
            "cannot read the seeds of {target} in {}: {error}; ISOTHERM_WRITE_SEEDS=1 creates them",
            file.display()
        ),
    };
    let decoded = |line: &str| hex::decode(line).unwrap_or_else(|e| panic!("seed {line}: {e}"));
    let mut seeds: BTreeSet<Vec<u8>> = text.lines().map(decoded).collect();
    seeds.extend(samples);
    assert!(!seeds.is_empty(), "{target} has no seeds");
    if writes {
        let lines: String = seeds.iter().map(|seed| hex::encode(seed) + "\n").collect();
        std::fs::create_dir_all(file.parent().expect("a directory")).expect("create the directory");
        std::fs::write(&file, lines).expect("write the seeds");
    }
    seeds.into_iter().collect()
}
