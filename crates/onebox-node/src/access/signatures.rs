//! Lets `ring` verify ES256 and RS256, which almost all issuers use. It is several times faster than
//! the default of `jsonwebtoken`, which keeps the other algorithms.

use std::sync::LazyLock;

use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, rust_crypto};
use jsonwebtoken::signature::{Error, Verifier};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind};
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};

/// Selects the cryptography of `jsonwebtoken` for this process, unless the service has done so.
/// Without a selection, the library panics if a service enables its other provider, too.
pub(super) fn install() {
    static PROVIDER: LazyLock<CryptoProvider> = LazyLock::new(|| CryptoProvider {
        verifier_factory: verifier,
        ..rust_crypto::DEFAULT_PROVIDER.clone()
    });
    let _ = PROVIDER.install_default();
}

enum Key {
    Es256(Vec<u8>),
    Rs256(RsaPublicKeyComponents<Vec<u8>>),
}

fn verifier(
    algorithm: &Algorithm,
    key: &DecodingKey,
) -> jsonwebtoken::errors::Result<Box<dyn JwtVerifier>> {
    // Some issuers pad their numbers, which `ring` would refuse.
    let unpadded = |number: &[u8]| number.iter().copied().skip_while(|it| *it == 0).collect();
    Ok(match (algorithm, key.family(), key.kind()) {
        (Algorithm::ES256, AlgorithmFamily::Ec, DecodingKeyKind::SecretOrDer(point)) => {
            Box::new(Key::Es256(point.clone()))
        }
        (Algorithm::RS256, AlgorithmFamily::Rsa, DecodingKeyKind::RsaModulusExponent { n, e }) => {
            Box::new(Key::Rs256(RsaPublicKeyComponents { n: unpadded(n), e: unpadded(e) }))
        }
        _ => (rust_crypto::DEFAULT_PROVIDER.verifier_factory)(algorithm, key)?,
    })
}

impl Verifier<Vec<u8>> for Key {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), Error> {
        let result = match self {
            Key::Es256(point) => {
                UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point).verify(message, signature)
            }
            Key::Rs256(key) => key.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature),
        };
        result.map_err(|_| Error::new())
    }
}

impl JwtVerifier for Key {
    fn algorithm(&self) -> Algorithm {
        match self {
            Key::Es256(_) => Algorithm::ES256,
            Key::Rs256(_) => Algorithm::RS256,
        }
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    // Node.js has made these keys, and signed a token without claims with each.
    const X: &str = "6-HPK5p7rcCuqnVU6VeDnjj9IXZAvq03t7oUAImQaX4";
    const Y: &str = "BUrXNUrAak2lL1asKkRH1P3smUOQnnd4yyEEYdqNV6E";
    const ES256: [&str; 2] = [
        "eyJhbGciOiJFUzI1NiJ9.e30",
        "rbYbwrRqQwSM1zbUUjMYMo9JlgW8Evl-_gWtUOKfMiOpM4qMu-FRpe97Q_ce4vuoQi2BGMPad6y3BDgXqUViyQ",
    ];
    const MODULUS: &str = "nNFKfkXn5IlQpi7a9mmiLNANApXAUwxtz_QBW_unN-nKU-LanLqzQl1o8xb6I_2b6zdIUyZcBAwnT9sNKuBVn_\
        B-i7LdvO-yhs1ki1SE8CLssHe4LbzA5RQyKet3fsnjloj-N-fohpBPn1h915WmJ1ECBLtO89WZ4dPm6zWxJ28a\
        SybuB0L5P1OBQiearrXKnJUdVHSmW3qp8xQGpRAPcn9cAilGpmZGT5Q7YSSo4sbHuuBbFtLccRX3qo7k5PMa1Y\
        _cWIQ4nLsZtxxtmsptoNHMN7T6zbN8ZWZr2eCw0j0DUyi0rJ3LvYh-P2xb0rHr1ldUJhQShNqhbHmbUgJIeQ";
    const RS256: [&str; 2] = [
        "eyJhbGciOiJSUzI1NiJ9.e30",
        "SN2mz5KLQHMVVw3eII8RV7PI9ijPvSxHcGp0LW_117RnbFISA_sJ3g2NH4CKc9c3vIQU8uBb5A7dC4KLCWPwjl\
        12fSZiVZfOu8-a05ladW6GK39mu9CZiWWY-UfDpWV2OaaRkyFejKlrcSsdxtSJAjw1yTYlVzac64cfpm68gqzA\
        LnHhwOqHJsUkCB5wnlFxi9_GrzbGhTQbn03uc-LWOX7_772maEHgI8HDrnksC0bNf9witmNraUBx2htKvOOhEB\
        n2nv5fuRkgRYSTUAkDCZomwZkSdVpGaaS0ga81Edx9pdMACLCTRG7zzHSSQUp_l90xiF531aE_l0cSynyk4Q",
    ];

    fn is_valid(algorithm: Algorithm, key: &DecodingKey, [message, signature]: [&str; 2]) -> bool {
        let signature = URL_SAFE_NO_PAD.decode(signature).unwrap();
        verifier(&algorithm, key).is_ok_and(|it| it.verify(message.as_bytes(), &signature).is_ok())
    }

    #[test]
    fn a_signature_holds_only_for_its_message_and_its_kind_of_key() {
        let ec = DecodingKey::from_ec_components(X, Y).unwrap();
        let rsa = DecodingKey::from_rsa_components(MODULUS, "AQAB").unwrap();
        let padded = DecodingKey::from_rsa_components(&format!("AAAA{MODULUS}"), "AAEAAQ").unwrap();
        for (algorithm, key, token, other) in [
            (Algorithm::ES256, &ec, ES256, &rsa),
            (Algorithm::RS256, &rsa, RS256, &ec),
            (Algorithm::RS256, &padded, RS256, &ec),
        ] {
            assert!(is_valid(algorithm, key, token));
            assert!(!is_valid(algorithm, key, ["another message", token[1]]));
            assert!(!is_valid(algorithm, other, token));
        }
    }
}
