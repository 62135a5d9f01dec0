//! Scripts and their results. The expected replies are those of Redis 7.0.15, where it does not
//! crash.

use super::*;

thread_local! {
    /// Why the running script has to end.
    static END: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// A server with a few commands.
struct Fake;

impl Host for Fake {
    fn command(&self, request: Args<'_>, reply: &mut Reply) -> Result<(), String> {
        match &request[0] {
            b"echo" => reply.bulk(&request[1]),
            b"ok" => reply.ok(),
            b"fail" => reply.error("-WRONGTYPE it is wrong"),
            b"null" => reply.null(),
            b"list" => {
                reply.array(3);
                reply.int(1);
                reply.null();
                reply.bulk(b"\xff");
            }
            b"map" => {
                reply.map(1);
                reply.bulk("field");
                reply.double(1.5);
            }
            b"size" => reply.len(request.len()),
            b"end" => END.set(Some("Script killed by user with SCRIPT KILL...")),
            _ => return Err("Unknown Redis command called from script".into()),
        }
        Ok(())
    }

    fn may_run(&self, request: Args<'_>) -> Option<bool> {
        (&request[0] == b"echo").then_some(true)
    }

    fn set_destinations(&self, _: bool, _: bool) {}

    fn log(&self, _: Level, _: &[u8]) {}

    fn register(&self, _: u64, function: Registration) -> Result<(), &'static str> {
        if function.name == b"taken" { Err("Function already exists in the library") } else { Ok(()) }
    }

    fn look(&self) -> Option<&'static str> {
        END.get()
    }
}

fn machine() -> Vm {
    Vm::new(&Fake, false, "7.0.15").expect("a virtual machine")
}

fn run_with(vm: &Vm, code: &str, protocol: Protocol) -> String {
    let mut reply = Reply::new(protocol);
    match vm.compile(code.as_bytes()) {
        Ok(id) => {
            let (keys, argv) = (OwnedArgs::new(["k1", "k2"]), OwnedArgs::new([&b"a1"[..], b"\xfe"]));
            vm.run(id, "SHA", keys.args(), argv.args(), &mut reply);
            vm.forget(id);
        }
        Err(e) => reply.error(e),
    }
    String::from_utf8_lossy(reply.pending()).trim_end().replace("\r\n", " ")
}

fn check(cases: &[(&str, &str)]) {
    let vm = machine();
    for (code, expected) in cases {
        assert_eq!(run_with(&vm, code, Protocol::Resp2), *expected, "{code}");
    }
}

#[test]
fn lua_values_become_replies() {
    check(&[
        ("return {1,2,nil,4}", "*2 :1 :2"),
        ("return {ok='a\\r\\nb'}", "+a  b"),
        ("return {err='a\\r\\nb', ok='y'}", "-a  b"),
        ("return {err=5}", "*0"),
        ("return {double=3.5}", "$3 3.5"),
        ("return {double='3.5'}", "*0"),
        ("return {map={a=1}}", "*2 $1 a :1"),
        ("return {set={a=true}}", "*1 $1 a"),
        ("return {big_number='123'}", "$3 123"),
        ("return {verbatim_string={format='txt',string='abc'}}", "$3 abc"),
        ("return 3.99", ":3"),
        ("return -3.99", ":-3"),
        ("return 1e300", ":-9223372036854775808"),
        ("return 0/0", ":-9223372036854775808"),
        ("return 2^53", ":9007199254740992"),
        ("return true", ":1"),
        ("return false", "$-1"),
        ("return", "$-1"),
        ("return {function() end, 1}", "*2 $-1 :1"),
        ("return KEYS", "*2 $2 k1 $2 k2"),
        ("return {ARGV[1], #ARGV[2]}", "*2 $2 a1 :1"),
        ("return _G", "*0"),
    ]);
    let vm = machine();
    for (code, expected) in [
        ("return {double=3.5}", ",3.5"),
        ("return {map={a=1}}", "%1 $1 a :1"),
        ("return {verbatim_string={format='t',string='abc'}}", "=7 t  :abc"),
        ("redis.setresp(3) return false", "#f"),
        ("return false", "_"),
    ] {
        assert_eq!(run_with(&vm, code, Protocol::Resp3), expected, "{code}");
    }
}

