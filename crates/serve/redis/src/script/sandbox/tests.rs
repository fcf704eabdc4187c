#![allow(clippy::unwrap_used)]

mod libraries;
mod reuse;

use super::interpreter::SOURCE_BYTES_MAX;
use super::*;
use mlua::Lua;

const LONG: Duration = Duration::from_secs(60);

/// There is a command `fail`, a command `lost` that ends the script, and others that return their words.
fn execute(words: Vec<Bytes>) -> Result<Reply, String> {
    match &words[0][..] {
        b"fail" => Ok(Reply::error("WRONGTYPE no")),
        b"lost" => Err("no leader".to_owned()),
        b"mixed" => Ok(Reply::Map(vec![(Reply::Null, Reply::ok())])),
        _ => Ok(Reply::Array(words.iter().cloned().map(Reply::Bulk).collect())),
    }
}

fn call_of(source: &str) -> Call {
    let (keys, args) = (vec!["key".into()], vec!["arg".into()]);
    Call { source: source.to_owned().into(), keys, args, read_only: false }
}

fn within(cpu_time: Duration, source: &str) -> Result<Reply, Reply> {
    run(&None, &call_of(source), cpu_time, Instant::now() + LONG, &mut execute)
}

fn show(reply: &Reply) -> String {
    match reply {
        Reply::Bulk(text) => text.escape_ascii().to_string(),
        Reply::Status(text) => format!("+{}", String::from_utf8_lossy(text)),
        Reply::Error(text) | Reply::NotApplied(text) => {
            format!("-{}", String::from_utf8_lossy(text))
        }
        Reply::Integer(number) => format!(":{number}"),
        Reply::Array(items) => {
            format!("[{}]", items.iter().map(show).collect::<Vec<_>>().join(" "))
        }
        other => format!("{other:?}"),
    }
}

fn reply(source: &str) -> String {
    show(&within(LONG, source).expect(source))
}

#[test]
fn values_are_converted_as_in_redis() {
    for (source, expected) in [
        ("return {KEYS[1], ARGV[1], true, false, -1.9, nil, 1}", "[key arg :1 Null :-1]"),
        ("return {{double=1.5}, {set={[7]=1}}}", "[Double(1.5) Set([Integer(7)])]"),
        ("return redis.call('e', 0.1, 1e8, '\\0')", "[e 0.10000000000000001 100000000 \\x00]"),
        ("local r = redis.call('mixed') return {r[1] == false, r[2].ok}", "[:1 OK]"),
        ("return redis.pcall('fail')", "-WRONGTYPE no"),
        ("return {pcall(redis.call, 'fail')}", "[Null WRONGTYPE no]"),
        ("return {xpcall(function() error('a', 0) end, string.upper)}", "[Null A]"),
        ("return {redis.error_reply('a'), redis.error_reply('-A b')}", "[-ERR a -A b]"),
        ("return redis.status_reply('FINE')", "+FINE"),
        ("return redis.sha1hex(1)", "356a192b7913b04c54574d18c28d46e6395428ab"),
        ("local t = {3, 1} table.insert(t, 1, 2) table.sort(t) return {unpack(t, 2)}", "[:2 :3]"),
    ] {
        assert_eq!(reply(source), expected, "{source}");
    }
}

#[test]
fn errors_name_the_script_and_the_line() {
    for (source, error) in [
        ("\nreturn redis.call('fail')", "WRONGTYPE no"),
        ("\nerror('a')", "ERR user_script:2: a"),
        ("\nerror({err='MY a'})", "MY a"),
        ("\nx = 1", "ERR user_script:2: Attempt to modify a readonly table"),
    ] {
        let name = digest(source.as_bytes());
        assert_eq!(reply(source), format!("-{error} script: {name}, on @user_script:2."));
    }
}

