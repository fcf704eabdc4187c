//! The signatures of functions.

use std::collections::HashMap;
use std::sync::LazyLock;

/// Names, parameters and the result.
///
/// A parameter is a type, `any`, `array` or `number`. With `?` it is optional, and with `*` it repeats. A result is a type,
/// or `same` as the first argument, or an `item` or an `array` of that.
type Entry = (&'static str, &'static str, &'static str);

/// A statement that calls one of these functions is answered by this crate. A `void` is announced as empty text.
const SYSTEM: &[Entry] = &[
    ("version pg_advisory_unlock_all", "", "text"),
    (
        "current_user current_role session_user user current_database current_catalog current_schema",
        "",
        "name",
    ),
    ("pg_client_encoding getdatabaseencoding", "", "name"),
    ("current_schemas", "bool", "name[]"),
    ("current_setting", "text bool?", "text"),
    ("set_config", "text text bool", "text"),
    ("pg_backend_pid", "", "int4"),
    ("pg_cancel_backend pg_terminate_backend", "int4", "bool"),
    ("pg_is_in_recovery", "", "bool"),
    ("pg_my_temp_schema", "", "oid"),
    (
        "pg_table_is_visible pg_type_is_visible pg_function_is_visible pg_collation_is_visible",
        "oid",
        "bool",
    ),
    ("pg_is_other_temp_schema", "oid", "bool"),
    ("pg_relation_is_publishable", "regclass", "bool"),
    ("pg_get_userbyid", "oid", "name"),
    ("pg_encoding_to_char", "int4", "name"),
    ("format_type", "oid int4", "text"),
    ("pg_typeof", "any", "regtype"),
    ("to_regclass", "text", "regclass"),
    ("to_regtype", "text", "regtype"),
    ("to_regnamespace", "text", "regnamespace"),
    (
        "has_table_privilege has_any_column_privilege has_schema_privilege has_database_privilege pg_has_role",
        "any any text?",
        "bool",
    ),
    ("has_column_privilege", "any any any text?", "bool"),
    ("obj_description shobj_description", "oid name?", "text"),
    ("col_description", "oid int4", "text"),
    ("pg_table_size pg_relation_size pg_total_relation_size pg_indexes_size", "regclass", "int8"),
    ("pg_database_size pg_tablespace_size", "any", "int8"),
    ("pg_get_constraintdef pg_get_triggerdef pg_get_partkeydef", "oid bool?", "text"),
    ("pg_get_indexdef", "oid int4? bool?", "text"),
    ("pg_get_serial_sequence", "text text", "text"),
    ("pg_get_expr", "text oid bool?", "text"),
    ("pg_size_pretty", "number", "text"),
    ("pg_tablespace_location", "oid", "text"),
    ("quote_ident quote_literal", "text", "text"),
    ("parse_ident", "text", "text[]"),
];

const GENERAL: &[Entry] = &[
    ("now current_timestamp", "", "timestamptz"),
    ("lower upper", "text", "text"),
    ("length char_length octet_length", "text", "int4"),
    ("btrim ltrim rtrim", "text text?", "text"),
    ("substr substring", "text int4 int4?", "text"),
    ("left right", "text int4", "text"),
    ("replace", "text text text", "text"),
    ("split_part", "text text int4", "text"),
    ("strpos", "text text", "int4"),
    ("starts_with", "text text", "bool"),
    ("concat", "any any*", "text"),
    ("concat_ws format", "text any*", "text"),
    ("string_to_array", "text text", "text[]"),
    ("array_to_string", "array text", "text"),
    ("array_lower array_upper array_length", "array int4", "int4"),
    ("cardinality", "array", "int4"),
    // Only text arguments are supported. SQLAlchemy calls it for collations, and for sequences, of which there are none.
    ("json_build_object", "any*", "json"),
];

const AGGREGATES: &[Entry] = &[
    ("count", "any?", "int8"),
    ("sum", "number", "numeric"),
    ("min max", "any", "same"),
    ("bool_and bool_or", "bool", "bool"),
    ("string_agg", "text text", "text"),
    ("array_agg", "any", "array"),
];

const WINDOWS: &[Entry] = &[("row_number", "", "int8")];

const SETS: &[Entry] = &[
    ("unnest", "array", "item"),
    ("generate_series", "int4 int4 int4?", "int4"),
    ("generate_subscripts", "array int4", "int4"),
];

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Class {
    System,
    General,
    Aggregate,
    Window,
    /// A function that returns several rows.
    Set,
}

pub(crate) struct Signature {
    pub name: &'static str,
    pub class: Class,
    pub parameters: Vec<&'static str>,
    pub result: &'static str,
}

pub(crate) static FUNCTIONS: LazyLock<HashMap<&str, Signature>> = LazyLock::new(|| {
    let mut all = HashMap::new();
    for (class, entries) in [
        (Class::System, SYSTEM),
        (Class::General, GENERAL),
        (Class::Aggregate, AGGREGATES),
        (Class::Window, WINDOWS),
        (Class::Set, SETS),
    ] {
        for (names, parameters, result) in entries {
            for name in names.split(' ') {
                let parameters = parameters.split_whitespace().collect();
                all.insert(name, Signature { name, class, parameters, result });
            }
        }
    }
    all
});

pub(crate) fn is_system(name: &str) -> bool {
    name == "pg_get_keywords" || FUNCTIONS.get(name).is_some_and(|one| one.class == Class::System)
}

/// Whether the function is called without brackets.
pub(crate) fn is_bare(name: &str) -> bool {
    matches!(
        name,
        "current_user"
            | "current_role"
            | "session_user"
            | "user"
            | "current_catalog"
            | "current_schema"
    )
}

pub(crate) fn has_effect(name: &str) -> bool {
    matches!(name, "set_config" | "pg_cancel_backend" | "pg_terminate_backend")
}
