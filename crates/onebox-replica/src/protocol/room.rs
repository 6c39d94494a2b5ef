//! The free space of a disk, in the steps that replicas report to each other.

/// The work for which a disk, or a majority of the voters, has space. The numbers are on the wire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Room {
    /// All writes.
    Enough = 0,
    /// Only the work that frees space.
    Reserve = 1,
    /// Only the few records without which callers would get no response.
    Exhausted = 2,
}

impl Room {
    /// Returns the room of the best majority of so many voters. `known` has those that respond. If they
    /// are no majority, the space is not the obstacle.
    pub(crate) fn of_majority(mut known: Vec<Room>, voters: usize) -> Room {
        known.sort_unstable();
        known.get(voters / 2).copied().unwrap_or(Room::Enough)
    }
}
