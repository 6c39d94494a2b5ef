//! Detects that a follower stays behind its leader.
//!
//! The commit index of a follower never exceeds its own log. It therefore does not show that the
//! follower takes no entries, for example because its disk is full.

use onebox_store::LogIndex;

/// Ticks within which a follower must apply the entries that its leader has applied.
const LAG_TICKS_MAX: u64 = 100;

/// Notes the last entry that the leader has applied, and counts the ticks until this replica has
/// applied it, too. It then notes the next one.
#[derive(Debug, Default)]
pub(crate) struct Lag {
    /// An entry that the leader had applied, and the tick at which this replica noted it.
    goal: Option<(LogIndex, u64)>,
    is_behind: bool,
    /// The last applied entry of the leader, at the first tick at which this replica had a leader.
    first_goal: Option<LogIndex>,
}

impl Lag {
    /// Returns true from the time that an entry is late until a later one is applied in time.
    pub(crate) fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// Returns true if this replica has caught up with a leader since its start. Until then, it
    /// may still need a snapshot, and installing a snapshot restarts the replica.
    pub(crate) fn has_caught_up(&self, own: LogIndex) -> bool {
        self.first_goal.is_some_and(|goal| own >= goal)
    }

    /// Compares the last applied entries of this replica and of its leader, if it has one.
    pub(crate) fn tick(&mut self, own: LogIndex, of_leader: Option<LogIndex>, ticks: u64) {
        self.first_goal = self.first_goal.or(of_leader);
        let of_leader = of_leader.unwrap_or_default();
        if let Some((goal, noted_at)) = self.goal {
            let is_late = ticks - noted_at > LAG_TICKS_MAX;
            if own < goal {
                self.is_behind |= is_late;
                return;
            }
            self.is_behind = is_late;
        }
        self.is_behind &= own < of_leader;
        self.goal = Some((of_leader, ticks));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_is_behind_from_a_late_entry_until_it_applies_one_in_time() {
        let (mut lag, late) = (Lag::default(), LAG_TICKS_MAX + 1);
        let mut is_behind = |own, of_leader, ticks| {
            lag.tick(LogIndex(own), Some(LogIndex(of_leader)), ticks);
            lag.is_behind()
        };
        assert!(!is_behind(5, 10, 0));
        assert!(!is_behind(9, 500, late - 1));
        assert!(is_behind(9, 500, late));
        assert!(is_behind(10, 600, late + 1), "the next goal may be late again");
        assert!(!is_behind(600, 601, late + 2));
    }
}
