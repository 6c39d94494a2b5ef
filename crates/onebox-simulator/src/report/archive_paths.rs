//! The rare paths in the code of the archive, which a run counts.

use std::collections::BTreeMap;
use std::fmt;

/// A rare path in the code of the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ArchivePath {
    /// A replica removed history files.
    Trim,
    /// A subscriber received entries that are not on the disk of their sender.
    Read,
    /// A replica started with a state from the archive.
    FetchedState,
    /// An upload found that another upload had created its chunk.
    CompetingUpload,
    /// The import of a checkpoint skipped the parts that an earlier attempt had written.
    ResumedImport,
    /// A restore completed after an interruption.
    ResumedRestore,
    /// A recovered or restored cluster continued the archive of the earlier timeline.
    ChildTimeline,
    /// A compaction continued an earlier stream.
    ContinuedCompaction,
    /// A compaction found that another compaction had published its stream.
    CompetingCompaction,
    /// A compaction added the events from before the move of a tenant.
    JoinedMove,
    /// The entries before a compacted stream were given up.
    OriginalsGivenUp,
    /// Pruning replaced chunks with fewer ones.
    JoinedChunks,
    /// Pruning deleted checkpoints.
    PrunedCheckpoints,
    /// A fault, a kill or a competitor ended pruning after its work had begun.
    InterruptedPruning,
}

impl ArchivePath {
    /// All rare paths.
    pub const ALL: [ArchivePath; 14] = [
        ArchivePath::Trim,
        ArchivePath::Read,
        ArchivePath::FetchedState,
        ArchivePath::CompetingUpload,
        ArchivePath::ResumedImport,
        ArchivePath::ResumedRestore,
        ArchivePath::ChildTimeline,
        ArchivePath::ContinuedCompaction,
        ArchivePath::CompetingCompaction,
        ArchivePath::JoinedMove,
        ArchivePath::OriginalsGivenUp,
        ArchivePath::JoinedChunks,
        ArchivePath::PrunedCheckpoints,
        ArchivePath::InterruptedPruning,
    ];
}

impl fmt::Display for ArchivePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ArchivePath::Trim => "trims of the history",
            ArchivePath::Read => "reads of archived entries",
            ArchivePath::FetchedState => "starts with an archived state",
            ArchivePath::CompetingUpload => "competing uploads",
            ArchivePath::ResumedImport => "resumed imports of a checkpoint",
            ArchivePath::ResumedRestore => "resumed restores",
            ArchivePath::ChildTimeline => "timelines with a parent",
            ArchivePath::ContinuedCompaction => "compactions of an earlier stream",
            ArchivePath::CompetingCompaction => "competing compactions",
            ArchivePath::JoinedMove => "compactions of moved tenants",
            ArchivePath::OriginalsGivenUp => "deletions of original entries",
            ArchivePath::JoinedChunks => "prunings that joined chunks",
            ArchivePath::PrunedCheckpoints => "prunings that deleted checkpoints",
            ArchivePath::InterruptedPruning => "interrupted prunings",
        })
    }
}

/// How often each rare path was reached.
pub type ArchiveCounts = BTreeMap<ArchivePath, u64>;
