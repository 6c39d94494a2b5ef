//! Decides whether a second site may replace its primary.
//!
//! Invariant: unless the operator allows a loss, each partition has applied the primary's fence. No
//! write follows a fence, so the second site then has every acknowledged write. The fence also
//! names this site, so no other site is promoted in this way.

use onebox_replica::loss::PartitionFacts;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, Time, Timestamp};

use super::{Follower, Lag, Primary};

/// Consecutive steps without more entries after which a promotion stops waiting for a fence that
/// the primary has committed.
const FETCH_ATTEMPTS_MAX: u32 = 3;
/// Pauses of one promotion, after which it stops waiting for elections at the primary.
pub const PAUSES_MAX: u32 = 12;

/// Decides whether a promotion continues without this site's fence at the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataLoss {
    /// The promotion fails.
    Refused,
    /// The promotion continues with the available entries.
    Allowed,
}

/// The result of [`take_over`].
#[derive(Debug)]
pub struct Takeover {
    /// The followers are ready for [`Follower::close`].
    pub is_ready: bool,
    /// Each partition has all entries of the primary. Otherwise the partitions need a cut.
    pub is_complete: bool,
    /// Describes the condition of the primary and the possible loss, for each partition.
    pub report: String,
}

/// Fences the primary and fetches its remaining entries. The call can be repeated.
///
/// # Errors
/// The disk failed, or this build cannot apply an entry. Damage is found before the first fence.
pub fn take_over(
    followers: &mut [Follower],
    primary: &mut dyn Primary,
    loss: DataLoss,
) -> Result<Takeover, Fault> {
    prepare(followers, primary, loss)?.fence(followers, primary)
}

/// A site that is verified, and has fetched the available entries.
#[derive(Debug)]
pub struct Prepared {
    /// The whole primary responds, and no other site has fenced it. Otherwise the site needs a cut.
    pub may_fence: bool,
    pauses: u32,
    loss: DataLoss,
}

/// The part of [`take_over`] that leaves the primary as it is.
///
/// # Errors
/// See there.
pub fn prepare(
    followers: &mut [Follower],
    primary: &mut dyn Primary,
    loss: DataLoss,
) -> Result<Prepared, Fault> {
    followers
        .iter_mut()
        .try_for_each(|it| verify(it, loss).map_err(|fault| super::locate(it.partition(), fault)))
        .map_err(|mut fault| {
            fault.detail += "; let a site with an empty --data follow, and promote that one";
            fault
        })?;
    // The primary serves during this first pass. One obstacle prevents all fences.
    let (mut may_fence, mut pauses) = (true, PAUSES_MAX);
    for follower in &mut *followers {
        may_fence &= catch_up(follower, primary, &mut pauses, 1)?;
        may_fence &= follower.other_site()?.is_none();
    }
    // The caller must first open the partitions that the primary has added.
    let listed = followers.first().map(Follower::growth).transpose()?.unwrap_or_default();
    may_fence &= listed.partitions() as usize <= followers.len();
    Ok(Prepared { may_fence, pauses, loss })
}

impl Prepared {
    /// Returns the part of a partition in the plan of the promotion.
    #[must_use]
    pub fn facts(&self, follower: &Follower) -> PartitionFacts {
        let last = (!self.may_fence).then(|| follower.position());
        let complete_until = last.map(|it| it.time);
        PartitionFacts { number: follower.partition(), complete_until, ..PartitionFacts::default() }
    }

