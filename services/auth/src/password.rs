//! Hashes passwords with Argon2id. Only the step `prepare` may spend this time.

use argon2::{Config, Variant, Version};
use constant_time_eq::constant_time_eq;
use onebox::{Entropy, password_forms};

use crate::{PasswordHash, Policy};

const SALT_BYTES: usize = 16;

impl PasswordHash {
    pub(crate) fn new(password: &str, policy: Policy, entropy: &mut Entropy) -> PasswordHash {
        let salt = entropy.bytes::<SALT_BYTES>().to_vec();
        let salted = PasswordHash { salt, ..PasswordHash::of_nobody(policy) };
        PasswordHash { hash: salted.compute(&password_forms(password)[0]), ..salted }
    }

    /// Returns a hash that matches no password, and takes as long to check as a real one.
    pub(crate) fn of_nobody(policy: Policy) -> PasswordHash {
        let (memory_kib, passes) = (policy.hash_memory_kib, policy.hash_passes);
        PasswordHash { memory_kib, passes, salt: vec![0; SALT_BYTES], hash: Vec::new() }
    }

    pub(crate) fn matches(&self, password: &str) -> bool {
        password_forms(password)
            .iter()
            .any(|form| constant_time_eq(&self.compute(form), &self.hash))
    }

    fn compute(&self, password: &str) -> Vec<u8> {
        let config = Config {
            variant: Variant::Argon2id,
            version: Version::Version13,
            mem_cost: self.memory_kib,
            time_cost: self.passes,
            lanes: 1,
            hash_length: 32,
            ..Config::default()
        };
        argon2::hash_raw(password.as_bytes(), &self.salt, &config)
            .expect("the schema allows only valid costs")
    }
}
