//! The largest and the most repetitive requests of every port, valid or refused, on a node with 512 MiB.

use crate::bounds::{peak_mib, reset_peak};
use crate::common::channel;
use crate::common::operated::Operated;
use crate::postgres::fixture::{FIRST, connect, one_node};
use crate::postgres::wire::{bind, execute, framed, parse, query, sync};
use bytes::{BufMut, Bytes};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::ClusterOptions;
use isotherm_testkit::redis::Reply;
use isotherm_types::limits::{
    BATCH_OPS_MAX, GET_MANY_KEYS_MAX, KEY_BYTES_MAX, MESSAGE_BYTES_MAX, REQUEST_BYTES_MAX,
    SQL_BYTES_MAX, TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX, TRANSACTIONS_MAX,
    TRANSACTIONS_OPS_MAX,
};
use prost_reflect::prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{DescriptorPool, Kind, MessageDescriptor};
use tonic::codec::{Codec, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Request, Status};
use tonic_prost::ProstDecoder;

const GROWTH_MIB_MAX: u64 = 64;
const REDIS_ARGUMENTS_MAX: usize = 128 << 10;
const POSTGRES_MESSAGE_BYTES_MAX: usize = 256 << 10;

/// A node with 512 MiB, and the requests that have raised its peak memory too far.
struct Node {
    operator: Operated,
    excesses: Vec<String>,
}

impl Node {
    async fn start() -> Self {
        let args = vec![format!("--memory-bytes={}", 512 << 20).into()];
        let options = ClusterOptions { member_args: [(FIRST, args)].into(), ..one_node() };
        let operator = Operated::start_empty(options).await;
        operator.eventually_ok("put ready 1");
        Self { operator, excesses: Vec::new() }
    }

    async fn channel(&self) -> Channel {
        channel(self.operator.cluster.process(FIRST).spec().listen).await.unwrap()
    }

    async fn measure<T>(&mut self, name: &str, request: impl Future<Output = T>) -> T {
        let cluster = &self.operator.cluster;
        reset_peak(cluster, FIRST);
        let before = peak_mib(cluster, FIRST);
        let response = request.await;
        let grown = peak_mib(cluster, FIRST).saturating_sub(before);
        let line = format!("{name}: {grown} MiB more than {before} MiB");
        println!("{line}");
        self.excesses.extend((grown > GROWTH_MIB_MAX).then_some(line));
        response
    }

    fn finish(self) {
        assert!(self.excesses.is_empty(), "{:#?}", self.excesses);
    }
}

/// Sends a message that is encoded already, and ignores the fields of the response.
struct Encoded;

impl Codec for Encoded {
    type Encode = Vec<u8>;
    type Decode = ();
    type Encoder = Self;
    type Decoder = ProstDecoder<()>;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> ProstDecoder<()> {
        ProstDecoder::default()
    }
}

impl Encoder for Encoded {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}

fn field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut field = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut field);
    encode_varint(content.len() as u64, &mut field);
    field.extend_from_slice(content);
    field
}

/// The name and the path of each list, text and bytes field within `message`, and whether it is a list.
fn unbounded_fields(message: &MessageDescriptor) -> Vec<(String, Vec<u32>, bool)> {
    let mut found = Vec::new();
    for field in message.fields() {
        if field.is_list() || matches!(field.kind(), Kind::String | Kind::Bytes) {
            found.push((field.name().to_owned(), vec![field.number()], field.is_list()));
        }
        if let Kind::Message(inner) = field.kind() {
            for (name, mut path, is_list) in unbounded_fields(&inner) {
                path.insert(0, field.number());
                found.push((format!("{}.{name}", field.name()), path, is_list));
            }
        }
    }
    found
}

/// A message of nearly the largest size, which has only the field at `path`.
fn filled(path: &[u32], is_list: bool) -> Vec<u8> {
    let (bytes, (last, outer)) = (MESSAGE_BYTES_MAX - 64, path.split_last().unwrap());
    let inner = match is_list {
        true => field(*last, &[]).repeat(bytes / 2),
        false => field(*last, &vec![b'x'; bytes]),
    };
    outer.iter().rev().fold(inner, |inner, number| field(*number, &inner))
}

