//! Damaged streams of the chunks of a snapshot.

use super::SnapshotHeader;
use super::chunk::{DATA, DEDUP, DONE, END, FILE, SAFE_POINT, chunk};
use super::receive::stage;
use bytes::Bytes;
use futures::StreamExt;
use isotherm_codec as codec;
use isotherm_fuzz::fuzz;
use isotherm_raft::SendError;
use isotherm_rangestate::state::{ReplicaState, SessionMemory};
use isotherm_storage::SnapshotCf;
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeId, Timestamp};
use std::path::Path;

/// An input with the chunks that follow the header, each after a byte with its length.
fn input_of(files: &[(SnapshotCf, &[u8])]) -> Vec<u8> {
    let mut chunks = vec![chunk(SAFE_POINT, &codec::encode(&Timestamp(9)))];
    for &(cf, content) in files {
        chunks.push(chunk(FILE, &[cf as u8]));
        chunks.extend(content.chunks(4).map(|part| chunk(DATA, part)));
        chunks.push(chunk(END, &crc32c::crc32c(content).to_be_bytes()));
    }
    // Staging does not read the deduplication records.
    chunks.push(chunk(DEDUP, b"results"));
    chunks.push(chunk(DONE, &(files.len() as u32).to_be_bytes()));
    let mut input = Vec::new();
    for chunk in chunks {
        input.push(chunk.len() as u8);
        input.extend_from_slice(&chunk);
    }
    input
}

fn chunks_in(mut input: &[u8]) -> Vec<Bytes> {
    let mut chunks = Vec::new();
    while let Some((len, rest)) = input.split_first() {
        let (chunk, rest) = rest.split_at(rest.len().min(usize::from(*len)));
        chunks.push(Bytes::copy_from_slice(chunk));
        input = rest;
    }
    chunks
}

/// The bodies of the chunks of one kind, up to the end of the snapshot.
fn bodies(chunks: &[Bytes], kind: u8) -> Vec<Vec<u8>> {
    let used = chunks.iter().take_while(|chunk| !chunk.starts_with(&[DONE]));
    used.filter(|chunk| chunk.starts_with(&[kind])).map(|chunk| chunk[1..].to_vec()).collect()
}

fn read(path: &Path) -> Vec<u8> {
    std::fs::read(path).expect("a staged file")
}

#[test]
fn damaged_chunks_are_refused_or_staged_as_they_were_sent() {
    let descriptor = RangeDescriptor::first(RangeId(1), KeyRange::all(), &[NodeId(1)]);
    let state = ReplicaState::seed(descriptor.clone(), Timestamp(9), SessionMemory::default());
    let header = SnapshotHeader { descriptor, applied: state.applied };
    // In memory if possible, because every staged file is synced.
    let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    let directory = directory.expect("a directory");
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    let receive = |chunks: Vec<Bytes>| {
        let mut stream = futures::stream::iter(chunks).map(Ok::<Bytes, SendError>).boxed();
        runtime.block_on(stage(header.clone(), directory.path().to_owned(), &mut stream))
    };
    let files = [(SnapshotCf::Live, &b"new rows"[..]), (SnapshotCf::History, &b"old"[..])];
    let samples = [input_of(&[]), input_of(&files)];
    for sample in &samples {
        let (_, safe_point) = receive(chunks_in(sample)).expect("a valid snapshot");
        assert_eq!(safe_point, Timestamp(9));
    }
    fuzz("snapshot_chunks", samples, |input| {
        let chunks = chunks_in(input);
        let Ok((staged, _)) = receive(chunks.clone()) else { return };
        let (mut data, mut checksums) = (Vec::<u8>::new(), Vec::<Vec<u8>>::new());
        for file in &staged.files {
            let content = read(&file.path);
            assert_eq!(content.len() as u64, file.bytes);
            checksums.push(crc32c::crc32c(&content).to_be_bytes().to_vec());
            data.extend(content);
        }
        assert_eq!(data, bodies(&chunks, DATA).concat());
        assert_eq!(checksums, bodies(&chunks, END));
        let results: Vec<Vec<u8>> = staged.dedup_files.iter().map(|path| read(path)).collect();
        assert_eq!(results, bodies(&chunks, DEDUP));
    });
}
