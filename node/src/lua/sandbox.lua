-- Prepares what scripts see. The arguments are the functions that are written in Rust, the table of
-- compiled functions, and the table that libraries see while they are loaded.
--
-- A script must not change what other scripts see. So each table of a library is hidden behind an
-- empty one: a read reaches the hidden table, and a write is an error.
local native, compiled, library = ...
local globals, hidden = _G, {}
local byte, concat, error, getmetatable, insert, loadstring, match, next, pairs, pcall, rawget, rawset, select,
  setmetatable, sub, tonumber, tostring, type, unpack, xpcall, collectgarbage, clock, resume =
  string.byte, table.concat, error, getmetatable, table.insert, loadstring, string.match, next, pairs, pcall,
  rawget, rawset, select, setmetatable, string.sub, tonumber, tostring, type, unpack, xpcall, collectgarbage,
  os.clock, coroutine.resume
local READONLY = 'Attempt to modify a readonly table'

local function refuse()
  error(READONLY, 2)
end

local function protect(t)
  local outer = {}
  hidden[outer] = t
  return setmetatable(outer, {__index = t, __newindex = refuse, __metatable = false})
end

local function missing(_, name)
  error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
end

local function copy(t)
  local new = {}
  for key, value in next, t do new[key] = value end
  return new
end

-- An error of a Rust function is a userdata. Scripts get a string or a table instead.
local function value_of(e)
  if type(e) == 'userdata' then return native.value_of(e) end
  if type(e) == 'string' and sub(e, 1, 8) == 'sandbox:' then return match(e, '^sandbox:%d+: (.*)$') or e end
  return e
end

local function settle(ok, ...)
  if ok then return true, ... end
  local e = value_of((...))
  local text = type(e) == 'table' and e.err
  return false, (type(text) == 'string' or type(text) == 'number') and text or e
end

function globals.pcall(...) return settle(pcall(...)) end

-- The handler runs when the error has left its function. Earlier, the server could not end a handler
-- that takes long.
local function handle(handler, ok, ...)
  if ok then return true, ... end
  local handled, result = pcall(handler, value_of((...)))
  if handled then return false, result end
  value_of(result)
  return false, 'error in error handling'
end

function globals.xpcall(f, handler) return handle(handler, pcall(f)) end

function globals.next(t, key) return next(hidden[t] and copy(hidden[t]) or t, key) end

function globals.pairs(t) return pairs(hidden[t] and copy(hidden[t]) or t) end

function globals.rawget(t, key) return rawget(hidden[t] or t, key) end

function globals.rawset(t, key, value)
  if hidden[t] then error(READONLY, 0) end
  return rawset(t, key, value)
end

function globals.setmetatable(t, meta)
  if hidden[t] then error(READONLY, 0) end
  return setmetatable(t, meta)
end

function table.insert(t, ...)
  if hidden[t] then error(READONLY, 0) end
  return insert(t, ...)
end

