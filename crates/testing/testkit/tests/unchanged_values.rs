//! A value leaves the cluster as it is stored, or the command fails and names the flag that decides.

use crate::common::operated::{Operated, with_redis};

#[tokio::test(flavor = "multi_thread")]
async fn values_and_expiry_times_do_not_change_on_their_way_out() {
    let operator = Operated::start_empty(with_redis(1)).await;
    let faults = [expiry_times, formulas, single_values, redis_commands].map(|check| {
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| check(&operator))).is_err()
    });
    assert_eq!(faults, [false; 4]);
}

#[track_caller]
fn refused(operator: &Operated, args: &[&str], why: &str) -> String {
    let done = operator.script.run(args);
    assert!(done.code != 0 && done.err.contains(why), "{args:?}: {done:?}");
    done.out
}

fn expiry_times(operator: &Operated) {
    operator.ok("put logins/ada token --ttl 1h");
    let expiry =
        |key: &str| operator.ok(&format!("get {key} -o json")).json()["expires_at"].clone();
    let file = operator.path("logins.jsonl");
    for (flags, prefix) in [("", "same/"), (" --drop-expiry", "lasting/")] {
        std::fs::write(&file, operator.ok(&format!("export --prefix logins/{flags}")).out).unwrap();
        operator.ok(&format!("import {} --prefix {prefix}", file.display()));
        let expected = if flags.is_empty() { expiry("logins/ada") } else { ().into() };
        assert_eq!(expiry(&format!("{prefix}logins/ada")), expected);
    }
    assert!(expiry("logins/ada").is_string());
    for format in ["csv", "tsv"] {
        refused(operator, &["export", "--prefix", "logins/", "--format", format], "--drop-expiry");
    }
}

fn formulas(operator: &Operated) {
    for line in ["put f/a -- -Xy3", "put f/b +41791234567", "put f/c -- -5"] {
        operator.ok(line);
    }
    let export = ["export", "--prefix", "f/", "--format", "csv"];
    let sql = ["sql", "-ocsv", "SELECT _key AS key, _value AS value FROM f"];
    let plain = "key,value\nf/a,-Xy3\nf/b,+41791234567\nf/c,-5\n";
    let run = |args: &[&str], flags: &[&str]| operator.script.run(&[args, flags].concat()).out;
    assert_eq!([run(&export, &[]), run(&sql, &[])], [plain; 2]);
    operator.ok("put f/d =1+1");
    for args in [&export[..], &sql] {
        assert!(!refused(operator, args, "--verbatim").contains("=1+1"));
        assert_eq!(run(args, &["--verbatim"]), format!("{plain}f/d,=1+1\n"));
        let marked = "key,value\nf/a,'-Xy3\nf/b,'+41791234567\nf/c,-5\nf/d,'=1+1\n";
        assert_eq!(run(args, &["--spreadsheet"]), marked);
    }
    refused(operator, &["export", "--spreadsheet"], "needs --format csv");
    assert_eq!(run(&["sql", "-ocsv", "SELECT '' AS a, NULL AS b"], &[]), "a,b\n\"\",\n");
}

fn single_values(operator: &Operated) {
    let file = operator.path("value");
    for (value, end) in
        [(&b"\x89PNG\r\n\x1a\n\0\xff"[..], &b""[..]), (&b"b\"text\""[..], &b"\n"[..])]
    {
        std::fs::write(&file, value).unwrap();
        operator.ok(&format!("put logo --file {}", file.display()));
        let printed = operator.script.command(&["get", "logo"]).output().unwrap().stdout;
        assert_eq!(printed, [value, end].concat());
    }
}

fn redis_commands(operator: &Operated) {
    operator.ok("put r 1");
    operator.ok("put redis/0/r 2");
    let sent = refused(operator, &["export", "--from", "r", "--format", "resp"], "--prefix");
    assert_eq!(sent.matches("SET").count(), 1, "{sent}");
}
