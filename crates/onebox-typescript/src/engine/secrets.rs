//! Hashes passwords with Argon2id, verifies those of bcrypt, too, and signs with the key of the tenant.
//!
//! Invariant: only the step `prepare` spends the time of a hash, and no hash exceeds the limits.

use argon2::{Config, Variant, Version};
use constant_time_eq::constant_time_eq;
use onebox_quickjs::{Stopped, Value as Js};
use onebox_service::login::password::{is_bcrypt, password_forms};

use super::host::{Arguments, Scope};
use super::session::Session;
use crate::limits::{BCRYPT_COST_MAX, PASSWORD_MEMORY_KIB_MAX, PASSWORD_PASSES_MAX};

const SALT_BYTES: usize = 16;
const NO_HASH: &str = "the second argument of verifyPassword() is no hash of Argon2 or bcrypt";

impl Session {
    /// Takes the name of a function, and its arguments.
    pub(super) fn use_secrets<'m>(
        &'m self,
        scope: &mut Scope<'_, '_>,
        [name, first, second, third, ..]: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let machine = self.machine();
        let (name, text) = (self.text(name)?, self.text(first)?);
        let result =
            match (&name[..], scope) {
                ("hashPassword" | "missPassword", Scope::Prepare(_, entropy)) => {
                    let cost =
                        Cost { memory_kib: self.unsigned(second)?, passes: self.unsigned(third)? };
                    let (salt, forms) = (entropy.bytes(), password_forms(&text));
                    // An unknown user must take as long as a wrong password, which tries each form.
                    let count = if name == "missPassword" { forms.len() } else { 1 };
                    let hashes = forms[..count].iter().map(|form| hash(form, salt, cost));
                    hashes.collect::<Result<Vec<_>, _>>().map(|it| machine.string(&it[0]))
                }
                ("verifyPassword", Scope::Prepare(..)) => {
                    verify(&text, &self.text(second)?).map(|it| Ok(machine.boolean(it)))
                }
                ("sign", Scope::Prepare(signer, _) | Scope::Finish(signer)) => {
                    Ok(machine.bytes(&signer.sign(text.as_bytes())))
                }
                ("equal", _) => Ok(Ok(machine
                    .boolean(constant_time_eq(text.as_bytes(), self.text(second)?.as_bytes())))),
                _ => Err(format!("only the step prepare can call {name}()")),
            };
        result.unwrap_or_else(|problem| self.fail(problem))
    }
}

#[derive(Clone, Copy)]
struct Cost {
    memory_kib: u64,
    passes: u64,
}

impl Cost {
    /// Reads a PHC string, like `$argon2id$v=19$m=19456,t=2,p=1$SALT$HASH`. `v=` is optional.
    fn of_hash(hash: &str) -> Option<Cost> {
        let (memory, rest) = hash.rsplit('$').nth(2)?.strip_prefix("m=")?.split_once(",t=")?;
        Some(Cost {
            memory_kib: memory.parse().ok()?,
            passes: rest.split_once(',')?.0.parse().ok()?,
        })
    }

    fn check(self) -> Result<(), String> {
        let Cost { memory_kib, passes } = self;
        if memory_kib <= PASSWORD_MEMORY_KIB_MAX && passes <= PASSWORD_PASSES_MAX {
            return Ok(());
        }
        Err(format!(
            "the hash needs {memory_kib} KiB and {passes} passes, and the limits are \
             {PASSWORD_MEMORY_KIB_MAX} and {PASSWORD_PASSES_MAX}"
        ))
    }
}

fn hash(password: &str, salt: [u8; SALT_BYTES], cost: Cost) -> Result<String, String> {
    cost.check()?;
    let config = Config {
        variant: Variant::Argon2id,
        version: Version::Version13,
        mem_cost: cost.memory_kib as u32,
        time_cost: cost.passes as u32,
        lanes: 1,
        hash_length: 32,
        ..Config::default()
    };
    argon2::hash_encoded(password.as_bytes(), &salt, &config)
        .map_err(|error| format!("cannot hash the password: {error}"))
}

fn verify(password: &str, hash: &str) -> Result<bool, String> {
    let invalid = |error: &dyn std::fmt::Display| format!("{NO_HASH}: {error}");
    if is_bcrypt(hash) {
        let cost = hash.parse::<bcrypt::HashParts>().map_err(|_| NO_HASH)?.get_cost();
        if cost > BCRYPT_COST_MAX {
            return Err(format!(
                "the hash has the cost {cost}, and the limit is {BCRYPT_COST_MAX}"
            ));
        }
    } else {
        Cost::of_hash(hash).ok_or(NO_HASH)?.check()?;
    }
    for form in password_forms(password) {
        let is_equal = match is_bcrypt(hash) {
            true => bcrypt::verify(&form, hash).map_err(|_| NO_HASH)?,
            false => argon2::verify_encoded(hash, form.as_bytes()).map_err(|it| invalid(&it))?,
        };
        if is_equal {
            return Ok(true);
        }
    }
    Ok(false)
}
