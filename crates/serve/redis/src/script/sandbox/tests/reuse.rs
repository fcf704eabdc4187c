//! Interpreters are reused, and nothing passes from one run to the next.

use super::super::budget::Budget;
use super::super::confined::{LIBRARIES, is_confined};
use super::super::pool::{INTERPRETERS_MAX, POOL_BYTES_MAX, Pool};
use super::super::run_with;
use super::{LONG, call_of, execute, reply, show};
use mlua::Lua;
use std::time::{Duration, Instant};

/// Describes all that a confined script can see of the things that [`CHANGES`] change.
const PROBE: &str = "return {
    KEYS, ARGV, type(1), string.len('ab'), ('ab'):upper(), math.pi > 3, bit.bor(1, 2),
    string.x == nil, ('').x == nil, math[1] == nil, table.x == nil, coroutine.x == nil,
    (pcall(function() return ('')() end)),
    redis.call('e'), redis.pcall('e'), redis.LOG_WARNING, type(cjson.null),
    cjson.encode({{1 / 3}}), cjson.decode('[[0x1]]'), {cjson.encode_sparse_array()},
    cjson.encode_invalid_numbers(), cjson.encode_keep_buffer(),
}";

/// Scripts that change something, and return 1 if they see their change.
const CHANGES: &[&str] = &[
    "rawset(_G, 'x', 1) return x",
    "_G.type = nil return rawget(_G, 'type') == nil",
    "type = 1 return type",
    "local function f() type = 1 end f() return type",
    "string = {x = 1} return string.x",
    "string.x = 1 return ('').x",
    "function string.len() return 1 end return string.len('ab')",
    "local s = string s.upper = nil return ('').upper == nil",
    "local t = {string} t[1].x = 1 return string.x",
    "local s = KEYS[2] or string s.x = 1 return string.x",
    "local function f() return table end f().x = 1 return table.x",
    "local m = math local pi = m.pi m.pi = 1 return math.pi",
    "rawset(string, 'x', 1) return string.x",
    "pcall(rawset, coroutine, 'x', 1) return coroutine.x",
    "setmetatable(table, {__index = {x = 1}}) return table.x",
    "getmetatable('').__index.x = 1 return string.x",
    "getmetatable('').__index = {x = 1} return ('').x",
    "getmetatable('').__call = function() return 1 end return ('')()",
    "table.insert(math, 1) return math[1]",
    "math[1], math[2], math[3] = 3, 2, 1 table.sort(math) table.remove(math) return math[1]",
    "coroutine.wrap(function() string.x = 1 coroutine.yield() end)() return string.x",
    "local call = redis.call redis.call = function() return #call('a') end return redis.call()",
    "redis.LOG_WARNING, bit.bor, cjson.null = 1 return redis.LOG_WARNING",
    "KEYS[1], ARGV[2] = 1, redis.call setmetatable(KEYS, {__index = error}) return KEYS[1]",
    "cjson.encode_sparse_array(true, 1, 1) return (cjson.encode_sparse_array())",
    "cjson.encode_max_depth(1) cjson.decode_max_depth(1) return cjson.encode_number_precision(1)",
    "cjson.decode_invalid_numbers(false) return cjson.encode_invalid_numbers(true)",
    "return not cjson.encode_keep_buffer(false)",
];

fn run_within(pool: &Pool, user: &str, cpu_time: Duration, source: &str) -> String {
    let budget = Budget::new(cpu_time, Instant::now() + LONG);
    let (Ok(reply) | Err(reply)) =
        run_with(pool, &Some(user.into()), &call_of(source), budget, &mut execute);
    show(&reply)
}

fn run_as(pool: &Pool, user: &str, source: &str) -> String {
    run_within(pool, user, LONG, source)
}

/// Removes the interpreters of `user`, and returns how many scripts each had compiled.
fn drain(pool: &Pool, user: &str) -> Vec<usize> {
    std::iter::from_fn(|| pool.take(&Some(user.into()))).map(|idle| idle.script_count()).collect()
}

#[test]
fn one_interpreter_serves_the_scripts_of_a_user_on_any_thread() {
    let pool = Pool::new();
    for source in ["return 1", "return 2", "return 1", "string.x = 1", "return 2"] {
        std::thread::scope(|scope| scope.spawn(|| run_as(&pool, "a", source)).join().unwrap());
    }
    assert_eq!(drain(&pool, "a"), [3]);
}

#[test]
fn users_share_no_interpreter() {
    let pool = Pool::new();
    for (user, source) in [("a", "return 1"), ("b", "return 2"), ("a", "return 3")] {
        run_as(&pool, user, source);
    }
    assert!(pool.take(&None).is_none());
    assert_eq!(drain(&pool, "a"), [2]);
    assert_eq!(drain(&pool, "b"), [1]);
}

#[test]
fn a_script_sees_its_changes_and_no_later_run_does() {
    let pool = Pool::new();
    let pristine = run_as(&pool, "a", PROBE);
    assert!(pristine.starts_with("[[key] [arg] number"), "{pristine}");
    for source in CHANGES {
        for _ in 0..2 {
            assert_eq!(run_as(&pool, "a", source), ":1", "{source}");
        }
        for user in ["a", "b"] {
            assert_eq!(run_as(&pool, user, PROBE), pristine, "{source}");
        }
    }
    assert_eq!(drain(&pool, "a"), [CHANGES.len() + 1]);
}