#[test]
fn replies_of_commands_become_lua_values() {
    check(&[
        ("return redis.call('echo', 'x')", "$1 x"),
        ("return redis.call('echo', 10)", "$2 10"),
        ("return redis.call('echo', 0.1)", "$3 0.1"),
        ("return redis.call('ok').ok", "$2 OK"),
        ("return redis.call('null') == false", ":1"),
        ("local l = redis.call('list') return {#l, l[2] == false, #l[3]}", "*3 :3 :1 :1"),
        ("return redis.call('map')", "*2 $5 field $3 1.5"),
        ("redis.setresp(3) return tostring(redis.call('map').map.field.double)", "$3 1.5"),
        ("redis.setresp(3) return redis.call('null') == nil", ":1"),
        ("local t = {} for i = 1, 7000 do t[i] = 'x' end return redis.call('size', unpack(t))", ":7001"),
    ]);
}

#[test]
fn errors_say_where_they_happened() {
    check(&[
        (
            "return redis.call('foo')",
            "-ERR Unknown Redis command called from script script: SHA, on @user_script:1.",
        ),
        ("\n\nredis.call('fail')", "-WRONGTYPE it is wrong script: SHA, on @user_script:3."),
        ("return redis.pcall('fail')", "-WRONGTYPE it is wrong"),
        ("return {pcall(redis.call, 'fail')}", "*2 $-1 $21 WRONGTYPE it is wrong"),
        (
            "return redis.call()",
            "-ERR Please specify at least one argument for this redis lib call script: SHA, on @user_script:1.",
        ),
        (
            "return redis.call({})",
            "-ERR Lua redis lib command arguments must be strings or integers script: SHA, on @user_script:1.",
        ),
        (
            "local x; return x.y",
            "-ERR user_script:1: attempt to index local 'x' (a nil value) script: SHA, on @user_script:1.",
        ),
        ("error('boom')", "-ERR user_script:1: boom script: SHA, on @user_script:1."),
        ("error('boom', 0)", "-ERR boom script: SHA, on @user_script:1."),
        ("error({err='My thing'})", "-My thing script: SHA, on @user_script:1."),
        ("error()", "-ERR nil script: SHA, on @user_script:1."),
        (
            "for _ in pairs(nil) do end",
            "-ERR user_script:1: bad argument #1 to 'pairs' (table expected, got nil) script: SHA, on @user_script:1.",
        ),
        (
            "return cjson.encode(function() end)",
            "-ERR user_script:1: Cannot serialise function: type not supported script: SHA, on @user_script:1.",
        ),
        ("bad syntax", "-ERR user_script:1: '=' expected near 'syntax'"),
        ("return redis.error_reply('x')", "-ERR x"),
        ("return redis.error_reply('-x y')", "-x y"),
        ("return redis.error_reply()", "-ERR wrong number or type of arguments"),
        ("return redis.status_reply('MY_OK x')", "+MY_OK x"),
        (
            "return redis.acl_check_cmd('x')",
            "-ERR Invalid command passed to redis.acl_check_cmd() script: SHA, on @user_script:1.",
        ),
        (
            "return {coroutine.resume(coroutine.create(function() redis.call('fail') end))}",
            "*2 $-1 -WRONGTYPE it is wrong",
        ),
    ]);
}