-- Without this check, the original may write beyond its stack.
function globals.unpack(t, first, last)
  -- Each argument leaves room for one result less.
  if first == nil and last == nil then return unpack(t) end
  if type(t) == 'table' then
    local from, to = tonumber(first or 1), tonumber(last or #t)
    if from and to and not (to - from < 8000) then error('too many results to unpack', 2) end
  end
  return unpack(t, first, last)
end

-- Lua does not check compiled code, so it is refused. The name must be a string that the caller
-- keeps, and has no zero bytes: only then the collector does not free it too early.
function globals.loadstring(code, name)
  if type(code) ~= 'string' then return loadstring(code) end
  if byte(code) == 27 then return nil, 'bad header in precompiled chunk' end
  return loadstring(code, match(name and tostring(name) or sub(code, 1, 100), '^%Z*'))
end

function globals.load(read, name)
  local parts = {}
  for part in read do
    if part == '' then break end
    parts[#parts + 1] = part
  end
  return globals.loadstring(concat(parts), name or '=(load)')
end

function globals.collectgarbage(what, n)
  if what == 'count' then return collectgarbage(what) end
  if what == nil or what == 'collect' or what == 'step' then
    native.look()
    return collectgarbage(what, n)
  end
  return 0
end

-- Garbage is collected at once, and not in steps. Steps are so short that a script could fill its
-- memory with large strings meanwhile.
collectgarbage('setstepmul', 0)

local function settle_resume(ok, ...)
  if ok then return true, ... end
  return false, value_of((...))
end

function coroutine.resume(...) return settle_resume(resume(...)) end

function string.gmatch(s, pattern)
  local gmatch, at = native.next_match, 1
  local function advance(_, after, ...)
    at = after or at
    return ...
  end
  return function() return advance(gmatch(s, pattern, at)) end
end

-- Replaces matches by what a function returns, or by what a table has for them.
local function replace(s, pattern, new, most)
  local parts, count, at, is_anchored = {}, 0, 1, sub(pattern, 1, 1) == '^'
  if is_anchored then pattern = sub(pattern, 2) end
  local function take(from, after, ...)
    if not from then return end
    if type(new) == 'table' then return from, after, new[(...)] end
    return from, after, (new(...))
  end
  while count < most and at <= #s + 1 do
    local from, after, text = take(native.next_match(s, pattern, at, is_anchored))
    if not from then break end
    if not text then
      text = sub(s, from, after - 1)
    elseif type(text) ~= 'string' and type(text) ~= 'number' then
      error('invalid replacement value (a ' .. type(text) .. ')', 3)
    end
    count = count + 1
    parts[#parts + 1] = sub(s, at, from - 1)
    parts[#parts + 1] = text
    at = after
    if after == from then
      -- An empty match does not move on by itself.
      parts[#parts + 1] = sub(s, from, from)
      at = at + 1
    end
    if is_anchored then break end
  end
  parts[#parts + 1] = sub(s, at)
  return concat(parts), count
end

local gsub = native.string.gsub
function native.string.gsub(s, pattern, new, most)
  if type(new) == 'function' or type(new) == 'table' then
    -- The original checks the text, and makes a string of a number.
    if type(s) ~= 'string' then s = gsub(s, pattern, '', 0) end
    return replace(s, pattern, new, tonumber(most or 1 / 0))
  end
  return gsub(s, pattern, new, most)
end

function library.register_function(...)
  local id, f = native.register(...)
  compiled[id] = f
end

string.gfind = string.gmatch
for name, f in next, native.string do string[name] = f end
for name, f in next, native.math do math[name] = f end
for _, name in next, {'dofile', 'getfenv', 'loadfile', 'newproxy', 'print', 'setfenv'} do globals[name] = nil end
globals.os = {clock = clock}
globals.redis = native.redis
-- Scripts and stored functions of Valkey use this name.
globals.server = native.redis
for _, name in next, {'bit', 'cjson', 'cmsgpack', 'struct'} do globals[name] = native[name] end
for name, t in pairs(copy(globals)) do
  if type(t) == 'table' and t ~= globals then globals[name] = protect(t) end
end
getmetatable('').__metatable = protect({__index = globals.string})

local outer = {}
local meta = {__index = globals, __newindex = refuse, __metatable = protect({__index = missing})}
hidden[outer], globals._G = globals, outer
setmetatable(outer, meta)
setmetatable(globals, {__index = missing})
library = protect(setmetatable(library, {__index = missing}))
library = setmetatable({redis = library, server = library}, {__index = missing})

-- Runs a compiled script. It reads its arguments from global variables.
local function run_script(id, keys, argv)
  globals.KEYS, globals.ARGV = keys, argv
  return xpcall(compiled[id], native.note)
end

-- Runs a function of a library. It gets its arguments as parameters.
local function run_function(id, keys, argv)
  local f = compiled[id]
  return xpcall(function() return f(keys, argv) end, native.note)
end

-- Runs the code of a library.
local function load_library(f)
  return xpcall(f, native.note)
end

-- Drops what the last script has got, which may be large.
local function forget_arguments()
  globals.KEYS, globals.ARGV = nil, nil
end

-- While a library is loaded, its code sees only the functions that register others.
local function set_loading(loads)
  meta.__index = loads and library or globals
end

return outer, run_script, run_function, load_library, set_loading, forget_arguments
