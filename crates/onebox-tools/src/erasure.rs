//! Erases a tenant, waits for the confirmations of all members, and signs them as a receipt.

use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_admin::{Confirmations, EraseTenant, TenantErasure};
use onebox_node::admin::{Address, OperationError, Operator};
use onebox_node::machine::clocks::Clocks;
use onebox_node::{Keyring, Settings};
use onebox_service::{Schema, Timestamp};
use onebox_store::keys::KeyTree;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const SIGNATURE: &str = "signature: ";

/// The choices of an erasure.
#[derive(Debug, Clone, Copy)]
pub struct Erasure<'e> {
    /// The name of the tenant.
    pub tenant: &'e str,
    /// The address of any node.
    pub at: &'e Address,
    /// Allows a cluster without encryption, whose old files keep the data.
    pub rows_only: bool,
    /// The longest wait for the confirmations.
    pub timeout: Duration,
}

impl Erasure<'_> {
    /// Erases the tenant. Returns the receipt, or `None` without encryption. `progress` receives the
    /// reason of each wait.
    ///
    /// # Errors
    /// The tenant does not exist, the keyring differs, or a member has not confirmed in time.
    pub fn run(
        self,
        schema: &Schema,
        settings: &Settings,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Option<String>, String> {
        let keyring = Keyring::open(schema, settings)?;
        let operator = Operator::new(schema, settings, self.at.clone());
        let request = TenantErasure {
            tenant: self.tenant.to_owned(),
            keyring: format!("{:016x}", keyring.keys(0).id()),
            rows_only: self.rows_only,
        };
        let (until, cluster) = (Instant::now() + self.timeout, operator.status(0)?.cluster);
        let erase = || operator.try_call(EraseTenant, request.clone());
        let confirmed = await_confirmations(erase()?, until, progress, erase)?;
        let text = format!(
            "receipt of erasure\ntenant: {}\nservice: {}\ncluster: {cluster}\n{confirmed}complete: {}\n",
            self.tenant,
            schema.service,
            Timestamp::from(Clocks::start().read().wall)
        );
        Ok(keyring.tree().filter(KeyTree::encrypts_all).map(|tree| sign(&tree, text)))
    }
}

/// Repeats `confirm` until all nodes have confirmed. Returns the lines of the receipt.
pub(super) fn await_confirmations(
    first: Confirmations,
    until: Instant,
    progress: &mut dyn FnMut(&str),
    confirm: impl Fn() -> Result<Confirmations, OperationError>,
) -> Result<String, OperationError> {
    let mut newest = first;
    while let Some(reason) = newest.waits_for {
        if Instant::now() >= until {
            return Err(OperationError::Unconfirmed(format!(
                "no receipt yet: {reason}. The erasure continues by itself. Start or remove \
                 stopped nodes, and repeat the command"
            )));
        }
        progress(&reason);
        std::thread::sleep(POLL_INTERVAL);
        newest = confirm().or_else(waiting_for)?;
    }
    Ok(newest.lines.into_iter().map(|line| line + "\n").collect())
}

/// An erasure that has begun outlasts the failure of a node.
pub(super) fn waiting_for(error: OperationError) -> Result<Confirmations, OperationError> {
    match error {
        OperationError::Refused(_) => {
            Err(error.reworded(|why| format!("no receipt yet: {why}")).after_effect())
        }
        OperationError::Unavailable(why) | OperationError::Unconfirmed(why) => {
            Ok(Confirmations { waits_for: Some(why), lines: Vec::new() })
        }
    }
}

pub(super) fn sign(tree: &KeyTree, mut text: String) -> String {
    text += &format!("keyring: {:016x}\n", tree.id());
    format!("{text}{SIGNATURE}{}\n", STANDARD.encode(key_pair(tree).sign(text.as_bytes())))
}

/// Returns the Ed25519 key that verifies the receipts of a keyring, in Base64.
pub fn public_key(tree: &KeyTree) -> String {
    STANDARD.encode(key_pair(tree).public_key())
}

/// Returns true if the last line of a receipt is the signature of all earlier bytes.
pub fn is_authentic(receipt: &str, public_key: &str) -> bool {
    let verify = |(text, signature): (&str, &str)| {
        let key = UnparsedPublicKey::new(&ED25519, STANDARD.decode(public_key).ok()?);
        key.verify(text.as_bytes(), &STANDARD.decode(signature.trim()).ok()?).ok()
    };
    receipt.rsplit_once(SIGNATURE).and_then(verify).is_some()
}

fn key_pair(tree: &KeyTree) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&tree.signing_key()).expect("a seed has 32 bytes")
}