#[test]
fn scripts_cannot_change_what_others_see() {
    let readonly = "-ERR user_script:1: Attempt to modify a readonly table script: SHA, on @user_script:1.";
    let plain = "-ERR Attempt to modify a readonly table script: SHA, on @user_script:1.";
    let missing = |name: &str| {
        format!(
            "-ERR user_script:1: Script attempted to access nonexistent global variable '{name}' script: SHA, on \
             @user_script:1."
        )
    };
    check(&[
        ("x = 1", readonly),
        ("redis.call = 1", readonly),
        ("_G = {}", readonly),
        ("KEYS = {}", readonly),
        ("string.x = 1", readonly),
        ("getmetatable('').__index = 1", readonly),
        ("getmetatable(_G).__index = 1", readonly),
        ("rawset(_G, 'x', 1)", plain),
        ("setmetatable(_G, {})", plain),
        ("setmetatable(redis, {})", plain),
        ("table.insert(redis, 'x')", plain),
        ("return x", &missing("x")),
        ("return print", &missing("print")),
        ("return loadfile", &missing("loadfile")),
        ("return require", &missing("require")),
        ("return io", &missing("io")),
        ("return getfenv", &missing("getfenv")),
        ("return redis.foo", "$-1"),
        ("return rawget(_G, 'x')", "$-1"),
        ("return type(rawget(_G, 'redis'))", "$5 table"),
        ("return os.clock() >= 0 and os.time == nil", ":1"),
        ("local n = 0 for _ in pairs(bit) do n = n + 1 end return n", ":12"),
        ("cjson.encode_max_depth(1) math.randomseed(1) redis.setresp(3)", "$-1"),
        ("return {cjson.encode({{1}}), math.random() ~= math.random()}", "*2 $5 [[1]] :1"),
        ("return loadstring(string.dump(function() end))", "$-1"),
        ("return loadstring('return ...')(7)", ":7"),
        ("return load(function() end)()", "$-1"),
    ]);
}

#[test]
fn scripts_cannot_bring_the_server_down() {
    on_a_large_stack(|| {
        let vm = machine();
        vm.state.memory_limit.set(32 << 20);
        for (code, expected) in [
            (
                "local s = string.rep('x', 10^6) for i = 1, 200 do local t = s .. i end return 'garbage'",
                "garbage",
            ),
            ("local function f() return 1 + f() end f()", "stack overflow"),
            ("return #string.rep('x', 2^32)", "not enough memory"),
            ("return string.rep('', 2^52)", "$0"),
            ("local t = {} while true do t[#t + 1] = {} end", "not enough memory"),
            ("local r = string.rep local a, b, c = r('a', 2e7), r('b', 2e7), r('c', 1)", "not enough memory"),
            ("return cjson.decode('[' .. string.rep('[],', 10^6) .. '1]')", "not enough memory"),
            (
                "return cmsgpack.unpack('\\221\\0\\15\\66\\64' .. string.rep('\\144', 10^6))",
                "not enough memory",
            ),
            // Each of many nested arrays announces as many elements as there are bytes.
            (
                "return cmsgpack.unpack(string.rep('\\221\\0\\1\\0\\0', 900) .. string.rep('\\1', 2^16))",
                "Missing bytes",
            ),
            (
                "return cmsgpack.unpack(string.rep('\\1', 10^6))",
                "stack overflow (in function mp_unpack_full)",
            ),
            (
                "return struct.unpack(string.rep('b', 10^6), string.rep('b', 10^6))",
                "stack overflow (too many results)",
            ),
            ("return unpack({}, -1, 1e9)", "too many results to unpack"),
            ("return unpack({}, 0/0, 2^31 - 1)", "too many results to unpack"),
            ("return 'fine'", "fine"),
        ] {
            let reply = run_with(&vm, code, Protocol::Resp2);
            assert!(reply.contains(expected), "{code}: {reply:.200}");
        }
    });
}

/// Runs `f` in a thread with room for unoptimised code. `tests/scripts.rs` tries the server's own stack.
fn on_a_large_stack(f: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(32 << 20).spawn(f);
    thread.expect("a thread").join().expect("no panic");
}

