//! `watch`, `undo` and `erase` on a cluster. Rows cannot name a timestamp, so those with changes are in `undo.rs`.

use super::row::{Row, row};

/// On a cluster without keys under `w/`.
pub const CHANGES: &[Row] = &[
    row("watch --prefix w/ --after -2ms --until -1ms", 0, "", ""),
    row("watch --prefix w/ --after -2ms --until -1ms -o json", 0, "{\"resolved\":\"#\"}\n", ""),
    row(
        "watch --after -1ms --until -2ms",
        2,
        "",
        "isotherm: the watch would end before it begins\n",
    ),
    row("watch --after 2099-01-01T00:00:00Z", 8, "", "isotherm: …in the future…"),
    row("watch --after -30d", 8, "", "isotherm: …\n--snapshot begins with all current rows\n"),
    row("watch --from a --to a", 2, "", "isotherm: --from and --to are the same key…"),
    row("watch --snapshot --after -1s", 2, "", "error: …cannot be used with…"),
    row("aggregate --watch --at -1s", 2, "", "error: …cannot be used with…"),
    row("aggregate --watch --explain", 2, "", "error: …cannot be used with…"),
    row("sql 'DESCRIBE t' --watch --at -1s", 2, "", "error: …cannot be used with…"),
    row("sql --watch", 2, "", "error: …required…"),
    row(
        "undo --prefix w/ --to -1ms --yes",
        0,
        "0 keys restored\n0 keys deleted\n0 keys already as before\n",
        "",
    ),
    row(
        "undo --prefix w/ --to -1ms --dry-run",
        0,
        "0 keys to restore\n0 keys to delete\n…Nothing was written. These times are --to # --until #\n",
        "",
    ),
    row("undo --prefix w/ --to -1ms -o json", 0, "{\"changed\":0,…\"undo_to\":null,…}\n", ""),
    row(
        "erase --prefix w/ --dry-run -o table",
        0,
        "The values that were deleted before …\nwaiting: history.retention keeps the values until …",
        "",
    ),
    row("erase --prefix ''", 2, "", "isotherm: an empty prefix matches every key…"),
    row("erase --prefix w/ --prefix x/", 2, "", "isotherm: erase takes one --prefix…"),
    row(
        "erase --prefix w/ --before 2099-01-01T00:00:00Z",
        8,
        "",
        "isotherm: --before is in the future…",
    ),
    row("undo --prefix w/", 2, "", "error: …--to…"),
    row("undo --prefix '' --to -1ms", 2, "", "isotherm: an empty prefix matches every key…"),
    row("undo --prefix w/ --prefix x/ --to -1ms", 2, "", "isotherm: undo takes one --prefix…"),
    row("undo --prefix w/ --to -1ms --until -2ms", 2, "", "isotherm: --until is before --to…"),
    row("undo --prefix w/ --to 2099-01-01T00:00:00Z", 8, "", "isotherm: --to is in the future…"),
    row(
        "undo --prefix w/ --to -1ms --until 2099-01-01T00:00:00Z",
        8,
        "",
        "isotherm: --until is in the future…",
    ),
    row(
        "undo --prefix w/ --to -30d",
        8,
        "",
        "isotherm: --to -30d is too long ago…history.retention\n…`isotherm restore BACKUP --into PREFIX`…",
    ),
];