#[test]
fn endless_scripts_are_cut_off() {
    for body in [
        "spin()",
        "while true do pcall(spin) end",
        "while true do xpcall(spin, spin) end",
        "xpcall(error, spin)",
        "coroutine.wrap(spin)()",
        "while true do coroutine.resume(coroutine.create(spin)) end",
        "while true do redis.pcall('fail') end",
        "while true do string.rep('', 2^31 - 1) end",
        "pcall(string.find, text, slow)",
        "text:match(slow)",
        "text:gmatch(slow)()",
        "text:gsub(slow, '')",
        "text:rep(1e3):gsub('', ('%0'):rep(1e5))",
        "table.sort(many(('\\0'):rep(1e6)))",
        "math.max(unpack(many(('0'):rep(1e6))))",
        "bit.bor(unpack(many(('0'):rep(1e6))))",
        "cjson.decode('{' .. ('\"a\":1,'):rep(1e3):rep(4e2))",
        "local t = {} for i = 1, 40 do t = {t, t} end cjson.encode(t)",
        "while true do redis.log(redis.LOG_DEBUG, text) end",
    ] {
        let source = format!(
            "local function spin() while true do end end
             local function many(s) local t = {{}} for i = 1, 7000 do t[i] = s end return t end
             local text, slow = ('a'):rep(100), ('a*'):rep(50) .. 'b'
             {body}"
        );
        let error = show(&within(Duration::from_millis(30), &source).expect_err(body));
        assert!(error.ends_with("it computed for more than 30 ms"), "{body}: {error}");
    }
}

#[test]
fn an_error_takes_no_time_for_the_tables_in_the_globals() {
    let source = "local t = {} for i = 1, 5e4 do t[i] = i end
        for i = 1, 1e4 do rawset(_G, 'alias' .. i, t) end
        local function try() return (select(2, pcall(redis.call, 'fail'))) end
        return {try(), coroutine.wrap(try)()}";
    let reply = within(Duration::from_secs(2), source).unwrap();
    assert_eq!(show(&reply), "[WRONGTYPE no WRONGTYPE no]");
}

#[test]
fn a_chain_of_metamethods_is_cut_off_within_its_instruction() {
    let source = format!(
        "local function with(f) return setmetatable({{}}, {{__concat = f}}) end
         local slow, short = with(table.concat), with(type)
         for i = 1, 1e5 do slow[i] = 1e300 end
         return {}''",
        "slow .. short .. ".repeat(90)
    );
    let used = Budget::new(Duration::from_secs(2), Instant::now() + LONG);
    let error = show(&within(Duration::from_millis(100), &source).unwrap_err());
    assert!(error.ends_with("it computed for more than 100 ms"), "{error}");
    used.check().expect("the script ran far beyond its limit");
}

#[test]
fn tracebacks_of_caught_errors_are_freed() {
    let name = "f".repeat(20_000);
    let source = format!(
        "collectgarbage('stop')
         local {name}, garbage = redis.call, setmetatable({{}}, {{__mode = 'v'}})
         coroutine.wrap(function() garbage[1] = {{}} end)()
         for i = 1, 200 do pcall(function() {name}('fail') end) end
         return #garbage"
    );
    assert_eq!(reply(&source), ":0");
}

#[test]
fn a_script_cannot_go_on_beyond_a_limit() {
    for (source, reason) in [
        ("return ('x'):rep(1e4):rep(1e5)", "too much memory"),
        ("pcall(function() local s = 'x' while true do s = s .. s end end)", "too much memory"),
        ("local s = ('x'):rep(1e5) pcall(s.gsub, s, '.', s)", "too much memory"),
        ("local t = {} t[1] = t return t", "32 levels"),
        ("local t = {} for i = 1, 30 do t = {t, t} end return t", "2097152 bytes"),
        ("local s = ('x'):rep(1e6) redis.pcall('e', s, s, s)", "2097152 bytes"),
        ("pcall(redis.pcall, 'lost')", "no leader"),
    ] {
        let error = show(&within(LONG, source).expect_err(source));
        assert!(error.contains("cut off") && error.ends_with(reason), "{source}: {error}");
    }
}

#[test]
fn garbage_does_not_count_against_the_memory_of_a_script() {
    for kept in [0, 12] {
        let source = format!(
            "local value, kept = ('x'):rep(1e3):rep(1e3), {{}}
             for i = 1, {kept} do kept[i] = i .. value end
             for i = 1, 100 do local copy = value .. i end
             return #kept"
        );
        assert_eq!(reply(&source), format!(":{kept}"));
    }
}

