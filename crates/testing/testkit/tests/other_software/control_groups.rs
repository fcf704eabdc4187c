//! Limits of control groups, which are plain files here.

use super::Machine;
use isotherm_testkit::skip;

/// A machine whose processes are in the group `pod/box`. The `limits` are files of its parent. `None`: skipped.
fn limited(version: u8, limits: &[(&str, &str)]) -> Option<Machine> {
    let mut machine = Machine::new();
    let (membership, system) = match version {
        1 => ("3:cpu,memory", "cgroup cgroup rw,cpu,memory"),
        _ => ("0:", "cgroup2 cgroup2 rw"),
    };
    machine.write("cgroup", &format!("{membership}:/pod/box\n"));
    machine.write(
        "mountinfo",
        &format!("2 1 0:2 / {} rw - {system}\n", machine.path("groups").display()),
    );
    machine.write("groups/pod/box/cgroup.procs", "");
    for (name, text) in limits {
        machine.write(&format!("groups/pod/{name}"), text);
    }
    machine.preload(include_str!("fake_groups.c")).then_some(machine)
}

/// Compares the sizes with which RocksDB has opened the data.
#[track_caller]
fn assert_sizes(machine: &Machine, cache_bytes: u64, memtable_bytes: u64) {
    let log = machine.read("node/data/LOG");
    for (name, bytes) in [("capacity ", cache_bytes), ("Options.write_buffer_size", memtable_bytes)]
    {
        assert!(log.contains(&format!("{name}: {bytes}\n")), "{name} is not {bytes}");
    }
}

#[test]
fn cpu_quota_counts_with_its_fraction() {
    if std::thread::available_parallelism().unwrap().get() < 2 {
        return skip("this test needs two cores");
    }
    let first = limited(1, &[("cpu.cfs_quota_us", "190000\n"), ("cpu.cfs_period_us", "100000\n")]);
    for mut machine in first.into_iter().chain(limited(2, &[("cpu.max", "190000 100000\n")])) {
        machine.cluster("");
        machine.until("node list -o table", "of 1.9");
    }
}

#[test]
fn memory_limit_sizes_the_cache_and_the_memtables() {
    for (version, file) in [(1, "memory.limit_in_bytes"), (2, "memory.max")] {
        let Some(mut machine) = limited(version, &[(file, "805306368\n")]) else { return };
        machine.write(&format!("groups/pod/box/{file}"), "1073741824\n");
        machine.cluster("");
        assert_sizes(&machine, 36 << 20, (90 << 20) / 14);
    }
}

#[test]
fn flags_take_precedence_over_the_memory_limit() {
    let Some(mut machine) = limited(2, &[("memory.max", "268435456\n")]) else { return };
    for (name, mib) in [("ISOTHERM_MEMORY_BYTES", 1024_u64), ("ISOTHERM_MEMTABLE_BYTES", 42)] {
        machine.env.insert(name.to_owned(), (mib << 20).to_string());
    }
    machine.cluster("");
    assert_sizes(&machine, 64 << 20, 3 << 20);
}
