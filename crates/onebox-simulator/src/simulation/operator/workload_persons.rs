//! Erases persons of the workload while they have rows, timers, waiting calls and open runs.

use std::collections::BTreeSet;

use onebox_service::delivery::{DeliveryCommand, ProgressAction};
use onebox_service::delivery_rows::LastError;
use onebox_service::outside_call::EndpointCalled;
use onebox_service::person::display;
use onebox_service::personal::active_fields;
use onebox_service::pushed::active_schema;

use crate::invariants::rows::holdings::{self, Holding};
use crate::invariants::tenants::Tenant;
use crate::invariants::tenants::persons::runs::check_repetitions;
use crate::invariants::tenants::persons::values::Unsealer;
use crate::plan::capabilities::Capability;
use crate::random::Random;
use crate::report::trace::Location;
use crate::report::verdict::Violation;
use crate::simulation::{Phase, Simulation};

/// The operator erases at most one in this many persons of a tenant. The workload needs the others
/// to prove that the cluster serves.
const ERASED_ONE_IN: usize = 2;
/// The invariants that fail if a service or its workload does not expect an erasure.
const OF_THE_SERVICE: [&str; 4] =
    ["the workload's checks", "the service has no bugs", "no workflow is stuck", "nothing panics"];
/// The erased persons that the message of a failure lists.
const LISTED_MAX: usize = 20;

impl Simulation {
    /// Counts the committed erasures, and begins at most one more.
    pub(crate) fn operate_workload_persons(&mut self) {
        if !self.plan.has(Capability::Persons) {
            return;
        }
        for Tenant { chosen_persons, history, .. } in &mut self.tenants.all {
            for (person, place) in chosen_persons {
                if let Some(place) = place.take_if(|_| history.clear_values.erased.contains(person))
                {
                    self.tally.meet(Capability::Persons);
                    self.tally.reach("persons: erasures");
                    self.tally.reach(&format!("persons: erasures with {place}"));
                }
            }
        }
        self.release_doubtful_messages();
        let mut random = Random::stream(self.options.seed, "persons of the workload", self.now);
        let number = self.tenants.draw(&mut random);
        if self.phase == Phase::Faults
            && let Some((person, place)) =
                self.choose_person(&self.tenants.all[number], &mut random)
        {
            let tenant = &mut self.tenants.all[number];
            tenant.chosen_persons.insert(person.clone(), Some(place));
            let note =
                format!("operator erases {} in {}, with {place}", display(&person), tenant.name);
            self.note(Location::Cluster, note);
            self.erase_person(number, person);
        }
    }

    /// Retries the messages that an erasure has parked, so that each call gets its reply.
    fn release_doubtful_messages(&mut self) {
        let mut commands = Vec::new();
        for (number, tenant) in self.tenants.all.iter().enumerate() {
            if tenant.is_serving() && !tenant.history.persons.owners.erased.is_empty() {
                let parked = tenant.history.outboxes.iter().filter(|(_, it)| it.is_parked());
                commands.extend(parked.map(|(to, _)| (number, to.to_string())));
            }
        }
        for (tenant, to) in commands {
            self.tally.reach("persons: retries of parked messages");
            self.command_deliveries(
                tenant,
                &DeliveryCommand::progress(&to, ProgressAction::Retry(())),
            );
        }
    }

    /// Returns a living person, and the place that has its value. Each kind of place is equally
    /// likely, because rows outnumber the others.
    fn choose_person(
        &self,
        tenant: &Tenant,
        random: &mut Random,
    ) -> Option<(String, &'static str)> {
        let owners = &tenant.history.persons.owners;
        let (partition, id) = tenant.history.served.filter(|_| tenant.is_serving())?;
        if (tenant.chosen_persons.len() + 1) * ERASED_ONE_IN > owners.count() {
            return None;
        }
        let view =
            self.machines[self.leader(partition)?.machine].running(partition)?.replica.view();
        let schema = active_schema(&*self.service, view).ok()?;
        let fields = active_fields(&*self.service, view).ok()??;
        let mut all = holdings::list(view, schema, (id, &tenant.history)).ok()?;
        let place = draw(BTreeSet::from_iter(all.iter().map(|it| it.place)), random)?;
        all.retain(|holding| holding.place == place);
        let Holding { kind, bytes, .. } = draw(all, random)?;
        let unsealer =
            Unsealer::new(fields, &self.partitions[partition].checker.keys, &tenant.name);
        let values = unsealer.values(kind, &bytes);
        let persons = values.into_iter().flat_map(|value| value.sealed_for);
        let living = BTreeSet::from_iter(persons.filter(|person| !owners.erased.contains(person)));
        let is_shared = place == holdings::RUN && living.len() > 1;
        Some((draw(living, random)?, if is_shared { "a run over several persons" } else { place }))
    }

    /// Checks the persons of an attempt that reaches the provider.
    pub(crate) fn check_owner_of_key(&mut self, tenant: usize, call: &EndpointCalled) {
        let Tenant { received_keys, history, name, checks_persons: true, .. } =
            &mut self.tenants.all[tenant]
        else {
            return;
        };
        let checked = received_keys.add(call, history);
        let checked = checked.map_err(|(invariant, what)| (invariant, format!("{name}: {what}")));
        self.require(checked);
    }

    /// Checks that no erasure has made a run repeat a call.
    pub(crate) fn check_repeated_calls(&self) -> Result<(), Violation> {
        let checked = self.tenants.all.iter().filter(|tenant| tenant.checks_persons);
        check_repetitions(&Vec::from_iter(
            checked.map(|it| (&it.name[..], &it.history.persons.runs)),
        ))
    }

    /// Adds the erased persons to a failure that they may have caused.
    pub(crate) fn mention_erasures(&self, invariant: &str, message: String) -> String {
        let erased_in = |tenant: &Tenant| {
            let erased = &tenant.history.persons.owners.erased;
            let chosen = tenant.chosen_persons.keys().filter(|it| erased.contains(*it));
            Vec::from_iter(chosen.map(|person| format!("{} in {}", display(person), tenant.name)))
        };
        let is_named = |tenant: &&Tenant| message.starts_with(&format!("{}: ", tenant.name));
        let mut erased = match self.tenants.all.iter().find(is_named) {
            Some(tenant) => erased_in(tenant),
            None => self.tenants.all.iter().flat_map(erased_in).collect(),
        };
        if erased.is_empty() || !OF_THE_SERVICE.contains(&invariant) {
            return message;
        }
        if erased.len() > LISTED_MAX {
            let rest = erased.split_off(LISTED_MAX);
            erased.push(format!("and {} more", rest.len()));
        }
        format!(
            "{message}\nThe simulator has erased persons of the workload: {}. Their personal fields \
             are empty, and their new values are refused. Let the service and the workload expect \
             that, or run with `--without persons` (see docs/build/simulation.md#erased-persons).",
            erased.join(", ")
        )
    }
}

fn draw<T>(items: impl IntoIterator<Item = T>, random: &mut Random) -> Option<T> {
    let mut items = Vec::from_iter(items);
    (!items.is_empty()).then(|| items.swap_remove(random.index(items.len())))
}
