//! The operations of a feature on logins, and their events in specs.

use onebox_quickjs::{Stopped, Value as Js};
use onebox_service::{Login, Tx};

use super::host::Arguments;
use super::operation::Operation;
use super::session::Session;

impl Session {
    pub(super) fn change_logins<'m>(
        &'m self,
        tx: &mut Tx<'_>,
        operation: Operation,
        arguments: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        match operation {
            Operation::LogIn => {
                let ticket = self.with_login(arguments, |user, login| tx.log_in(user, login))?;
                return self.machine().string(&ticket);
            }
            Operation::LogOut => tx.log_out(),
            Operation::EndLogins => tx.end_logins(self.text(&arguments[0])?),
            other => unreachable!("{other:?} changes no login"),
        }
        Ok(self.machine().undefined())
    }

    /// Takes a user, roles, a lifetime and a kind.
    pub(super) fn with_login<'m, T>(
        &'m self,
        arguments: &[Js<'m>],
        then: impl FnOnce(String, Login<'_>) -> T,
    ) -> Result<T, Stopped> {
        let roles = arguments[1].items()?.map(|role| self.text(&role?));
        let roles = roles.collect::<Result<Vec<_>, _>>()?;
        let lifetime = self.optional(&arguments[2], Self::duration)?;
        let kind = self.optional(&arguments[3], Self::text)?;
        let login = Login {
            roles: &Vec::from_iter(roles.iter().map(String::as_str)),
            lifetime: lifetime.unwrap_or(Login::default().lifetime),
            bare_kind: kind.as_deref(),
        };
        Ok(then(self.text(&arguments[0])?, login))
    }
}
