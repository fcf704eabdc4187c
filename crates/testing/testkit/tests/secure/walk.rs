//! Calls every method of every service without the right for it. The requests are built from the descriptors, so a new
//! method, or a new kind of write inside of a batch, is tested without a change here.

use super::Secured;
use crate::common::channel;
use isotherm_proto::internal::RangeResponses;
use isotherm_proto::v1::{TransactEachResponse, TransactManyResponse};
use prost_reflect::prost::Message;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    Value,
};
use std::fmt::Debug;
use tonic::client::Grpc;
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;

/// Methods that every user with some right may call. They neither take nor return keys of others; routes are clipped.
const WITHOUT_KEYS: [&str; 16] = [
    "Timestamp",
    "EarlyTimestamp",
    "Hold",
    "Release",
    "OpenSession",
    "ListRoutes",
    "ListQueries",
    "CancelQuery",
    "Members",
    "KnownMembers",
    "GetRanges",
    "ListNodes",
    "HoldSnapshot",
    "ReleaseSnapshot",
    "GetHistory",
    "GetWritableTables",
];

/// Messages whose bytes are all keys of `orders/`: one for each combination of the cases of its `oneof`s, at any depth.
fn messages(descriptor: &MessageDescriptor) -> Vec<DynamicMessage> {
    // A statement names its keys in its text.
    if descriptor.name() == "QueryRequest" {
        let request = |sql: &str| {
            let mut message = DynamicMessage::new(descriptor.clone());
            message.set_field_by_name("sql", Value::String(format!("{sql} orders")));
            message
        };
        return ["SELECT count(*) FROM", "EXPLAIN SELECT * FROM", "DESCRIBE"].map(request).into();
    }
    if descriptor.name() == "ExecuteStatement" {
        let statement = |sql: &str| {
            let mut message = DynamicMessage::new(descriptor.clone());
            message.set_field_by_name("sql", Value::String(sql.to_owned()));
            message
        };
        let all =
            ["INSERT INTO orders VALUES (1)", "UPDATE orders SET n = 1", "DELETE FROM orders"];
        return all.map(statement).into();
    }
    let plain = descriptor
        .fields()
        .filter(|field| field.containing_oneof().is_none())
        // A user's write with a mark is refused for that, which would hide whether its keys are checked.
        .filter(|field| field.full_name() != "isotherm.internal.v1.WriteBatch.mark")
        .map(|field| vec![field]);
    let mut all = vec![DynamicMessage::new(descriptor.clone())];
    for cases in plain.chain(descriptor.oneofs().map(|oneof| oneof.fields().collect())) {
        for message in std::mem::take(&mut all) {
            for field in &cases {
                all.extend(values(field).into_iter().map(|value| {
                    let mut message = message.clone();
                    message.set_field(field, value);
                    message
                }));
            }
        }
    }
    all
}

fn values(field: &FieldDescriptor) -> Vec<Value> {
    let values = match field.kind() {
        Kind::Message(inner) if !field.is_map() => {
            messages(&inner).into_iter().map(Value::Message).collect()
        }
        Kind::String if field.full_name() == "isotherm.v1.InsertRequest.table" => {
            vec![Value::String("orders".to_owned())]
        }
        Kind::Bytes if field.name().starts_with("end") => vec![Value::Bytes("orders/z".into())],
        Kind::Bytes => vec![Value::Bytes("orders/a".into())],
        _ => return vec![Value::default_value_for_field(field)],
    };
    values
        .into_iter()
        .map(|value| if field.is_list() { Value::List(vec![value]) } else { value })
        .collect()
}

/// The first response, as a text.
async fn call<R: Message + Debug + Default + 'static>(
    port: u16,
    path: &str,
    token: Option<&str>,
    message: DynamicMessage,
) -> Result<String, Status> {
    let mut grpc = Grpc::new(channel(format!("127.0.0.1:{port}")).await.unwrap());
    let mut request = Request::new(message);
    if let Some(token) = token {
        request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    }
    grpc.ready().await.unwrap();
    let mut responses = grpc
        .server_streaming(request, path.parse().unwrap(), ProstCodec::<_, R>::default())
        .await?
        .into_inner();
    let first = responses.message().await?;
    // The refusal of a statement arrives in its stream, and can follow keep-alive messages.
    let has_statement = path.ends_with("/Query") || path.ends_with("/Execute");
    while has_statement && responses.message().await?.is_some() {}
    Ok(format!("{first:?}"))
}

/// The number of requests for `method` that are refused for lack of a right.
async fn refusals(secured: &Secured, method: &MethodDescriptor, token: Option<&str>) -> usize {
    let service = method.parent_service();
    let port = secured.port + if service.name() == "MetaService" { 0 } else { 10 };
    let (path, mut refused) = (format!("/{}/{}", service.full_name(), method.name()), 0);
    for message in messages(&method.input()) {
        // Such a stream refuses single requests, in its responses.
        let response = match method.output().name() {
            "RangeResponses" => call::<RangeResponses>(port, &path, token, message).await,
            "TransactManyResponse" => {
                call::<TransactManyResponse>(port, &path, token, message).await
            }
            "TransactEachResponse" => {
                call::<TransactEachResponse>(port, &path, token, message).await
            }
            _ => call::<()>(port, &path, token, message).await,
        };
        refused += usize::from(match response {
            Err(status)
                if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied) =>
            {
                true
            }
            other => ["do not allow", "only nodes may"]
                .iter()
                .any(|why| format!("{other:?}").contains(why)),
        });
    }
    refused
}

#[tokio::test(flavor = "multi_thread")]
async fn every_method_is_refused_without_the_right_for_it() {
    let secured = Secured::start();
    let users = [
        ("none", &[][..]),
        ("neighbour", &["write --prefix cart/"]),
        ("owner", &["write --prefix orders/"]),
    ];
    let users = users.map(|(name, rights)| secured.user(name, rights));
    if !isotherm_client::secure(&users[0]).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    let tokens = users.map(|dir| std::fs::read_to_string(dir.join("token")).unwrap());
    let [none, neighbour, owner] = tokens.each_ref().map(|token| Some(token.trim()));
    let mut pool = DescriptorPool::decode(isotherm_proto::DESCRIPTORS).unwrap();
    pool.decode_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET).unwrap();
    let mut for_data = 0;
    println!(
        "| method | requests | refused without a token | without rights | with another prefix | with this prefix |"
    );
    for method in pool.services().flat_map(|service| service.methods().collect::<Vec<_>>()) {
        let (name, all, mut refused) =
            (method.full_name(), messages(&method.input()).len(), [0; 4]);
        for (refused, token) in refused.iter_mut().zip([None, none, neighbour, owner]) {
            *refused = refusals(&secured, &method, token).await;
        }
        println!("| {name} | {all} | {} |", refused.map(|count| count.to_string()).join(" | "));
        let is_health = method.parent_service().name() == "Health";
        let with_keys = if is_health || WITHOUT_KEYS.contains(&method.name()) { 0 } else { all };
        assert_eq!(refused[..3], [all, all, with_keys], "{name}");
        // The owner of the keys may not send one step or several of a transaction, a reservation or forwarded scripts either.
        let for_nodes = if method.output().name() == "RangeResponses" { 4 } else { 0 };
        for_data += usize::from(refused[2..] == [all, for_nodes]);
    }
    assert_eq!(for_data, 23, "methods that only the owner of the keys may call");
}
