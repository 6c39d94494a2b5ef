//! Members: a prepared call with entropy, a secret, and the signer of the tenant.

use onebox::prelude::*;

use super::*;

impl Prepare for Enroll {
    type Input = Member;

    fn read(reader: &Reader<'_>, request: EnrollRequest) -> Member {
        reader.members().get(&request.member).unwrap_or_default()
    }

    fn prepare(
        request: &EnrollRequest,
        known: Member,
        entropy: &mut Entropy,
        signer: &Signer,
    ) -> Card {
        let salt = if known.salt.is_empty() { entropy.bytes::<8>().to_vec() } else { known.salt };
        let signature = signer.sign(&[&salt[..], request.pin.as_bytes()].concat()).to_vec();
        Card { salt, signature }
    }

    fn finish(response: &mut EnrollResponse, card: Card, signer: &Signer) {
        response.signature = signer.sign(&card.signature).to_vec();
    }
}

impl Feature for Enroll {
    fn run(tx: &mut Tx<'_>, request: EnrollRequest) -> Outcome<EnrollResponse> {
        let is_new = tx.members().get(&request.member).is_none();
        if is_new {
            let salt = request.prepared.unwrap_or_default().salt;
            tx.record(Enrolled { member: request.member, salt });
        }
        Ok(EnrollResponse { is_new, signature: Vec::new() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Enrolled {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Member { name: self.member, salt: self.salt, since: Some(rows.now().into()) });
    }
}