#[test]
fn a_script_can_be_ended() {
    let vm = machine();
    for code in [
        "redis.call('end') while true do end",
        "redis.call('end') while true do pcall(function() while true do end end) end",
        "redis.call('end') string.find(string.rep('a', 10^4), string.rep('.-', 20) .. 'b')",
        "local function spin() while true do end end redis.call('end') xpcall(spin, spin)",
        "local function spin() while true do end end redis.call('end') while true do coroutine.resume(coroutine.create(spin)) end",
        "local t = {} for i = 1, 100 do t = {t, t} end redis.call('end') cjson.encode(t)",
    ] {
        let reply = run_with(&vm, code, Protocol::Resp2);
        END.take();
        let expected = "-ERR Script killed by user with SCRIPT KILL... script: SHA, on @user_script:1.";
        assert_eq!(reply, expected, "{code}");
        assert_eq!(
            run_with(&vm, "local n = 0 for i = 1, 10^6 do n = n + 1 end return n", Protocol::Resp2),
            ":1000000"
        );
    }
}

#[test]
fn the_reply_of_a_script_can_be_ended() {
    let vm = machine();
    for code in ["{t, t}", "{map = {a = t, b = t}}", "{set = {[t] = true, [{t}] = true}}"] {
        let code = format!("local t = {{}} for i = 1, 100 do t = {code} end redis.call('end') return t");
        let reply = run_with(&vm, &code, Protocol::Resp2);
        END.take();
        assert!(
            reply.starts_with("-ERR Script killed by user with SCRIPT KILL... script: SHA"),
            "{reply:.200}"
        );
    }
}

#[test]
fn libraries_register_functions() {
    let vm = Vm::new(&Fake, true, "7.0.15").expect("a virtual machine");
    for (code, expected) in [
        ("redis.register_function('f', function(k, a) return {#k, #a} end)", None),
        ("redis.register_function{function_name='f', callback=function() end, flags={'no-writes'}}", None),
        ("return 1", None),
        ("bad syntax", Some("Error compiling function: user_function:1: '=' expected near 'syntax'")),
        (
            "redis.register_function('taken', function() end)",
            Some("Error registering functions: ERR Function already exists in the library"),
        ),
        (
            "redis.register_function('f')",
            Some(
                "Error registering functions: ERR calling redis.register_function with a single argument is only \
                 applicable to Lua table (representing named arguments).",
            ),
        ),
        (
            "redis.register_function{function_name='f', callback=function() end, flags={'x'}}",
            Some("Error registering functions: ERR unknown flag given"),
        ),
        (
            "redis.call('x')",
            Some(
                "Error registering functions: ERR user_function:1: Script attempted to access nonexistent global \
                 variable 'call'",
            ),
        ),
        (
            "math.random()",
            Some(
                "Error registering functions: ERR user_function:1: Script attempted to access nonexistent global \
                 variable 'math'",
            ),
        ),
    ] {
        assert_eq!(vm.load(code.as_bytes()).err().as_deref(), expected, "{code}");
    }
    let (keys, argv, mut reply) = (OwnedArgs::new(["k"]), OwnedArgs::new(["a", "b"]), Reply::default());
    vm.run(1, "f", keys.args(), argv.args(), &mut reply);
    assert_eq!(reply.pending(), b"*2\r\n:1\r\n:2\r\n");
}

