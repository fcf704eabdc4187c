use super::message::{Messages, Request};
use super::sandbox::{Call, run};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_fuzz::{check_record, fuzz};
use std::time::{Duration, Instant};

#[test]
fn damaged_request_is_refused_or_read_the_same_again() {
    let request =
        Request::Run { sender: None, number: 0, prefix: Bytes::new(), call: Call::default() };
    fuzz("forwarded_script", [isotherm_codec::encode(&request)], check_record::<Messages, Request>);
}

#[test]
fn any_pattern_is_matched_or_refused() {
    fuzz("lua_pattern", ["^(a*)%1.-%b()()%f[%w][^]a-c]+$"], |pattern| {
        let source = "local s, p = 'aa(b)12', ARGV[1] return {s:find(p), s:gsub(p, p)}".into();
        let call = Call { source, args: vec![Bytes::copy_from_slice(pattern)], ..Call::default() };
        let time = Duration::from_millis(20);
        // Any reply will do: the matcher must neither panic nor hang.
        let _ = run(&None, &call, time, Instant::now() + time, &mut |_| Ok(Reply::Null));
    });
}
