-- Prepares a new interpreter, and returns the function that runs a script in it.
--
-- The time limit is checked between instructions. So every function in C that can catch the error, or can run for
-- long without an instruction, is replaced here. The script may change any global, so only locals are used later.
--
-- An interpreter is reused after the scripts that `confined.rs` accepts. For that, no function may give a script a
-- table that outlives its run, and the function at the end has to reset all state that a script can change.
local check, describe, current_line, search, replace = ...
local G, string, table, math, coroutine, redis = _G, string, table, math, coroutine, redis
local error, pcall, xpcall, select, unpack, rawget = error, pcall, xpcall, select, unpack, rawget
local type, tonumber, tostring, setmetatable = type, tonumber, tostring, setmetatable
local sub, rep, floor, modf = string.sub, string.rep, math.floor, math.modf
local concat, insert, remove, sort = table.concat, table.insert, table.remove, table.sort
local create, wrap, resume = coroutine.create, coroutine.wrap, coroutine.resume

-- More elements than fit into the memory of a script.
local INDEX_MAX = 2 ^ 21

-- For each error, mlua searches all tables in the globals of the thread for the names of functions, without the time
-- limit. Scripts are given the real globals when they are compiled.
setfenv(0, {})

-- Only userdata has finalizers, which run without the time limit, and only newproxy creates it.
dofile, loadfile, load, loadstring, getfenv, setfenv, newproxy, print = nil
string.dump, string.gfind, table.foreach, table.foreachi = nil

local function integer(value, default)
  local number = value == nil and default or tonumber(value)
  if not number or number ~= number then error("bad argument (number expected, got " .. type(value) .. ")", 3) end
  return (modf(number))
end

local function text(value)
  local kind = type(value)
  if kind ~= "string" and kind ~= "number" then error("bad argument (string expected, got " .. kind .. ")", 3) end
  return kind == "string" and value or value .. ""
end

-- Errors

local function caught(ok, ...)
  check()
  if ok then return ok, ... end
  return ok, describe((...)) or (...)
end

-- In Redis, pcall alone turns an error table into its text.
local function as_text(ok, ...)
  if ok or type((...)) ~= "table" then return ok, ... end
  return ok, rawget((...), "err") or (...)
end

function G.pcall(...) return as_text(caught(pcall(...))) end
function coroutine.resume(...) return caught(resume(...)) end

-- A real handler would be called from the hook that checks the limit, where hooks are off.
local function handled(handler, ok, ...)
  if ok then return ok, ... end
  return ok, (select(2, caught(pcall(handler, ...))))
end

function G.xpcall(body, handler) return handled(handler, caught(pcall(body))) end

-- Each coroutine counts its instructions from zero.
function coroutine.create(body) check() return create(body) end
function coroutine.wrap(body) check() return wrap(body) end

-- Tables. One with holes can have a length of billions.

local function index(number)
  if number < -INDEX_MAX or number > INDEX_MAX then error("table index out of range", 3) end
  return number
end