    /// The rest of [`take_over`].
    ///
    /// # Errors
    /// See there.
    pub fn fence(
        self,
        followers: &mut [Follower],
        primary: &mut dyn Primary,
    ) -> Result<Takeover, Fault> {
        let Prepared { may_fence, mut pauses, loss } = self;
        let mut takeover = Takeover { is_ready: true, is_complete: true, report: String::new() };
        for follower in &mut *followers {
            // Of two concurrent promotions, only the winner of the first partition continues.
            let condition = match (may_fence && takeover.is_ready) || loss == DataLoss::Allowed {
                true => fence(follower, primary, &mut pauses, loss)?,
                false => "this command has not fenced the primary".to_owned(),
            };
            let (partition, last) = (follower.partition(), follower.position().index);
            takeover.report += &format!("partition {partition}: entries up to {last}; ");
            let is_complete =
                follower.fenced_by()?.is_some() || mutant("promotion without the fence");
            takeover.is_complete &= is_complete;
            let other = follower.other_site()?;
            if is_complete && other.is_none() {
                takeover.report += "the primary is fenced, and nothing is lost\n";
                continue;
            }
            takeover.is_ready &= loss == DataLoss::Allowed;
            takeover.report += &format!("{}\n", describe_loss(follower));
            if !is_complete {
                takeover.report += &format!("  {condition}\n");
            }
            if let Some(site) = other {
                takeover.report += &format!(
                    "  WARNING: another site (node {site}) has fenced the primary and may accept \
                 writes, which this site lacks; stop that site permanently before this one serves\n"
                );
            }
        }
        Ok(takeover)
    }
}

/// Damaged old events prevent only a promotion whose primary can still go on.
fn verify(follower: &mut Follower, loss: DataLoss) -> Result<(), Fault> {
    follower.verify_rows()?;
    if loss == DataLoss::Refused && follower.fenced_by()?.is_none() {
        follower.verify_entries()?;
    }
    Ok(())
}

/// Fences one partition and fetches its entries. Describes the condition of the primary.
fn fence(
    follower: &mut Follower,
    primary: &mut dyn Primary,
    pauses: &mut u32,
    loss: DataLoss,
) -> Result<String, Fault> {
    let (partition, site) = (follower.partition(), follower.site());
    let fenced = match follower.fenced_by()? {
        Some(_) => Ok(()),
        None => retry(primary, pauses, |primary| primary.fence(partition, site)),
    };
    // After an error, the primary may still have committed more writes, or the fence.
    catch_up(follower, primary, pauses, FETCH_ATTEMPTS_MAX)?;
    // The object also warns the sites that cannot reach the primary.
    let is_promoted = follower.fenced_by()? == Some(site) || loss == DataLoss::Allowed;
    Ok(match (fenced, is_promoted.then(|| follower.fence_archive())) {
        (Ok(()), _) => "the primary is fenced, but has not sent all entries".to_owned(),
        (Err(error), None) => {
            format!("the primary may be fenced, but has not confirmed it: {error}")
        }
        (_, Some(Ok(()))) => "the primary fences itself when it next reads the archive".to_owned(),
        (_, Some(Err(fault))) => format!("the primary is NOT fenced, so keep it stopped: {fault}"),
    })
}

/// Fetches the available entries. Returns true if they contain a fence, or the leader responds.
fn catch_up(
    follower: &mut Follower,
    primary: &mut dyn Primary,
    pauses: &mut u32,
    attempts: u32,
) -> Result<bool, Fault> {
    let mut left = attempts;
    while left > 0 && follower.fenced_by()?.is_none() {
        // This waits for a leader. The fetch reports a lasting failure.
        let _ = retry(primary, pauses, |primary| primary.committed(follower.partition()).map(drop));
        left = if follower.fetch(Time(0), primary)? { attempts } else { left - 1 };
    }
    Ok(follower.fenced_by()?.is_some() || follower.lag().primary_error.is_none())
}

/// Repeats a failed request while pauses are left.
fn retry(
    primary: &mut dyn Primary,
    pauses: &mut u32,
    request: impl Fn(&mut dyn Primary) -> Result<(), String>,
) -> Result<(), String> {
    loop {
        let result = request(primary);
        if result.is_ok() || *pauses == 0 {
            return result;
        }
        *pauses -= 1;
        primary.pause();
    }
}

fn describe_loss(follower: &Follower) -> String {
    let (last, Lag { newest, primary_error, archive_error, .. }) =
        (follower.position(), follower.lag());
    let mut text = format!("writes after {} may be lost", Timestamp::from(last.time));
    if *newest > last.index {
        text += &format!("\n  the primary has committed at least entry {newest}");
    }
    text.extend(primary_error.iter().map(|error| format!("\n  primary: {error}")));
    text.extend(archive_error.iter().map(|fault| format!("\n  archive: {fault}")));
    text
}
