//! The flag with which a command accepts losses, by their names.

use std::io::IsTerminal;

use onebox_service::difference::{Loss, Unaccepted, check_consent};

use crate::terminal::is_confirmed;

/// The flag `--accept-loss`.
#[derive(clap::Args, Default)]
#[command(about = None, long_about = None)]
pub struct Consent {
    /// Accepts the losses with these names, which the plan lists; without names, asks at a terminal
    #[arg(long, value_name = "NAMES", value_delimiter = ',', num_args = 0.., require_equals = true)]
    accept_loss: Option<Vec<String>>,
}

impl Consent {
    /// Returns the names of all losses, if the operator accepts each of them.
    ///
    /// # Errors
    /// Lists all losses, and the flag that accepts them.
    pub fn accept(&self, losses: &[Loss]) -> Result<Vec<String>, Unaccepted> {
        let named = self.accept_loss.as_deref();
        let asks = named.is_some_and(<[String]>::is_empty) && std::io::stdin().is_terminal();
        if let Err(unaccepted) = check_consent(losses, named.unwrap_or_default()) {
            losses.iter().filter(|_| asks).for_each(|loss| eprintln!("  {loss}"));
            if !asks || !is_confirmed("continue", "accept these losses").unwrap_or(false) {
                return Err(unaccepted);
            }
        }
        let found = losses.iter().map(|it| &it.name);
        Ok(found.chain(named.into_iter().flatten()).cloned().collect())
    }
}
