//! The limits that control groups of version 1 or 2 set for this process.

use procfs::process::MountInfo;
use procfs::{FromBufRead, ProcessCGroup, ProcessCGroups};
use std::fs;
use std::path::{Path, PathBuf};

/// Version 1 has no word for "no limit", and shows a number near 2⁶³.
const UNLIMITED_FROM: u64 = 1 << 62;

/// The lowest memory limit of the control groups of this process, in bytes.
pub fn memory_limit() -> Option<u64> {
    own_groups("memory").iter().filter_map(|group| memory_of(group)).min()
}

/// The lowest CPU quota of the control groups of this process, in cores.
pub(crate) fn cpu_quota() -> Option<f64> {
    cpu_quota_group().map(|(quota, _)| quota)
}

/// The lowest CPU quota, and its group. Among equal quotas it is the outermost group, which most processes share.
pub(crate) fn cpu_quota_group() -> Option<(f64, PathBuf)> {
    let groups = own_groups("cpu").into_iter().rev();
    groups.filter_map(|group| Some((quota_of(&group)?, group))).min_by(|a, b| a.0.total_cmp(&b.0))
}

fn own_groups(controller: &str) -> Vec<PathBuf> {
    let process = Path::new("/proc/self");
    groups(&read(process, "cgroup"), &read(process, "mountinfo"), controller)
}

/// Empty if the file cannot be read: a group has only the files of its version and its controllers.
pub(crate) fn read(dir: &Path, name: &str) -> String {
    String::from_utf8_lossy(&fs::read(dir.join(name)).unwrap_or_default()).into_owned()
}

/// The directories of the groups of a process and of their ancestors, as far as they are mounted.
fn groups(memberships: &str, mounts: &str, controller: &str) -> Vec<PathBuf> {
    let Ok(ProcessCGroups(own)) = ProcessCGroups::from_buf_read(memberships.as_bytes()) else {
        return Vec::new();
    };
    // Line by line, so that a mount with an odd name does not hide the limits.
    let mounts = mounts.lines().flat_map(MountInfo::from_line);
    mounts.filter_map(|mount| groups_in(&mount, &own, controller)).flatten().collect()
}

/// The directories of this process's control groups for `controller` within one mount.
fn groups_in(mount: &MountInfo, own: &[ProcessCGroup], controller: &str) -> Option<Vec<PathBuf>> {
    let own = match mount.fs_type.as_str() {
        "cgroup2" => own.iter().find(|group| group.controllers.is_empty())?,
        "cgroup" if mount.super_options.contains_key(controller) => {
            own.iter().find(|group| group.controllers.iter().any(|name| name == controller))?
        }
        _ => return None,
    };
    // The library leaves the kernel's escapes in the paths, and systemd puts backslashes into names.
    let unescaped = |path: &str| PathBuf::from(path.replace("\\040", " ").replace("\\134", "\\"));
    let dir = unescaped(mount.mount_point.to_str()?);
    // A container may mount only its own group, while its processes see their whole path.
    let below = Path::new(&own.pathname).strip_prefix(unescaped(&mount.root)).ok()?;
    Some(below.ancestors().map(|group| dir.join(group)).collect())
}

fn memory_of(group: &Path) -> Option<u64> {
    let files =
        ["memory.max", "memory.high", "memory.limit_in_bytes"].map(|name| read(group, name));
    // In version 1 this includes the ancestors that are not mounted.
    let stat = read(group, "memory.stat");
    let inherited = stat.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
    let limits = files.iter().map(String::as_str).chain(inherited);
    limits
        .filter_map(|text| text.trim().parse::<u64>().ok())
        .filter(|bytes| *bytes < UNLIMITED_FROM)
        .min()
}

fn quota_of(group: &Path) -> Option<f64> {
    // Version 2 has both numbers in one file.
    let text = ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"]
        .map(|name| read(group, name))
        .join(" ");
    let mut numbers = text.split_whitespace().map(|word| word.parse::<f64>().ok());
    let (quota, period) = (numbers.next()??, numbers.next()??);
    (quota > 0.0 && period > 0.0).then(|| quota / period)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn groups_and_their_ancestors_are_found_below_their_mounts() {
        let mounts = "1 0 8:1 / / rw - ext4 /dev/sda rw\n\
                      2 1 0:2 /box /v\\0401 rw shared:3 - cgroup cgroup rw,cpu,cpuacct\n\
                      3 1 0:3 / /set rw - cgroup cgroup rw,cpuset\n\
                      4 1 0:4 / /v2 rw - cgroup2 cgroup2 rw\n";
        let first = "3:cpuset:/x\n2:cpu,cpuacct:/box/a\n";
        assert_eq!(groups(first, mounts, "cpu"), ["/v 1/a", "/v 1"].map(PathBuf::from));
        assert!(groups(first, mounts, "memory").is_empty());
        assert_eq!(
            groups("0::/a/b\n", mounts, "memory"),
            ["/v2/a/b", "/v2/a", "/v2"].map(PathBuf::from)
        );
    }

    #[test]
    fn limits_of_both_versions_are_read() {
        for (name, text, memory, quota) in [
            ("memory.max", "max\n", None, None),
            ("memory.max", "4096\n", Some(4096), None),
            ("memory.high", "4096\n", Some(4096), None),
            ("memory.limit_in_bytes", "9223372036854771712\n", None, None),
            ("memory.limit_in_bytes", "4096\n", Some(4096), None),
            ("memory.stat", "rss 1\nhierarchical_memory_limit 4096\n", Some(4096), None),
            ("cpu.max", "max 100000\n", None, None),
            ("cpu.max", "25000 100000\n", None, Some(0.25)),
            ("cpu.cfs_quota_us", "-1\n", None, None),
            ("cpu.cfs_quota_us", "150000\n", None, Some(1.5)),
        ] {
            let group = tempfile::tempdir().unwrap();
            fs::write(group.path().join("cpu.cfs_period_us"), "100000\n").unwrap();
            fs::write(group.path().join(name), text).unwrap();
            assert_eq!(
                (memory_of(group.path()), quota_of(group.path())),
                (memory, quota),
                "{name}: {text}"
            );
        }
    }
}
