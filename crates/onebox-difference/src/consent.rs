//! The losses of a change, and the consent to them.
//!
//! Invariant: consent accepts only the losses that it names. A flag that stays in a script thus accepts
//! no later loss.

use std::fmt;

use prost::Message;

/// Stored data, running code or a contract with clients that a change gives up.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Loss {
    /// One word, like `notes.language` or `timers:Bill`.
    #[prost(string, tag = "1")]
    pub name: String,
    /// What is lost, and the way to keep it.
    #[prost(string, tag = "2")]
    pub text: String,
}

impl Loss {
    /// Creates a loss.
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> Loss {
        Loss { name: name.into(), text: text.into() }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name, self.text)
    }
}

/// All losses of a change, one of which lacks consent. The text has a line for each, and then the flag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unaccepted(pub Vec<Loss>);

impl fmt::Display for Unaccepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names = Vec::new();
        for loss in &self.0 {
            writeln!(f, "  {loss}")?;
            names.extend((!names.contains(&&loss.name[..])).then_some(&loss.name[..]));
        }
        write!(f, "To accept this, add --accept-loss={}", names.join(","))
    }
}

impl std::error::Error for Unaccepted {}

/// Checks that each loss has its name among the accepted ones.
///
/// # Errors
/// Lists all losses.
pub fn check_consent(losses: &[Loss], accepted: &[String]) -> Result<(), Unaccepted> {
    let is_accepted = losses.iter().all(|it| accepted.contains(&it.name));
    if is_accepted { Ok(()) } else { Err(Unaccepted(losses.to_vec())) }
}
