//! Rebuilds the states of a partition from its recorded log, for comparisons.

use std::sync::Arc;

use onebox_copies::RebuildOptions;
use onebox_replica::entry::KIND_DATA;
use onebox_replica::{Bootstrap, Executor};
use onebox_store::LogIndex;
use onebox_store::log::LogEntry;
use onebox_store::state::State;

use crate::simulation::Simulation;
use crate::simulation::copies::recovery::NODE;
use crate::world::machine::Machine;

pub(crate) const READABLE: &str = "no fault reaches the disk of a reference";

/// The state of one partition. `None` before its first use.
#[derive(Default)]
pub(crate) struct Reference(Option<Executor>);

impl Reference {
    /// Returns the state after an entry. To go back, it begins again with the first entry.
    pub(crate) fn at(
        &mut self,
        simulation: &Simulation,
        partition: usize,
        last: LogIndex,
    ) -> &mut State {
        self.0.take_if(|executor| executor.state().applied().index > last);
        let executor = self.0.get_or_insert_with(|| {
            let mut machine = Machine::new(0, 0, NODE, Bootstrap::Single);
            machine.keyring = simulation.erasures.keyring.original();
            let RebuildOptions { limits, state, .. } =
                (&machine.replica_config(&simulation.plan)).into();
            let disk = machine.disk_of(partition, &simulation.plan).expect(READABLE);
            let (state, _) = State::open(disk, state).expect(READABLE);
            Executor::open(Arc::clone(&simulation.service), limits, state).expect(READABLE)
        });
        let (log, applied) =
            (&simulation.partitions[partition].checker.log, executor.state().applied());
        for (LogEntry { index, term, kind, data }, _) in
            &log[applied.index.0 as usize..last.0 as usize]
        {
            if *kind != KIND_DATA || data.is_empty() {
                let time = executor.state().applied().time;
                executor.state_mut().advance(*index, *term, time);
                continue;
            }
            let time = executor.apply_entry(*index, data).expect("the replicas have applied it");
            executor.state_mut().commit_entry(*index, *term, time);
        }
        executor.state_mut()
    }
}
