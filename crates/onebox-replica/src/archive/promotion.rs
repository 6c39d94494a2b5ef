//! Decides whether a second site may replace its primary.
//!
//! Invariant: unless the operator allows a loss, each partition has applied the primary's fence. No
//! write follows a fence, so the second site then has every acknowledged write.

use onebox_service::mutant::mutant;
use onebox_service::{Fault, Time, Timestamp};

use super::follower::{Follower, Lag, Primary};

/// Consecutive steps without more entries after which a promotion stops waiting for a fence that
/// the primary has committed.
const FETCH_ATTEMPTS_MAX: u32 = 3;

/// Decides whether a promotion continues without the primary's fence.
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
    /// The followers are ready for [`convert_to_replica`](super::follower::convert_to_replica).
    pub is_ready: bool,
    /// Describes the condition of the primary and the possible loss, for each partition.
    pub report: String,
}

/// Fences the primary and fetches its remaining entries. The call can be repeated.
///
/// # Errors
/// The disk failed, or this build cannot apply an entry.
pub fn take_over(
    followers: &mut [Follower],
    primary: &mut dyn Primary,
    loss: DataLoss,
) -> Result<Takeover, Fault> {
    // The primary serves during this first pass. One unreachable leader prevents all fences.
    let mut is_reachable = true;
    for follower in &mut *followers {
        is_reachable &= catch_up(follower, primary, 1)? || follower.lag().primary_error.is_none();
    }
    let mut takeover = Takeover { is_ready: true, report: String::new() };
    for follower in &mut *followers {
        let condition = match is_reachable || loss == DataLoss::Allowed {
            true => fence(follower, primary, loss)?,
            false => "this command has not fenced the primary".to_owned(),
        };
        let (partition, last) = (follower.partition(), follower.position().index);
        takeover.report += &format!("partition {partition}: entries up to {last}; ");
        if follower.has_fence()? || mutant("promotion without the fence") {
            takeover.report += "the primary is fenced, and nothing is lost\n";
        } else {
            takeover.is_ready &= loss == DataLoss::Allowed;
            takeover.report += &format!("{}\n  {condition}\n", describe_loss(follower));
        }
    }
    if takeover.is_ready {
        followers.iter_mut().try_for_each(Follower::shorten_log)?;
    }
    Ok(takeover)
}

/// Fences one partition and fetches its entries. Describes the condition of the primary.
fn fence(
    follower: &mut Follower,
    primary: &mut dyn Primary,
    loss: DataLoss,
) -> Result<String, Fault> {
    let fenced = if follower.has_fence()? { Ok(()) } else { primary.fence(follower.partition()) };
    let Err(error) = fenced else {
        catch_up(follower, primary, FETCH_ATTEMPTS_MAX)?;
        return Ok("the primary is fenced, but has not sent all entries".to_owned());
    };
    Ok(match (loss == DataLoss::Allowed).then(|| follower.fence_archive()) {
        None => format!("the primary may be fenced, but has not confirmed it: {error}"),
        Some(Ok(())) => "the primary fences itself when it next reads the archive".to_owned(),
        Some(Err(fault)) => format!("the primary is NOT fenced, so keep it stopped: {fault}"),
    })
}

/// Fetches the available entries. Returns true if they contain the fence.
fn catch_up(
    follower: &mut Follower,
    primary: &mut dyn Primary,
    attempts: u32,
) -> Result<bool, Fault> {
    let mut left = attempts;
    while left > 0 && !follower.has_fence()? {
        left = if follower.step(Time(0), primary)? { attempts } else { left - 1 };
    }
    follower.has_fence()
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
