//! Reads the memory limit of this process from its control groups, as a container has one.

use std::fs;
use std::path::Path;

/// Returns the lowest limit in bytes, or `None` if there is none.
pub(crate) fn memory_limit() -> Option<u64> {
    lowest_limit(&fs::read_to_string("/proc/self/cgroup").ok()?, Path::new("/sys/fs/cgroup"))
}

/// Returns the bytes of the machine's memory, within the limit. Returns 0 if they are not known.
pub(crate) fn usable_memory() -> u64 {
    let text = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let kib = text
        .strip_prefix("MemTotal:")
        .and_then(|it| it.split_whitespace().next()?.parse::<u64>().ok());
    (kib.unwrap_or(0) << 10).min(memory_limit().unwrap_or(u64::MAX))
}

/// Each line of `groups` has a number, the controllers and a path. Version 2 has no controllers.
fn lowest_limit(groups: &str, mount: &Path) -> Option<u64> {
    let limit_of = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let files = match controllers {
            "" => &["memory.max", "memory.high"][..],
            list if list.split(',').any(|it| it == "memory") => &["memory.stat"],
            _ => return None,
        };
        // A parent limits its children. A container may see its own group as the root.
        let folders = Path::new(group.trim_start_matches('/')).ancestors();
        let paths = folders.flat_map(|it| files.iter().map(|file| it.join(file)));
        let texts =
            paths.filter_map(|it| fs::read_to_string(mount.join(controllers).join(it)).ok());
        texts.filter_map(|text| parse_limit(&text)).min()
    };
    groups.lines().filter_map(limit_of).min()
}

/// In version 1, a line of `memory.stat` has the limit. It includes parents that a container hides.
fn parse_limit(text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
    line.unwrap_or(text).trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_a_group_and_its_parents_applies() {
        let mount = tempfile::tempdir().unwrap();
        let write = |file: &str, text| {
            let path = mount.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let limit = |groups| lowest_limit(groups, mount.path());
        write("pod/node/memory.max", "max\n");
        assert_eq!(limit("0::/pod/node\n"), None);
        write("pod/memory.max", "2000\n");
        write("memory.max", "3000\n");
        assert_eq!((limit("0::/pod/node\n"), limit("0::/\n")), (Some(2000), Some(3000)));
        write("memory/memory.stat", "cache 7\nhierarchical_memory_limit 1000\ntotal_rss 9\n");
        assert_eq!(limit("5:cpu,cpuacct:/docker/a\n4:memory:/docker/a\n"), Some(1000));
    }
}
