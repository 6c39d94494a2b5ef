//! The capabilities that a run can switch on. Each seed draws its own mix.

use std::fmt;

use onebox_replica::capabilities::SIMULATED;

use crate::plan::Options;
use crate::random::Random;

/// A part of onebox, or a condition of its cluster, that only some runs have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Capability {
    /// Tenants move between partitions.
    Moves,
    /// The cluster has an archive.
    Archive,
    /// The data is encrypted, and the operator erases tenants.
    Erasures,
    /// The quorum is in memory.
    MemoryQuorum,
    /// Followers execute each request again before its response.
    Confirmation,
    /// The machines begin with the previous build of the service.
    Upgrade,
    /// The upgrade of the service replaces tables.
    Migration,
    /// The machines begin with the previous release of onebox.
    FormatUpgrade,
    /// The operator activates and rolls back functions.
    Functions,
    /// Tenants have webhooks.
    Webhooks,
    /// A SQL mirror follows the cluster.
    Mirror,
    /// The operator takes backups.
    Backups,
    /// A second site follows the cluster.
    SecondSite,
    /// Another service follows the events of two tenants.
    SecondService,
    /// The cluster is lost, and continues from one of its copies.
    Disaster,
    /// There are hundreds of tenants.
    ManyTenants,
    /// All clocks skip days.
    SkippedDays,
    /// Code takes processor time, callers surge, and queries are watched.
    Load,
    /// The operator erases persons of the workload. No seed draws this capability.
    Persons,
    /// The operator sends the commands of the capability at this position in [`SIMULATED`].
    Listed(usize),
}

/// The capabilities that the simulator itself defines, with their names.
const OWN: [(Capability, &str); 19] = [
    (Capability::Moves, "moves"),
    (Capability::Archive, "archive"),
    (Capability::Erasures, "erasures"),
    (Capability::MemoryQuorum, "memory-quorum"),
    (Capability::Confirmation, "confirmation"),
    (Capability::Upgrade, "upgrade"),
    (Capability::Migration, "migration"),
    (Capability::FormatUpgrade, "format-upgrade"),
    (Capability::Functions, "functions"),
    (Capability::Webhooks, "webhooks"),
    (Capability::Mirror, "mirror"),
    (Capability::Backups, "backups"),
    (Capability::SecondSite, "second-site"),
    (Capability::SecondService, "second-service"),
    (Capability::Disaster, "disaster"),
    (Capability::ManyTenants, "many-tenants"),
    (Capability::SkippedDays, "skipped-days"),
    (Capability::Load, "load"),
    (Capability::Persons, "persons"),
];

/// Each capability that needs another one, and that one.
pub const NEEDS: [(Capability, Capability); 2] =
    [(Capability::SecondSite, Capability::Archive), (Capability::Migration, Capability::Upgrade)];

/// A run has one in so many capabilities. Few of them leave room for each to reach its rare paths.
const ONE_IN: [u64; 4] = [8, 8, 4, 2];

/// A set of capabilities.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Mix(u64);

impl Capability {
    /// Returns the capability with this name.
    pub fn named(name: &str) -> Option<Capability> {
        Mix(u64::MAX).iter().find(|capability| capability.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Capability::Listed(position) => SIMULATED[position].name,
            own => OWN[own.bit()].1,
        }
    }

    /// Returns the position of this capability in a [`Mix`].
    fn bit(self) -> usize {
        match self {
            Capability::Listed(position) => OWN.len() + position,
            own => OWN.iter().position(|(it, _)| *it == own).expect("each capability has a name"),
        }
    }
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl Mix {
    /// All capabilities but [`Capability::Persons`], which is the last one of the simulator itself.
    /// That one is never drawn: each run of a service with personal fields has it by default.
    pub const ALL: Mix = Mix((1 << (OWN.len() + SIMULATED.len())) - 1 - (1 << (OWN.len() - 1)));

    /// Returns true if the set contains a capability.
    pub fn has(self, capability: Capability) -> bool {
        self.0 >> capability.bit() & 1 == 1
    }

    /// Adds or removes a capability.
    pub fn set(&mut self, capability: Capability, is_member: bool) {
        self.0 = self.0 & !(1 << capability.bit()) | u64::from(is_member) << capability.bit();
    }

    /// Returns the capabilities in a fixed order.
    pub fn iter(self) -> impl Iterator<Item = Capability> {
        let listed = (0..SIMULATED.len()).map(Capability::Listed);
        OWN.into_iter()
            .map(|(capability, _)| capability)
            .chain(listed)
            .filter(move |it| self.has(*it))
    }

    /// Draws the capabilities of a run, whatever its workload offers.
    pub fn draw(options: &Options) -> Mix {
        let mut random = Random::stream(options.seed, "capabilities", 0);
        let one_in = random.choose(&ONE_IN);
        let is_drawn = |it: &Capability| random.one_in(one_in) && !options.without.has(*it);
        let mut mix = Mix::from_iter(Mix::ALL.iter().filter(is_drawn));
        if options.has_only_conditions() {
            mix = Mix::default();
        }
        if options.is_without_faults() {
            mix.set(Capability::Disaster, false);
        }
        if options.partitions == Some(1) {
            mix.set(Capability::Moves, false);
        }
        mix.0 |= options.with.0;
        for (capability, needed) in NEEDS {
            if mix.has(capability) && !mix.has(needed) {
                match options.without.has(needed) && !options.with.has(capability) {
                    true => mix.set(capability, false),
                    false => mix.set(needed, true),
                }
            }
        }
        mix
    }
}

impl FromIterator<Capability> for Mix {
    fn from_iter<I: IntoIterator<Item = Capability>>(capabilities: I) -> Mix {
        Mix(capabilities.into_iter().fold(0, |bits, capability| bits | 1 << capability.bit()))
    }
}

impl fmt::Display for Mix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.iter().map(|it| it.to_string())).join(","))
    }
}
