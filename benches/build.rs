//! Generates the client of etcd's API from `proto/etcd.proto`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(["etcd.proto"], ["proto"])?;
    // The codec of `isotherm.v1`, so that a call costs the load generator the same for both systems.
    tonic_prost_build::configure()
        .bytes(".")
        .codec_path("isotherm_proto::CallCodec")
        .compile_fds(descriptors)?;
    Ok(())
}
