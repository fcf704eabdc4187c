//! Compiles the `.proto` files with protox, so that no `protoc` is needed on the machine.

use std::path::PathBuf;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let files = [
        "isotherm/v1/kv.proto",
        "isotherm/internal/v1/common.proto",
        "isotherm/internal/v1/queries.proto",
        "isotherm/internal/v1/range.proto",
        "isotherm/internal/v1/range_recovery.proto",
        "isotherm/internal/v1/replica.proto",
        "isotherm/internal/v1/merge.proto",
        "isotherm/internal/v1/operation.proto",
        "isotherm/internal/v1/load.proto",
        "isotherm/internal/v1/activity.proto",
        "isotherm/internal/v1/health.proto",
        "isotherm/internal/v1/members.proto",
        "isotherm/internal/v1/upgrade.proto",
        "isotherm/internal/v1/meta_backup.proto",
        "isotherm/internal/v1/meta.proto",
        "isotherm/internal/v1/postgres.proto",
        "isotherm/internal/v1/process.proto",
        "isotherm/internal/v1/raft.proto",
        "isotherm/internal/v1/redis.proto",
        "isotherm/internal/v1/store.proto",
    ];
    let descriptors = protox::compile(files, ["proto"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), prost::Message::encode_to_vec(&descriptors))?;
    tonic_prost_build::configure()
        .bytes(".")
        // Rarely present, and large compared with the rest of a response.
        .boxed(".isotherm.internal.v1.RangeResponse.times")
        // Rare, and would enlarge every write.
        .boxed(".isotherm.internal.v1.WriteOp.kind.cas_expiring")
        // Rare, and would enlarge every response.
        .boxed(".isotherm.internal.v1.Error.violation")
        // Rare, and would enlarge every outcome.
        .boxed(".isotherm.internal.v1.PartOutcome.kind.error")
        .compile_fds(descriptors)?;
    // Replaces the code of the public API: a codec can only be chosen for all services of a run.
    let public = protox::compile(["isotherm/v1/kv.proto"], ["proto"])?;
    tonic_prost_build::configure().bytes(".").codec_path("crate::CallCodec").compile_fds(public)?;
    Ok(())
}
