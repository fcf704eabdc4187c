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

#[test]
fn any_json_is_refused_or_can_be_written_and_read_again() {
    let samples = [
        r#"{"a":[1,-2.5e3,true,false,null,{},[]],"b":{"c":""}}"#,
        r#""\"\\\/\b\f\n\r\t\u00e9\ud83d\ude00""#,
        "[+1, 0x1.8p1, -Infinity, nan(a)]",
    ];
    fuzz("lua_json", samples, |document| {
        let source = "local ok, value = pcall(cjson.decode, ARGV[1])
            cjson.encode_invalid_numbers(true)
            if ok then cjson.decode(cjson.encode(value)) end"
            .into();
        let call = Call { source, args: vec![Bytes::copy_from_slice(document)], ..Call::default() };
        let (time, deadline) = (Duration::from_secs(1), Instant::now() + Duration::from_secs(60));
        assert_eq!(run(&None, &call, time, deadline, &mut |_| Ok(Reply::Null)), Ok(Reply::Null));
    });
}
