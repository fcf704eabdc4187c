//! `cjson`, `bit` and `redis.log`. The replies in the tests that name Redis are those of Redis 7.0.15.

use super::super::number;
use super::{LONG, reply, show, within};
use mlua::{Function, Lua};

/// The reply for an expression, without the place that follows an error.
fn value_of(expression: &str) -> String {
    let reply = reply(&format!("return {expression}"));
    reply.split(" script: ").next().unwrap().to_owned()
}

fn expect_values(cases: &[(&str, &str)]) {
    for (expression, expected) in cases {
        assert_eq!(value_of(expression), *expected, "{expression}");
    }
}

#[test]
fn json_is_written_as_in_redis() {
    expect_values(&[
        (
            "cjson.encode({1, 'a', true, false, cjson.null, {}, {{}}})",
            r#"[1,\"a\",true,false,null,{},[{}]]"#,
        ),
        ("cjson.encode({a = {b = {1}}})", r#"{\"a\":{\"b\":[1]}}"#),
        ("cjson.encode(nil)", "null"),
        (
            "cjson.encode({0.1, 1 / 3, 1e14, 99999999999999, 123456789012345, 1e-4, -1e-5})",
            "[0.1,0.33333333333333,1e+14,99999999999999,1.2345678901234e+14,0.0001,-1e-05]",
        ),
        (
            r#"cjson.encode('"\\/\b\f\n\r\t\0\31\127\255')"#,
            r#"\"\\\"\\\\\\/\\b\\f\\n\\r\\t\\u0000\\u001f\\u007f\xff\""#,
        ),
        ("cjson.encode({[1] = 1, [4] = 4})", "[1,null,null,4]"),
        ("cjson.encode({1, a = 2})", r#"{\"1\":1,\"a\":2}"#),
        (
            "cjson.encode({{[0] = 1}, {[1.5] = 1}, {[2^40] = 1}})",
            r#"[{\"0\":1},{\"1.5\":1},{\"1099511627776\":1}]"#,
        ),
        ("cjson.encode(setmetatable({[2] = 1}, {__index = error}))", "[null,1]"),
        (
            "cjson.encode({[11] = 1})",
            "-ERR user_script:1: Cannot serialise table: excessively sparse array",
        ),
        (
            "cjson.encode({[true] = 1})",
            "-ERR user_script:1: Cannot serialise boolean: table key must be a number or string",
        ),
        (
            "cjson.encode({type})",
            "-ERR user_script:1: Cannot serialise function: type not supported",
        ),
        (
            "cjson.encode(1 / 0)",
            "-ERR user_script:1: Cannot serialise number: must not be NaN or Inf",
        ),
        (
            "cjson.encode(1, 2)",
            "-ERR user_script:1: bad argument #1 to 'encode' (expected 1 argument)",
        ),
        (
            "(function() local t = {} t[1] = t return cjson.encode(t) end)()",
            "-ERR user_script:1: Cannot serialise, excessive nesting (1001)",
        ),
    ]);
}

#[test]
fn json_is_read_as_in_redis() {
    expect_values(&[
        (
            r#"cjson.decode(' [1, "a", true, false, [], [[2]], -2.5e1]\n')"#,
            "[:1 a :1 Null [] [[:2]] :-25]",
        ),
        (r#"cjson.decode('{"a": {"b": 1, "b": 2}, "c": {}}').a.b"#, ":2"),
        ("cjson.decode('[null]')[1] == cjson.null", ":1"),
        (
            r#"cjson.decode([["\"\\\/\b\f\n\r\t\u0000\u00e9\ud83d\uDE00"]])"#,
            r#"\"\\/\x08\x0c\n\r\t\x00\xc3\xa9\xf0\x9f\x98\x80"#,
        ),
        (r#"cjson.decode('"\255\n"')"#, r"\xff\n"),
        (
            "table.concat(cjson.decode('[+1, 01, 0x1F, -0x1.8p1, 1., -.5, -0]'), ' ')",
            "1 1 31 -3 1 -0.5 -0",
        ),
        (
            "table.concat(cjson.decode('[Infinity, -inf, NaN, nan(a), 1e999]'), ' ')",
            "inf -inf nan nan inf",
        ),
        ("cjson.decode(12)", ":12"),
        (r"cjson.decode('12\0x')", ":12"),
        ("#cjson.encode(cjson.decode(('['):rep(1000) .. (']'):rep(1000)))", ":2000"),
        (
            "cjson.decode(('['):rep(1e5))",
            "-ERR user_script:1: Found too many nested data structures (1001) at character 1001",
        ),
        ("cjson.decode('')", "-ERR user_script:1: Expected value but found T_END at character 1"),
        (
            r"cjson.decode('1\0')",
            "-ERR user_script:1: JSON parser does not support UTF-16 or UTF-32",
        ),
        (
            "cjson.decode('[1,]')",
            "-ERR user_script:1: Expected value but found T_ARR_END at character 4",
        ),
        (
            "cjson.decode('[1}')",
            "-ERR user_script:1: Expected comma or array end but found T_OBJ_END at character 3",
        ),
        (
            "cjson.decode('{1}')",
            "-ERR user_script:1: Expected object key string but found T_NUMBER at character 2",
        ),
        (
            r#"cjson.decode('{"a" 1}')"#,
            "-ERR user_script:1: Expected colon but found T_NUMBER at character 6",
        ),
        (
            r#"cjson.decode('{"a":1]')"#,
            "-ERR user_script:1: Expected comma or object end but found T_ARR_END at character 7",
        ),
        (
            "cjson.decode('1e')",
            "-ERR user_script:1: Expected the end but found invalid token at character 2",
        ),
        (
            "cjson.decode('-')",
            "-ERR user_script:1: Expected value but found invalid number at character 1",
        ),
        (
            r#"cjson.decode('"a')"#,
            "-ERR user_script:1: Expected value but found unexpected end of string at character 3",
        ),
        (
            r#"cjson.decode([["a\x"]])"#,
            "-ERR user_script:1: Expected value but found invalid escape code at character 3",
        ),
        (
            r#"cjson.decode([["a\ud800\u0041"]])"#,
            "-ERR user_script:1: Expected value but found invalid unicode escape code at character 3",
        ),
        (
            r#"cjson.decode([["a\udc00"]])"#,
            "-ERR user_script:1: Expected value but found invalid unicode escape code at character 3",
        ),
        (
            "cjson.decode(false)",
            "-ERR user_script:1: bad argument #1 to 'decode' (string expected, got boolean)",
        ),
        (
            "{pcall(cjson.decode, 'x')}",
            "[Null Expected value but found invalid token at character 1]",
        ),
        (
            "{pcall(function() cjson.decode('x') end)}",
            "[Null user_script:1: Expected value but found invalid token at character 1]",
        ),
    ]);
}

#[test]
fn json_is_configured_as_in_redis() {
    expect_values(&[
        ("{cjson.encode_sparse_array(nil, 3)}", "[Null :3 :10]"),
        ("cjson.encode_sparse_array('on') and cjson.encode({[11] = 1})", r#"{\"11\":1}"#),
        ("cjson.encode_number_precision(3) and cjson.encode({1 / 3, 999.9})", "[0.333,1e+03]"),
        ("cjson.encode_invalid_numbers(true) and cjson.encode({0 / 0, -1 / 0})", "[nan,-inf]"),
        ("cjson.encode_invalid_numbers('null') .. cjson.encode(1 / 0)", "nullnull"),
        (
            "cjson.decode_invalid_numbers(false) or cjson.decode('0x1')",
            "-ERR user_script:1: Expected value but found invalid number at character 1",
        ),
        (
            "cjson.decode_invalid_numbers(false) or cjson.decode('inf')",
            "-ERR user_script:1: Expected value but found invalid token at character 1",
        ),
        (
            "cjson.encode_max_depth(1) and cjson.encode({{}})",
            "-ERR user_script:1: Cannot serialise, excessive nesting (2)",
        ),
        (
            "cjson.decode_max_depth(1) and cjson.decode('[[]]')",
            "-ERR user_script:1: Found too many nested data structures (2) at character 2",
        ),
        (
            "cjson.encode_number_precision(15)",
            "-ERR user_script:1: bad argument #1 to 'encode_number_precision' (expected integer between 1 and 14)",
        ),
        (
            "cjson.encode_keep_buffer('null')",
            "-ERR user_script:1: bad argument #1 to 'encode_keep_buffer' (invalid option 'null')",
        ),
        (
            "cjson.encode_max_depth(1, 2)",
            "-ERR user_script:1: bad argument #2 to 'encode_max_depth' (found too many arguments)",
        ),
    ]);
}

#[test]
fn bits_are_computed_as_in_redis() {
    expect_values(&[
        (
            "{bit.tobit(2^32 + 5), bit.tobit(2^31), bit.tobit(2.5), bit.tobit('0x10')}",
            "[:5 :-2147483648 :2 :16]",
        ),
        (
            "{bit.bnot(0), bit.band(7, 6, 12), bit.bor(1, 2, 8), bit.bxor(5, 3), bit.bor(1)}",
            "[:-1 :4 :11 :6 :1]",
        ),
        (
            "{bit.lshift(1, 31), bit.lshift(1, 33), bit.rshift(-1, 28), bit.arshift(-256, 4)}",
            "[:-2147483648 :2 :15 :-16]",
        ),
        ("{bit.rol(2^31 + 1, 1), bit.ror(1, -1), bit.bswap(0x12345678)}", "[:3 :2 :2018915346]"),
        (
            "{bit.tohex(-1), bit.tohex(255, -4), bit.tohex(0x123, 2), bit.tohex(1, 20)}",
            "[ffffffff 00FF 23 00000001]",
        ),
        (
            "bit.band()",
            "-ERR user_script:1: bad argument #1 to 'band' (number expected, got no value)",
        ),
        (
            "bit.band(1, 'x', {})",
            "-ERR user_script:1: bad argument #3 to 'band' (number expected, got table)",
        ),
    ]);
}

#[test]
fn log_checks_its_arguments_as_in_redis() {
    expect_values(&[
        (
            "{redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING}",
            "[:0 :1 :2 :3]",
        ),
        ("select('#', redis.log(redis.LOG_WARNING, 'a', 1, {}))", ":0"),
        ("redis.log(1)", "-ERR redis.log() requires two arguments or more."),
        ("redis.log('x', 'a')", "-ERR First argument must be a number (log level)."),
        ("redis.log(4, 'a')", "-ERR Invalid debug level."),
    ]);
}

#[test]
fn no_setting_allows_deeper_json() {
    for (expression, expected) in [
        ("cjson.decode_max_depth(1e9) and cjson.decode(('['):rep(1e5))", "structures (1001)"),
        ("cjson.encode_max_depth(1e9) and cjson.encode(nested)", "excessive nesting (1001)"),
    ] {
        let error = reply(&format!("local nested = {{}} nested.a = nested return {expression}"));
        assert!(error.contains(expected), "{expression}: {error}");
    }
}

#[test]
fn json_has_more_elements_than_mlua_has_references() {
    let source = "local t, count = {}, 0 for i = 1, 1e4 do t['k' .. i] = {'v' .. i} end
        for key, value in pairs(cjson.decode(cjson.encode(t))) do
          if value[1] == t[key][1] then count = count + 1 end
        end
        return count";
    assert_eq!(reply(source), ":10000");
}

#[test]
fn json_counts_against_the_memory_of_its_script() {
    for source in [
        "local s, t = ('x'):rep(1e5), {} for i = 1, 1e3 do t[i] = s end pcall(cjson.encode, t)",
        "pcall(cjson.decode, '[' .. ('{},'):rep(1e3):rep(5e2))",
    ] {
        let error = show(&within(LONG, source).expect_err(source));
        assert!(error.ends_with("it used too much memory"), "{source}: {error}");
    }
}

#[test]
fn any_number_of_digits_can_be_asked_of_tohex() {
    assert_eq!(value_of("bit.tohex(255, -2^31)"), "000000FF");
    assert_eq!(value_of("#bit.tohex(255, 0)"), ":0");
}

#[test]
fn numbers_are_written_as_by_the_c_library() {
    let lua = Lua::new();
    let printf = lua.load("return string.format").call::<Function>(()).unwrap();
    let mut random = fastrand::Rng::with_seed(1);
    let mut values = vec![0.0, -0.0, 0.5, 2.5, 9.5, 1e14, 1e17, 1e-4, 9.9999e-5, f64::INFINITY];
    for _ in 0..1000 {
        values.push(f64::from_bits(random.u64(..)));
        values.push((random.i64(..) >> random.u32(0..64)) as f64 / 8.0);
    }
    for value in values {
        for precision in [1, 14, 17] {
            let expected = printf.call::<String>((format!("%.{precision}g"), value)).unwrap();
            assert_eq!(number::format(value, precision), expected);
        }
    }
}
