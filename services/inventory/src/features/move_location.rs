//! Moves a location with its subtree, if the old ancestors keep enough stock for their
//! reservations.

use onebox::{Apply, Feature, Outcome, Read, Rows, Spec, Tx, refuse};

use crate::{
    Balance, ContinueMoveRequest, Location, LocationMove, LocationMoved, MoveAdvanced,
    MoveInProgress, MoveIntoItself, MoveLocation, MoveLocationRequest, MoveLocationResponse,
    NameTaken, RootCannotMove, Tables, UnknownLocation, availability, balance, moving, steps, tree,
};

impl Feature for MoveLocation {
    fn run(tx: &mut Tx<'_>, request: MoveLocationRequest) -> Outcome<MoveLocationResponse> {
        let MoveLocationRequest { location, new_parent, step_size } = request;
        let moved = tx.locations().get(location);
        if moved.is_none() && location != tree::ROOT {
            return refuse(UnknownLocation { location });
        }
        let new_path =
            tree::path(tx, new_parent).ok_or(UnknownLocation { location: new_parent })?;
        let Some(moved) = moved else { return refuse(RootCannotMove {}) };
        if let Some(running) = moving::running(tx) {
            return refuse(MoveInProgress { location: running.location });
        }
        let old_parent = moved.parent;
        if old_parent == new_parent {
            return Ok(MoveLocationResponse::default());
        }
        if tx.locations().by_parent_name(new_parent, &moved.name).is_some() {
            return refuse(NameTaken { name: moved.name, parent: new_parent });
        }
        if new_path.contains(&location) {
            return refuse(MoveIntoItself { location, new_parent });
        }
        if tx.version() >= tree::LIMITED_SINCE_VERSION
            && new_path.len() > tree::path_of_existing(tx, old_parent).len()
        {
            // The search ends with the budget, so that a subtree of any size can move. A deep
            // location that it misses can always move up again with this subtree.
            tx.run_and_discard(|tx| require_levels(tx, location, new_path.len())).transpose()?;
        }
        let at_once = |tx: &mut Tx<'_>| {
            let stock = balance::after(tx, location, 0);
            availability::require_movable(tx, stock, old_parent, new_parent)?;
            tx.record(LocationMoved { location, old_parent, new_parent });
            Ok(MoveLocationResponse::default())
        };
        if !steps::are_needed(tx, step_size, at_once) {
            return at_once(tx);
        }
        let start =
            LocationMove { location, old_parent, new_parent, step_size, ..Default::default() };
        tx.record(MoveAdvanced { progress: Some(start) });
        tx.continue_with(&ContinueMoveRequest {});
        Ok(MoveLocationResponse { in_progress: Some(true) })
    }

    fn specs() -> Vec<Spec> {
        super::move_location_specs::all()
    }
}

impl Apply for LocationMoved {
    fn apply(self, rows: &mut Rows<'_>) {
        // The steps of a move have moved its stock already.
        if moving::running(rows).is_none() {
            let moved: Vec<Balance> = balance::after(rows, self.location, 0).collect();
            balance::change_parent(rows, &moved, self.old_parent, self.new_parent);
        }
        let location = rows.locations().get(self.location).expect("a moved location exists");
        rows.put(&Location { parent: self.new_parent, ..location });
    }
}

/// Refuses to put a location on this level if a part of its subtree would be too deep.
fn require_levels(tx: &Tx<'_>, location: u64, level: usize) -> Outcome<()> {
    let mut unvisited = vec![(location, level)];
    while let Some((location, level)) = unvisited.pop() {
        tree::require_level(level)?;
        unvisited.extend(tx.locations().by_parent(location).map(|child| (child.id, level + 1)));
    }
    Ok(())
}