#[test]
fn json_is_that_of_cjson() {
    check(&[
        ("return cjson.encode({1, 'a/b', {x=cjson.null}, true})", "$26 [1,\"a\\/b\",{\"x\":null},true]"),
        ("return cjson.encode({})", "$2 {}"),
        ("return cjson.encode({[1]=1, [3]=3})", "$10 [1,null,3]"),
        (
            "return cjson.encode(0.1) .. cjson.encode(1e15) .. cjson.encode(12345678901234)",
            "$22 0.11e+1512345678901234",
        ),
        ("return cjson.encode('\\1\\n\\127\\255')", "$17 \"\\u0001\\n\\u007f\u{fffd}\""),
        ("return pcall(cjson.encode, {[100]=1})", "$-1"),
        ("cjson.encode_sparse_array(true) return cjson.encode({[100]=1})", "$9 {\"100\":1}"),
        ("return {pcall(cjson.encode, 1/0)}", "*2 $-1 $47 Cannot serialise number: must not be NaN or Inf"),
        (
            "return cjson.decode('{\"a\": [1, 2.5e1, \"\\\\u00e9\\\\ud83d\\\\ude00\", null]}').a",
            "*4 :1 :25 $6 é😀 $-1",
        ),
        ("return cjson.decode('[]')", "*0"),
        ("return cjson.decode('0x10') + cjson.decode('-1')", ":15"),
        (
            "return {pcall(cjson.decode, '[1,]')}",
            "*2 $-1 $49 Expected value but found T_ARR_END at character 4",
        ),
        (
            "return {pcall(cjson.decode, '{\"a\" 1}')}",
            "*2 $-1 $48 Expected colon but found T_NUMBER at character 6",
        ),
        (
            "return {pcall(cjson.decode, '\"\\\\x\"')}",
            "*2 $-1 $59 Expected value but found invalid escape code at character 2",
        ),
        (
            "return {pcall(cjson.decode, 'nope')}",
            "*2 $-1 $53 Expected value but found invalid token at character 1",
        ),
    ]);
}

#[test]
fn the_other_libraries_work() {
    let hex = "local function hex(s) return (s:gsub('.', function(c) return string.format('%02x', c:byte()) end)) end ";
    let with_hex = |code: &str| format!("{hex}{code}");
    check(&[
        (&with_hex("return hex(cmsgpack.pack(0.1))"), "$18 cb3fb999999999999a"),
        (&with_hex("return hex(cmsgpack.pack(-1099511627776))"), "$18 d3ffffff0000000000"),
        (
            &with_hex("return hex(cmsgpack.pack(1, 300, -5, 'a', {}, {1}, {a=1}, true))"),
            "$30 01cd012cfba16190910181a16101c3",
        ),
        ("return cmsgpack.unpack(cmsgpack.pack({1, {a='x'}, false}))[2].a", "$1 x"),
        ("return {cmsgpack.unpack_one('\\1\\2')}", "*2 :1 :1"),
        ("return {cmsgpack.unpack_limit('\\1\\2', 1, 1)}", "*2 :-1 :2"),
        (&with_hex("return hex(struct.pack('>I2i4s', 1, -2, 'ab'))"), "$18 0001fffffffe616200"),
        ("return {struct.unpack('>I2i4s', struct.pack('>I2i4s', 1, -2, 'ab'))}", "*4 :1 :-2 $2 ab :10"),
        ("return {struct.unpack('bc0d', struct.pack('bc0d', 3, 'abc', 0.5))}", "*3 $3 abc :0 :13"),
        ("return struct.size('!8bi8')", ":16"),
        (
            "return {bit.bxor(1, 2), bit.tobit(2^32 - 1), bit.tohex(255, -4), bit.arshift(-8, 1)}",
            "*4 :3 :-1 $4 00FF :-4",
        ),
        ("return redis.sha1hex('')", "$40 da39a3ee5e6b4b0d3255bfef95601890afd80709"),
        ("return {string.find('a.b', '.', 1, true)}", "*2 :2 :2"),
        ("return {string.match('k=v', '(%w)=(%w)')}", "*2 $1 k $1 v"),
        ("return {('hello world'):gsub('o', '<%0>')}", "*2 $15 hell<o> w<o>rld :2"),
        ("local t = {} for w in ('a b'):gmatch('%a') do t[#t + 1] = w end return t", "*2 $1 a $1 b"),
    ]);
}
