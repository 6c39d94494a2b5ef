//! Moves the products of a location to its new parent in steps. The last step changes the tree.
//!
//! Each step has the checks of MoveLocation. After a refusal, further steps return the moved
//! products to the old parent.

use onebox::prelude::*;

use crate::{
    Balance, ContinueMove, ContinueMoveRequest, ContinueMoveResponse, LocationMove, LocationMoved,
    MoveAdvanced, MoveState, NameTaken, ReturnBlocked, Tables, availability, balance, moving,
    steps, tree,
};

/// The balances that one step writes. Each product has one in each ancestor that changes.
const BALANCES_MAX: usize = 8_000;

impl Feature for ContinueMove {
    fn run(tx: &mut Tx<'_>, request: ContinueMoveRequest) -> Outcome<ContinueMoveResponse> {
        let Some(progress) = moving::running(tx) else { return Ok(ContinueMoveResponse {}) };
        let (lost, gained) = tree::changed_ancestors(tx, progress.old_parent, progress.new_parent);
        let products_max = BALANCES_MAX / (lost.len() + gained.len());
        tx.run_within_budget(
            products_max.min(steps::products_max(progress.step_size)),
            |tx, products| {
                let next = if progress.state() == MoveState::Returning {
                    return_products(tx, progress.clone(), products)?
                } else {
                    move_products(tx, progress.clone(), products).unwrap_or_else(|refusal| {
                        let (state, reason) = (MoveState::Returning.into(), refusal.message);
                        LocationMove { state, reason, ..progress.clone() }
                    })
                };
                let is_running = next.is_running();
                tx.record(MoveAdvanced { progress: Some(next) });
                if is_running {
                    tx.continue_with(&request);
                }
                Ok(ContinueMoveResponse {})
            },
        )
    }

    fn specs() -> Vec<Spec> {
        super::continue_move_specs::all()
    }
}

/// Returns the progress after the next products. Records LocationMoved if they are the last ones.
fn move_products(
    tx: &mut Tx<'_>,
    mut progress: LocationMove,
    count: usize,
) -> Outcome<LocationMove> {
    let LocationMove { location, old_parent, new_parent, moved_through, .. } = progress;
    let name = tx.locations().get(location).expect("a moved location exists").name;
    if tx.locations().by_parent_name(new_parent, &name).is_some() {
        return refuse(NameTaken { name, parent: new_parent });
    }
    let next: Vec<Balance> = balance::after(tx, location, moved_through).take(count).collect();
    availability::require_movable(tx, next.iter().copied(), old_parent, new_parent)?;
    progress.moved_through = next.last().map_or(moved_through, |row| row.product);
    if next.len() < count {
        tx.record(LocationMoved { location, old_parent, new_parent });
        progress.set_state(MoveState::Done);
    }
    Ok(progress)
}

/// Returns the progress after the next products have returned. A reservation in a new ancestor can
/// prevent that. The timer then shows the refusal, and tries again.
fn return_products(tx: &Tx<'_>, mut progress: LocationMove, count: usize) -> Outcome<LocationMove> {
    let LocationMove { location, old_parent, new_parent, moved_through, .. } = progress;
    let moved = balance::between(tx, location, progress.returned_through, moved_through);
    let next: Vec<Balance> = moved.take(count).collect();
    availability::require_movable(tx, next.iter().copied(), new_parent, old_parent)
        .map_err(|refusal| ReturnBlocked { location, reason: refusal.message })?;
    progress.returned_through = next.get(count - 1).map_or(moved_through, |row| row.product);
    if progress.returned_through == moved_through {
        progress.set_state(MoveState::Abandoned);
    }
    Ok(progress)
}

impl Apply for MoveAdvanced {
    fn apply(self, rows: &mut Rows<'_>) {
        let new = self.progress.unwrap_or_default();
        if let Some(old) = moving::running(rows) {
            let (after, through, from, to) = if old.state() == MoveState::Returning {
                (old.returned_through, new.returned_through, new.new_parent, new.old_parent)
            } else {
                (old.moved_through, new.moved_through, new.old_parent, new.new_parent)
            };
            let moved: Vec<Balance> =
                balance::between(rows, new.location, after, through).collect();
            balance::change_parent(rows, &moved, from, to);
        }
        rows.put(&new);
    }
}