async fn first_response(channel: Channel, path: &str, message: Vec<u8>) -> Result<(), Status> {
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.unwrap();
    let call = client.server_streaming(Request::new(message), path.parse().unwrap(), Encoded);
    call.await?.into_inner().message().await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_message_that_one_field_fills_takes_little_memory() {
    let mut node = Node::start().await;
    let pool = DescriptorPool::decode(isotherm_proto::DESCRIPTORS).unwrap();
    let mut lists = 0;
    for service in pool.services() {
        let is_public = service.package_name() == "isotherm.v1";
        if !is_public && service.name() != "RangeService" {
            continue;
        }
        for method in service.methods() {
            let route = format!("/{}/{}", service.full_name(), method.name());
            for (name, path, is_list) in unbounded_fields(&method.input()) {
                if !is_public && !is_list {
                    continue;
                }
                let call = first_response(node.channel().await, &route, filled(&path, is_list));
                let response = node.measure(&format!("{} {name}", method.name()), call).await;
                // A stream of the range service ends without a status.
                let is_refused = response.is_err() || !is_public;
                assert!(!is_list || is_refused, "{route} has taken millions of {name}");
                lists += usize::from(is_list);
            }
        }
    }
    assert!(lists >= 22, "{lists}");
    node.finish();
}

/// The puts of `count` keys, with `bytes` of keys and values together.
fn puts(count: usize, bytes: usize) -> Vec<pb::PutWrite> {
    let value = Bytes::from(vec![b'x'; bytes / count - 5]);
    let put =
        |id| pb::PutWrite { key: format!("{id:05}").into(), value: value.clone(), ttl_ms: None };
    (0..count).map(put).collect()
}

fn transaction(puts: &[pb::PutWrite]) -> pb::TransactRequest {
    let kinds = puts.iter().cloned().map(pb::transact_operation::Kind::Put);
    let operations = kinds.map(|kind| pb::TransactOperation { kind: Some(kind) }).collect();
    pb::TransactRequest { operations, ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_batches_of_new_rows_take_little_memory() {
    // By default the allocator keeps freed blocks below 8 MiB for a while, so a smaller batch could take more.
    for (count, bytes) in
        [(7, 7_000_000), (8, REQUEST_BYTES_MAX), (BATCH_OPS_MAX, REQUEST_BYTES_MAX)]
    {
        let mut node = Node::start().await;
        let mut kv = KvClient::new(node.channel().await);
        let kinds = puts(count, bytes).into_iter().map(pb::batch_write::Kind::Put);
        let writes = kinds.map(|kind| pb::BatchWrite { kind: Some(kind) }).collect();
        let call = kv.batch(pb::BatchRequest { writes, ..Default::default() });
        let response = node.measure(&format!("Batch of {count}"), call).await;
        assert!(response.unwrap().into_inner().complete);
        node.finish();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_valid_transactions_and_reads_take_little_memory() {
    let mut node = Node::start().await;
    let mut kv = KvClient::new(node.channel().await);
    let call = kv.transact(transaction(&puts(TRANSACTION_KEYS_MAX, TRANSACTION_BYTES_MAX)));
    assert!(node.measure("Transact", call).await.unwrap().into_inner().committed);
    let keys = vec![Bytes::from(vec![b'k'; KEY_BYTES_MAX]); GET_MANY_KEYS_MAX];
    let call = kv.get_many(pb::GetManyRequest { keys, at: None });
    node.measure("GetMany", call).await.unwrap();
    let mut excesses = node.excesses;
    for (count, ops) in [(8, 8), (TRANSACTIONS_MAX, TRANSACTIONS_OPS_MAX)] {
        let mut node = Node::start().await;
        let mut kv = KvClient::new(node.channel().await);
        let transactions =
            puts(ops, REQUEST_BYTES_MAX).chunks(ops / count).map(transaction).collect();
        let call = kv.transact_many(pb::TransactManyRequest { transactions });
        let response = node.measure(&format!("TransactMany of {count}"), call).await;
        let failure =
            response.unwrap().into_inner().outcomes.into_iter().find(|outcome| {
                matches!(outcome.kind, Some(pb::transact_outcome::Kind::Failure(_)))
            });
        assert_eq!(failure, None);
        excesses.extend(node.excesses);
    }
    assert!(excesses.is_empty(), "{excesses:#?}");
}

async fn measure_redis(node: &mut Node, name: &str, command: &[&str]) -> Reply {
    let mut redis = node.operator.cluster.redis(FIRST).await;
    node.measure(name, redis.call(command)).await.expect(name)
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_command_with_the_most_or_the_longest_arguments_takes_little_memory() {
    let mut node = Node::start().await;
    let Reply::Array(names) = node.operator.cluster.redis(FIRST).await.run("COMMAND LIST").await
    else {
        panic!("no list of commands")
    };
    assert!(names.len() > 80, "{names:?}");
    let long = "x".repeat(REQUEST_BYTES_MAX - 64);
    for name in names.iter().map(Reply::text) {
        let words = Vec::from_iter(name.split('|'));
        // Some commands take pairs of arguments.
        for count in [REDIS_ARGUMENTS_MAX, REDIS_ARGUMENTS_MAX - 1] {
            let mut command = words.clone();
            command.resize(count, "1");
            measure_redis(&mut node, &format!("{name} with {count} arguments"), &command).await;
        }
        for arguments in [vec![&*long], vec![&*long, "0"], vec!["1", &*long]] {
            let command = [words.clone(), arguments].concat();
            measure_redis(&mut node, &format!("{name} with a long argument"), &command).await;
        }
    }
    node.finish();
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_command_that_repeats_a_large_value_takes_little_memory() {
    let mut node = Node::start().await;
    let (value, part) = ("x".repeat(1 << 20), "x".repeat(120 << 10));
    assert_eq!(measure_redis(&mut node, "SET", &["SET", "s", &value]).await, Reply::ok());
    assert_eq!(
        measure_redis(&mut node, "HSET", &["HSET", "h", "f", &part]).await,
        Reply::Integer(1)
    );
    for (words, repeated) in [
        ("MGET", "s"),
        ("EXISTS", "s"),
        ("WATCH", "s"),
        ("HMGET h", "f"),
        ("COMMAND GETKEYSANDFLAGS DEL", "s"),
        ("EVAL return(ARGV) 0", "s"),
    ] {
        for count in [1000, 32 << 10, REDIS_ARGUMENTS_MAX] {
            let mut command = Vec::from_iter(words.split(' '));
            command.resize(count, repeated);
            measure_redis(&mut node, &format!("{words} with {count} arguments"), &command).await;
        }
    }
    measure_redis(&mut node, "HRANDFIELD", &["HRANDFIELD", "h", "-10000", "WITHVALUES"]).await;
    let (keys, value) = (Vec::from_iter((0..10_000).map(|id| id.to_string())), "x".repeat(400));
    let mut command = vec!["MSET"];
    command.extend(keys.iter().flat_map(|key| [key.as_str(), value.as_str()]));
    assert_eq!(measure_redis(&mut node, "MSET", &command).await, Reply::ok());
    node.finish();
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_and_most_repetitive_postgres_messages_take_little_memory() {
    let mut node = Node::start().await;
    let most = POSTGRES_MESSAGE_BYTES_MAX - 64;
    let repeated = |text: &str, bytes: usize| text.repeat(bytes / text.len());
    let list = |item: &str| repeated(item, SQL_BYTES_MAX - 64);
    let bound = |sql: &str, values: &[&str]| {
        vec![parse("", sql), bind("", "", values), execute("", 0), sync()]
    };
    let array = |item: &str, bytes: usize| format!("{{{}1}}", repeated(item, bytes));
    let any = "SELECT 1 WHERE 1 = ANY($1::numeric[])";
    let copies = format!("SELECT {}$1::text", "$1::text,".repeat(1000));
    let cases = [
        ("a message that is skipped", vec![framed(b'Q', &vec![b' '; 128 << 20])]),
        ("many statements", vec![query(&repeated("SHOW ALL;", most))]),
        ("many columns", vec![query(&format!("SELECT {}1", list("1,")))]),
        ("a long list", vec![query(&format!("SELECT 1 WHERE 1 IN ({}1)", list("1,")))]),
        ("many rows", vec![query(&format!("VALUES {}(1)", list("(1),")))]),
        ("many parameters", bound("SELECT $1", &vec![""; 65_000])),
        ("the last parameter", bound("SELECT $65535", &[])),
        ("a long array", bound(any, &[&array("1,", 199_000)])),
        ("an array of long numbers", bound(any, &[&array("1e999,", most)])),
        ("copies of a parameter", bound(&copies, &[&"x".repeat(60_000)])),
    ];
    for (name, messages) in cases {
        let mut wire = connect(&node.operator.cluster, FIRST).await;
        let exchange = async {
            wire.send(&messages).await;
            wire.rest().await.pop()
        };
        assert_eq!(node.measure(name, exchange).await.as_deref(), Some("ready I"), "{name}");
    }
    node.finish();
}