#[test]
fn a_command_with_thousands_of_arguments_runs_or_cuts_its_script_off() {
    for count in [7900].into_iter().chain(7970..8000) {
        let source = format!(
            "local t = {{1}} for i = 2, {count} do t[i] = 'k' end return #redis.call('e', unpack(t))"
        );
        match within(LONG, &source) {
            Ok(words) => assert_eq!(words, Reply::Integer(count + 1)),
            Err(error) => {
                assert!(count > 7900 && show(&error).contains("7900 arguments"), "{error:?}")
            }
        }
    }
}

#[test]
fn deep_recursion_and_huge_indexes_are_errors() {
    for (source, expected) in [
        ("local function f() return 1 + f() end f()", "stack overflow"),
        ("return setmetatable({}, {__index = function(t) return t.x end}).x", "stack overflow"),
        ("string.find('', ('a?'):rep(1e5))", "pattern too complex"),
        ("unpack({}, 0, 2^31 - 1)", "out of range"),
        ("table.insert({}, -2^31, 1)", "out of range"),
    ] {
        let error = reply(source);
        assert!(error.starts_with("-ERR") && error.contains(expected), "{source}: {error}");
    }
}

#[test]
fn scripts_reach_no_files_modules_or_bytecode() {
    let names = "local t = {} for k in pairs(_G) do t[#t + 1] = k end table.sort(t) return t";
    let expected = "[ARGV KEYS _G _VERSION assert bit cjson collectgarbage coroutine error gcinfo \
        getmetatable ipairs math next pairs pcall rawequal rawget rawset redis select setmetatable \
        string table tonumber tostring type unpack xpcall]";
    assert_eq!(reply(names), expected);
    let lua = Lua::new();
    let bytecode = lua.load("return 1").into_function().unwrap().dump(false);
    for source in [bytecode, vec![b'('; 1000], vec![b' '; SOURCE_BYTES_MAX + 1]] {
        assert!(check(&source).is_err());
    }
    assert_eq!(check(b"return 1"), Ok(()));
}

#[test]
fn random_patterns_match_as_in_the_interpreter() {
    let source = r#"
        local seed, lines = 1, {}
        local function random(n) seed = seed * 16807 % 2147483647 return seed % n end
        local function some(parts, most)
          local s = ''
          for _ = 1, random(most + 1) do s = s .. parts[random(#parts) + 1] end
          return s
        end
        local items = {'a', 'b', '.', '%a', '%D', '%s', '%p', '[a-b]', '[^a]', '[]%d]', '(', ')', '()',
          '(.)', '(a*)', '*', '+', '-', '?', '^', '$', '%1', '%b()', '%f[%w]', '%', '[', ']'}
        local function all(s, p)
          local found = ''
          for a, b in s:gmatch(p) do found = found .. a .. '/' .. (b or '') .. ';' end
          return found
        end
        local function try(...)
          local r = {pcall(...)}
          return table.remove(r, 1) and table.concat(r, ',') or 'error'
        end
        for i = 1, 2000 do
          local s, p = some({'a', 'a', 'b', '1', ' ', '(', ')', '^'}, 7), some(items, 4)
          lines[i] = table.concat({s, p, try(s.find, s, p, random(13) - 6), try(s.match, s, p),
            try(all, s, p), try(s.gsub, s, p, s.upper, random(5)),
            try(s.gsub, s, p, '<%0%%%1>'), try(s.gsub, s, p, '%2', random(4) - 1)}, '|')
        end
        return lines"#;
    let lua = Lua::new();
    let expected: Vec<String> = lua.load(source).call(()).unwrap();
    let outcome = within(LONG, source);
    let Ok(Reply::Array(lines)) = &outcome else { panic!("{outcome:?}") };
    assert_eq!(lines.len(), expected.len());
    for (line, expected) in lines.iter().zip(expected) {
        assert_eq!(*line, Reply::bulk(expected));
    }
}