-- Each further argument would leave room for one result less.
function G.unpack(list, ...)
  local first, last = ...
  index(integer(first, 1))
  index(integer(last, #list))
  return unpack(list, ...)
end

function table.insert(list, ...)
  index(#list)
  if select("#", ...) == 2 then index(integer((...))) end
  return insert(list, ...)
end

function table.remove(list, position)
  index(#list)
  return remove(list, position)
end

function table.sort(list, less)
  index(#list)
  return sort(list, function(a, b)
    if less then return (less(a, b)) end
    return a < b
  end)
end

-- These functions parse any number of strings as numbers. The same work is first done where it can be cut off.
local function metered(original)
  return function(...)
    local count = select("#", ...)
    if count > 4 then
      local arguments = { ... }
      for i = 1, count do tonumber(arguments[i]) end
    end
    return original(...)
  end
end

math.min, math.max = metered(math.min), metered(math.max)
string.char, string.format = metered(string.char), metered(string.format)

-- These walk a whole table or heap. As the metamethod `__concat`, one instruction can call them a hundred times.
local function checked(original)
  return function(...) check() return original(...) end
end

table.concat, table.maxn, G.collectgarbage = checked(concat), checked(table.maxn), checked(collectgarbage)

-- Strings

function string.rep(s, count)
  s, count = text(s), integer(count)
  if s == "" or count <= 0 then return "" end
  if count >= 2 ^ 31 then error("not enough memory", 0) end
  return rep(s, count)
end

local function offset(s, position)
  if position < 0 then position = #s + position + 1 end
  return position < 1 and 0 or position > #s and #s or position - 1
end

local function captures(s, first, last, ...)
  if not first then return nil end
  if ... then return ... end
  return sub(s, first, last)
end

function string.find(s, pattern, position, plain)
  s, pattern = text(s), text(pattern)
  plain = plain or not search(pattern, "[$^*+?.([%%-]", 0)
  return search(s, pattern, offset(s, integer(position, 1)), plain)
end

function string.match(s, pattern, position)
  s = text(s)
  return captures(s, search(s, text(pattern), offset(s, integer(position, 1))))
end

function string.gmatch(s, pattern)
  s, pattern = text(s), text(pattern)
  if sub(pattern, 1, 1) == "^" then pattern = "%" .. pattern end
  local from = 0
  local function advance(first, last, ...)
    if not first then return end
    from = last < first and first or last
    return captures(s, first, last, ...)
  end
  return function() return advance(search(s, pattern, from)) end
end

function string.gsub(s, pattern, replacement, most)
  s, pattern = text(s), text(pattern)
  most = integer(most, #s + 1)
  if most > 1 and sub(pattern, 1, 1) == "^" then most = 1 end
  local kind = type(replacement)
  if kind ~= "function" and kind ~= "table" then return replace(s, pattern, text(replacement), most) end
  local look_up = kind == "function" and replacement or function(key) return replacement[key] end
  local parts, count, copied, from = {}, 0, 0, 0
  local function substitute(first, last, ...)
    if not first then return false end
    local new = look_up(captures(s, first, last, ...)) or sub(s, first, last)
    count = count + 1
    parts[count] = sub(s, copied + 1, first - 1) .. text(new)
    copied, from = last, last < first and first or last
    return true
  end
  while count < most and substitute(search(s, pattern, from)) do end
  return concat(parts) .. sub(s, copied + 1), count
end

-- The generator of the C library is shared by the whole process. This one is lrand48 of POSIX, so a seed gives the
-- same numbers as in Redis. Its state has two halves of 24 bits, whose products are exact.

local HALF, upper, lower = 2 ^ 24, 0, 0

local function set_seed(number)
  upper, lower = floor(number / 256), number % 256 * 65536 + 0x330E
end

function math.randomseed(number) set_seed(integer(number) % 2 ^ 32) end

function math.random(low, high)
  local product = lower * 0xECE66D + 11
  upper, lower = (upper * 0xECE66D + lower * 0x5DE + floor(product / HALF)) % HALF, product % HALF
  local fraction = (upper * 128 + floor(lower / 2 ^ 17)) % 2147483647 / 2147483647
  if low == nil then return fraction end
  if high == nil then low, high = 1, low end
  low, high = integer(low), integer(high)
  if low > high then error("bad argument to 'random' (interval is empty)", 2) end
  return low + floor(fraction * (high - low + 1))
end

-- Redis

local MISUSED = "ERR wrong number or type of arguments"

function redis.status_reply(status, ...)
  if type(status) ~= "string" or select("#", ...) > 0 then return { err = MISUSED } end
  return { ok = status }
end

function redis.error_reply(message, ...)
  if type(message) ~= "string" or select("#", ...) > 0 then return { err = MISUSED } end
  if sub(message, 1, 1) == "-" then message = sub(message, 2) end
  return { err = search(message, " ", 0, true) and message or "ERR " .. message }
end

function redis.setresp(version)
  if version ~= 2 then error("scripts receive replies only as in RESP2", 2) end
end

-- Older scripts ask for their effects to be replicated, which is always so.
function redis.replicate_commands() return true end

-- Only globals that exist can be assigned later.
G.KEYS, G.ARGV = {}, {}

setmetatable(G, {
  __index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end,
  __newindex = function() error("Attempt to modify a readonly table", 2) end,
  __metatable = false,
})

-- Garbage counts against the memory limit, and the incremental collector falls behind large strings. With these values
-- it runs a whole cycle whenever the memory has grown by half.
collectgarbage("setstepmul", 0)
collectgarbage("setpause", 150)

return function(script, keys, arguments, raising, returning, seed)
  G.KEYS, G.ARGV, redis.call, redis.pcall = keys, arguments, raising, returning
  set_seed(seed)
  local line
  local ok, result = xpcall(script, function(failure)
    line = current_line()
    return failure
  end)
  return ok, result, line
end
