//! Reads the number of replicas of each partition from the settings.

use onebox_replica::capabilities::placement::REPLICAS_MAX;
use onebox_replica::limits::MEMORY_QUORUM_VOTERS_MIN;

use crate::settings::addresses::{HOST_CHARS_MAX, is_host};
use crate::settings::{DurabilitySetting, Settings};

/// At a lower rate, a replica would request a block of its history again before it arrives.
const COPY_RATE_MIN: u64 = 4 << 20;

impl Settings {
    /// Returns a number for each of so many partitions. It is 0 if every node holds the partition.
    pub(crate) fn replicas_by_partition(&self, partitions: u32) -> Result<Vec<usize>, String> {
        let Settings { replicas, partition_replicas, zone, .. } = self;
        if *replicas > REPLICAS_MAX {
            return Err(format!("replicas is {replicas}; it must be at most {REPLICAS_MAX}"));
        }
        if *replicas > 0 && !self.vote {
            return Err("with replicas, each replica votes; remove vote = false".to_owned());
        }
        if self.node_lost_after_seconds == 0 {
            return Err(
                "node_lost_after_seconds is 0; it must exceed the time of a restart".to_owned()
            );
        }
        if self.rebalance_bytes_per_second < COPY_RATE_MIN {
            return Err("rebalance_bytes_per_second must be at least 4 MiB".to_owned());
        }
        if !is_host(zone) {
            return Err(format!(
                "zone is {zone:?}; it must have at most {HOST_CHARS_MAX} characters and no spaces"
            ));
        }
        if !self.leader_zone.is_empty() && zone.is_empty() {
            return Err(
                "leader_zone is set, but this node has no zone; set zone on each node".to_owned()
            );
        }
        let mut counts = vec![None; partitions as usize];
        for item in onebox_input::list(partition_replicas) {
            let refuse = |why: &str| Err(format!("partition_replicas contains {item:?}; {why}"));
            let numbers =
                item.split_once('=').map(|(a, b)| (a.trim().parse::<usize>(), b.trim().parse()));
            let Some((Ok(partition), Ok(count @ 1..=REPLICAS_MAX))) = numbers else {
                return refuse(&format!(
                    "write PARTITION=REPLICAS, with 1 to {REPLICAS_MAX} replicas"
                ));
            };
            match counts.get_mut(partition) {
                _ if *replicas == 0 => return refuse("set replicas, too"),
                None => return refuse(&format!("the last partition is {}", partitions - 1)),
                Some(Some(_)) => return refuse("name each partition once"),
                Some(unset) => *unset = Some(count),
            }
        }
        let counts = Vec::from_iter(counts.into_iter().map(|count| count.unwrap_or(*replicas)));
        // Such a partition syncs its writes, except for the moments with a further voter.
        if self.durability == DurabilitySetting::Memory
            && counts.contains(&(MEMORY_QUORUM_VOTERS_MIN - 1))
        {
            return Err(format!(
                "durability = memory needs {MEMORY_QUORUM_VOTERS_MIN} or more replicas"
            ));
        }
        Ok(counts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_can_have_its_own_number() {
        let read = |replicas, own: &str| {
            Settings { replicas, partition_replicas: own.to_owned(), ..Settings::default() }
                .replicas_by_partition(3)
        };
        assert_eq!(read(3, "2 = 5, 0=1"), Ok(vec![1, 3, 5]));
        for (replicas, own, words) in [
            (10, "", "at most 9"),
            (0, "1=5", "set replicas"),
            (3, "3=5", "the last partition is 2"),
            (3, "1=0", "PARTITION=REPLICAS"),
            (3, "1:5", "PARTITION=REPLICAS"),
            (3, "1=5,1=3", "once"),
        ] {
            assert!(read(replicas, own).unwrap_err().contains(words), "{own}");
        }
    }
}
