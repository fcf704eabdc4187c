//! Generates the reference of the settings in the book.

use super::{DEFINITIONS, KINDS, Kind, TEXT_MAX};
use isotherm_compat::{Page, code, prose};
use isotherm_types::limits::{
    CATALOG_USERS_BYTES_MAX, CATALOG_VALUE_BYTES_MAX, GRANTS_MAX, INDEXES_MAX, PROTECTIONS_MAX,
    TABLES_MAX,
};

const INTRODUCTION: &str = "\
Settings apply to the whole cluster, without a restart. What concerns one process is a flag of
[`node`](commands.md#node) or [`meta`](commands.md#meta).

```sh
isotherm config show
isotherm config set history.retention 1h
```

A duration has a unit, such as `50ms`, `30s`, `10m`, `1h` or `7d`. A size is a whole number of `KiB`, `MiB` or `GiB`.";

fn family(kind: &Kind) -> [String; 4] {
    let shared = format!("{} MiB for users and tokens together", CATALOG_USERS_BYTES_MAX >> 20);
    let (value, commands, limit) = match kind.prefix {
        "index." => (
            "The span, functions, value and groups of an index; cannot be changed",
            "[`index`](commands.md#index)",
            INDEXES_MAX.to_string(),
        ),
        "table." => (
            "The pattern and the columns of a declared table, in up to 32 KiB",
            "[`table`](commands.md#table)",
            TABLES_MAX.to_string(),
        ),
        "user." => (
            "The role and the grants of a user",
            "[`user`](commands.md#user), [`grant`](commands.md#grant), [`revoke`](commands.md#revoke)",
            shared,
        ),
        "token." => (
            "The user, digest and expiry of a token; cannot be changed",
            "[`token`](commands.md#token)",
            shared,
        ),
        "protected." => (
            "A timestamp whose history is kept for an unfinished backup, a follower or an undo, and until when",
            "[`backup create`](commands.md#backup-create)",
            PROTECTIONS_MAX.to_string(),
        ),
        other => panic!("describe the settings {other}NAME here"),
    };
    [code(&format!("{}NAME", kind.prefix)), value.to_owned(), commands.to_owned(), limit]
}

#[test]
fn reference_page_is_up_to_date() {
    let mut page = Page::new("Settings", "crates/base/types/src/settings/mod.rs");
    page.add(INTRODUCTION);
    let mut rows = Vec::new();
    for setting in DEFINITIONS {
        let default =
            if setting.default.is_empty() { "empty".to_owned() } else { code(setting.default) };
        rows.push([code(setting.name), default, prose(setting.help)]);
    }
    rows.sort();
    page.table(["setting", "default", "meaning and allowed values"], rows);
    page.add("## Families of names");
    page.add(
        "Other commands manage these settings. They have no default, and an empty value removes one.\n\
         `isotherm config show` leaves out users and tokens.",
    );
    page.table(["setting", "value", "managed by", "at most"], KINDS.iter().map(family));
    page.add("## Limits");
    page.add(&format!(
        "A name or a value has at most {TEXT_MAX} bytes. The values of `certificate.revoked` and `user.NAME` can have\n\
         {} KiB. A user has at most {GRANTS_MAX} grants.",
        CATALOG_VALUE_BYTES_MAX >> 10
    ));
    page.check("settings");
}
