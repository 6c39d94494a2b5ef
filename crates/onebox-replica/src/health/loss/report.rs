//! The text of a plan, which each verb prints before it acts.

use std::fmt;

use onebox_service::Timestamp;

use super::{Loss, LossPlan, Verb};

impl fmt::Display for LossPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "plan:")?;
        for (partition, last) in &self.kept {
            writeln!(f, "  keeps partition {partition} up to entry {last}")?;
        }
        match self.verb {
            Verb::Prune => writeln!(f, "  keeps all events")?,
            Verb::DropOriginals => writeln!(f, "  keeps the rows and the compacted events")?,
            Verb::Restore
            | Verb::RestoreAndFence
            | Verb::Recover
            | Verb::RecoverInPlace
            | Verb::Promote
            | Verb::ResetTime
            | Verb::RemoveNode(_) => {
                if self.lost.is_empty() {
                    writeln!(f, "  keeps all acknowledged writes")?;
                }
            }
        }
        self.lost.iter().try_for_each(|loss| writeln!(f, "  loses {loss}"))?;
        for timeline in &self.fenced {
            writeln!(f, "  fences timeline {timeline}, which ends its writes for good")?;
        }
        if self.verb == Verb::Promote && self.fenced.is_empty() {
            writeln!(f, "  fences the primary, if it responds")?;
        }
        if self.is_copy {
            writeln!(f, "  fences nothing, and writes a copy until `resume`")?;
        }
        Ok(())
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Loss::LaterWrites(time) => write!(f, "any write later than {}", Timestamp::from(time)),
            Loss::ArchivedWrites => f.write_str("the writes that only the archive has"),
            Loss::WritesOfOtherArchive => {
                f.write_str("the later writes in another archive, whose nodes are NOT fenced")
            }
            Loss::WritesOfSuccessor(timeline, until) => {
                write!(f, "the writes of timeline {timeline}")?;
                until.map_or(Ok(()), |it| write!(f, ", the last at {}", Timestamp::from(it)))
            }
            Loss::Originals(partition, last) => {
                write!(
                    f,
                    "the requests and events of partition {partition} up to entry {last}, also for each copy before its `resume`"
                )
            }
            Loss::Checkpoints(partition, count) => {
                write!(f, "old checkpoints of partition {partition}: {count}")
            }
            Loss::OldEvents(partition) => {
                write!(f, "the old events of partition {partition} that only this node has")
            }
        }
    }
}