#[test]
fn a_script_does_not_find_what_it_has_left_itself() {
    let pool = Pool::new();
    for source in [
        "local n = 0 local function count() n = n + 1 end count() return n",
        "local kept = ARGV[2] ARGV[2] = redis.call return kept == nil",
        "local kept = rawget(_G, 'kept') rawset(_G, 'kept', redis.call) return kept == nil",
        "local kept = string.kept string.kept = coroutine.create(function() end) return not kept",
        "return collectgarbage('setpause', 1000) == 150 and collectgarbage('setstepmul', 1) == 0",
    ] {
        for _ in 0..3 {
            assert_eq!(run_as(&pool, "a", source), ":1", "{source}");
        }
    }
}

#[test]
fn a_stopped_collector_works_in_the_next_run() {
    let pool = Pool::new();
    run_as(&pool, "a", "collectgarbage('stop')");
    let source = "local s = ('x'):rep(1e3):rep(1e3) for i = 1, 50 do local t = s .. i end return 1";
    assert_eq!(run_as(&pool, "a", source), ":1");
}

#[test]
fn a_seed_holds_for_one_run() {
    let pool = Pool::new();
    let (seeded, numbers) = ("math.randomseed(7)", "return {math.random(1e9), math.random(1e9)}");
    let after_seed = || {
        run_as(&pool, "a", seeded);
        run_as(&pool, "a", numbers)
    };
    assert_ne!(after_seed(), after_seed());
    let both = format!("{seeded} {numbers}");
    assert_eq!(run_as(&pool, "a", &both), run_as(&pool, "a", &both));
}

#[test]
fn each_run_has_its_own_limits() {
    let pool = Pool::new();
    for source in ["while true do end", "coroutine.wrap(function() while true do end end)()"] {
        assert_eq!(run_as(&pool, "a", "return 1"), ":1");
        let error = run_within(&pool, "a", Duration::from_millis(30), source);
        assert!(error.ends_with("it computed for more than 30 ms"), "{source}: {error}");
    }
    assert_eq!(run_as(&pool, "a", "return 1"), ":1");
    let late = Budget::new(LONG, Instant::now());
    let outcome = run_with(&pool, &Some("a".into()), &call_of("return 1"), late, &mut execute);
    assert!(show(&outcome.unwrap_err()).ends_with("it did not end in time"));
}

#[test]
fn an_interpreter_is_dropped_after_an_error_a_cut_off_or_growth() {
    let pool = Pool::new();
    for source in [
        "error('a')",
        "redis.call('fail')",
        "pcall(redis.call, 'lost')",
        "ARGV[1] = ('x'):rep(2e6)",
    ] {
        run_as(&pool, "a", "return 1");
        run_as(&pool, "a", source);
        assert!(drain(&pool, "a").is_empty(), "{source}");
    }
}

#[test]
fn compiled_scripts_count_as_growth() {
    let (pool, comment) = (Pool::new(), "-".repeat(60_000));
    for number in 0..30 {
        assert_eq!(run_as(&pool, "a", &format!("return {number} {comment}")), format!(":{number}"));
    }
    assert!(drain(&pool, "a").iter().all(|scripts| *scripts < 18));
}

#[test]
fn compiled_scripts_leave_room_for_the_arguments_of_a_command() {
    let pool = Pool::new();
    for number in 0..300 {
        run_as(&pool, "a", &format!("return {number}"));
    }
    let source = "local t = {} for i = 1, 7900 do t[i] = 'k' end return #redis.call(unpack(t))";
    assert_eq!(run_as(&pool, "a", source), ":7900");
}

#[test]
fn the_pool_keeps_the_latest_interpreters_within_its_limits() {
    let large = 200_000;
    for (bytes, most) in [(0, INTERPRETERS_MAX), (large, POOL_BYTES_MAX / large)] {
        let (pool, source) = (Pool::new(), format!("ARGV[1] = ('x'):rep({bytes})"));
        let users: Vec<String> = (0..most + 5).map(|user| user.to_string()).collect();
        for user in &users {
            run_as(&pool, user, &source);
        }
        let kept: Vec<usize> = users.iter().map(|user| drain(&pool, user).len()).collect();
        assert!(kept.is_sorted() && kept[4] == 0 && kept[most + 4] == 1, "{kept:?}");
    }
}

#[test]
fn usual_scripts_are_confined() {
    let lua = Lua::new();
    let constants: String = (0..300).map(|number| format!("t[1] = {number} ")).collect();
    let long = format!("local t = {{}} {constants} return math.floor(1.5)");
    for source in [
        PROBE,
        long.as_str(),
        "local n = redis.call('incrby', KEYS[1], ARGV[1])
         if n == tonumber(ARGV[1]) then redis.call('pexpire', KEYS[1], ARGV[2]) end
         return {n, redis.call('pttl', KEYS[1])}",
        "local call, t = redis.call, setmetatable({a = true, b = nil}, {})
         local function add(...) table.insert(t, math.max(...)) rawset(t, 'c', cjson.null) end
         for i, key in ipairs(KEYS) do t[key] = string.format('%d', i) add(i) end",
    ] {
        let bytecode = lua.load(source).into_function().unwrap().dump(false);
        assert!(is_confined(&bytecode), "{source}");
        assert!(!is_confined(&bytecode[..bytecode.len() - 1]), "{source}");
    }
}

/// The decision which scripts are confined relies on this.
#[test]
fn no_library_leads_to_another_table() {
    for name in LIBRARIES {
        let source = format!(
            "for field, value in pairs({name}) do
               if type(value) == 'table' or type(value) == 'thread' then return field end
             end
             return getmetatable({name}) == nil"
        );
        assert_eq!(reply(&source), ":1", "{name}");
    }
}
