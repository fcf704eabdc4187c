//! Services, messages and enums.

use isotherm_compat::{Lines, Snapshot};
use prost_reflect::{DescriptorPool, FieldDescriptor, Kind};

fn field(field: &FieldDescriptor) -> String {
    let kind = match field.kind() {
        Kind::Message(message) => message.name().to_owned(),
        Kind::Enum(values) => format!("enum {}", values.name()),
        scalar => format!("{scalar:?}"),
    };
    let repeated = if field.is_list() || field.is_map() { "repeated " } else { "" };
    // An optional field is alone in a oneof.
    let oneof = field.containing_oneof().map(|oneof| format!(" in {}", oneof.name()));
    format!(
        "{} = {}: {repeated}{kind}{}",
        field.full_name(),
        field.number(),
        oneof.unwrap_or_default()
    )
}

fn surface(package: &str) -> Lines {
    let pool = DescriptorPool::decode(isotherm_proto::DESCRIPTORS).unwrap();
    let stream = |is_stream: bool| if is_stream { "stream " } else { "" };
    let mut lines = Lines::new();
    for service in pool.services() {
        for method in service.methods() {
            lines.insert(format!(
                "{}({}{}) returns {}{}",
                method.full_name(),
                stream(method.is_client_streaming()),
                method.input().name(),
                stream(method.is_server_streaming()),
                method.output().name()
            ));
        }
    }
    for message in pool.all_messages() {
        lines.insert(message.full_name().to_owned());
        lines.extend(message.fields().map(|f| field(&f)));
    }
    for values in pool.all_enums() {
        let name = values.full_name();
        lines.extend(values.values().map(|v| format!("{name}.{} = {}", v.name(), v.number())));
    }
    // They name the packages of generated code.
    for file in pool.files() {
        for (option, value) in file.options().fields() {
            lines.insert(format!("{}.option {} = {value:?}", file.package_name(), option.name()));
        }
    }
    lines.iter().filter_map(|line| line.strip_prefix(package)).map(str::to_owned).collect()
}

#[test]
fn public_calls_and_fields_are_only_added() {
    Snapshot::open("grpc-public").check(&surface("isotherm.v1."));
}

/// The Rust client of a release calls these services, and so do its processes during an upgrade.
#[test]
fn internal_calls_and_fields_are_only_added() {
    Snapshot::open("grpc-internal").check(&surface("isotherm.internal.v1."));
}
