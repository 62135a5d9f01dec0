//! Tests of a node under the filter of system calls that Debian's unit for redis-server sets.
#![cfg(target_os = "linux")]

use std::os::unix::process::CommandExt;

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_K, BPF_LD, BPF_RET, BPF_W, c_long, c_ulong, sock_filter};

use crate::support::folder::Folder;
use crate::support::{TestServer, field, slotproof, wait_for};

/// The calls of systemd's groups `@resources` and `@privileged` that a server could have a use for.
const FORBIDDEN: &[c_long] = &[
    libc::SYS_ioprio_set,
    libc::SYS_mbind,
    libc::SYS_migrate_pages,
    libc::SYS_move_pages,
    libc::SYS_sched_setaffinity,
    libc::SYS_sched_setattr,
    libc::SYS_sched_setparam,
    libc::SYS_sched_setscheduler,
    libc::SYS_set_mempolicy,
    libc::SYS_setpriority,
    libc::SYS_bpf,
    libc::SYS_capset,
    libc::SYS_chroot,
    libc::SYS_fchown,
    libc::SYS_fchownat,
    libc::SYS_setgroups,
    libc::SYS_setresuid,
    libc::SYS_setuid,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_chown,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_setrlimit,
];

/// Starts a server that the kernel kills at its first forbidden call.
fn start_filtered(folder: &Folder, options: &str) -> TestServer {
    let rule = |code: u32, jf, k| sock_filter { code: code as u16, jt: 0, jf, k };
    let mut rules = vec![rule(BPF_LD | BPF_W | BPF_ABS, 0, 0)];
    for call in FORBIDDEN {
        rules.push(rule(BPF_JMP | BPF_JEQ | BPF_K, 1, *call as u32));
        rules.push(rule(BPF_RET | BPF_K, 0, libc::SECCOMP_RET_KILL_PROCESS));
    }
    rules.push(rule(BPF_RET | BPF_K, 0, libc::SECCOMP_RET_ALLOW));
    let (mut command, port) = folder.command(slotproof());
    command.args(options.split_whitespace());
    // SAFETY: the closure makes two system calls and allocates nothing, and `rules` outlives them.
    unsafe {
        command.pre_exec(move || {
            let program = libc::sock_fprog { len: rules.len() as u16, filter: rules.as_mut_ptr() };
            let [zero, one, mode]: [c_ulong; 3] = [0, 1, libc::SECCOMP_MODE_FILTER.into()];
            let is_set = libc::prctl(libc::PR_SET_NO_NEW_PRIVS, one, zero, zero, zero) == 0
                && libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program) == 0;
            if is_set { Ok(()) } else { Err(std::io::Error::last_os_error()) }
        })
    };
    TestServer::spawn(command, port)
}

#[test]
fn snapshots_rewrites_and_full_syncs_make_no_forbidden_call() {
    let folders = [Folder::empty(), Folder::empty()];
    let options = "--appendonly yes --io-threads 2 --repl-diskless-sync-delay 0";
    let [master, replica] = folders.each_ref().map(|folder| start_filtered(folder, options));
    let (mut client, mut at_replica) = (master.client(), replica.client());
    let fill = "for i=1,5000 do redis.call('set','k'..i,i) end";
    client.run_args(&["EVAL", fill, "0"].map(str::as_bytes));
    for (request, busy) in [("BGSAVE", "rdb_bgsave_in_progress"), ("BGREWRITEAOF", "aof_rewrite_in_progress")]
    {
        assert!(client.run(request).starts_with("+Background"));
        wait_for(request, || field(&mut client, "INFO persistence", busy) == "0");
    }
    assert!(folders[0].path("dump.rdb").exists());
    assert_eq!(at_replica.run(&format!("REPLICAOF 127.0.0.1 {}", master.port)), "+OK");
    wait_for("the replica has the keys", || at_replica.run("DBSIZE") == ":5000");
}
