//! The service of `examples/providers/webhooks` in Rust, so that one test covers both languages.

use std::process::ExitCode;

use onebox::prelude::*;

#[allow(unreachable_pub)]
mod generated {
    onebox::schema!("webhooks.v1");
}
use generated::*;

pub(crate) fn main() -> ExitCode {
    onebox::Binary::new(Webhooks).run()
}

/// Implements features without specs. The project in TypeScript has those.
macro_rules! features {
    ($($method:ident($tx:ident, $name:ident: $request:ty) -> $response:ty $body:block)+) => {
        $(impl Feature for $method {
            fn run($tx: &mut Tx<'_>, $name: $request) -> Outcome<$response> $body

            fn specs() -> Vec<Spec> {
                Vec::new()
            }
        })+
    };
}

features! {
    ReceiveStripe(tx, event: StripeEvent) -> Received {
        let object = event.data.and_then(|data| data.object).unwrap_or_default();
        Ok(report(tx, object.id, event.r#type, event.created))
    }
    ReceiveAdyen(tx, item: AdyenItem) -> Received {
        let name = item.merchant_reference;
        if item.event_code == "REFUND" && tx.subjects().get(&name).is_none() {
            return refuse(UnknownPayment { name });
        }
        let state = if item.success { item.event_code } else { "failed".to_owned() };
        Ok(report(tx, name, state, item.event_date))
    }
    ReceiveAdyenToken(tx, event: AdyenTokenEvent) -> Received {
        Ok(report(tx, event.event_id, event.r#type, event.created_at))
    }
    ReceivePaypal(tx, event: PaypalEvent) -> Received {
        Ok(report(tx, event.resource.unwrap_or_default().id, event.event_type, event.create_time))
    }
    ReceiveShopify(tx, order: ShopifyOrder) -> Received {
        let name = format!("{}@{}", order.id, order.shop_domain);
        if order.updated_at < tx.subjects().get(&name).and_then(|subject| subject.at) {
            return Ok(Received {});
        }
        Ok(report(tx, name, order.topic, order.updated_at))
    }
    ReceiveTwilio(tx, message: TwilioMessage) -> TwilioReply {
        report(tx, message.sid, message.status, None);
        let thanks = "<Response><Message>Thank you</Message></Response>";
        Ok(TwilioReply { twiml: if message.text.is_empty() { "" } else { thanks }.to_owned() })
    }
    ReceiveTwilioCall(tx, call: TwilioCall) -> Received {
        Ok(report(tx, call.order, format!("{} after {} s", call.status, call.seconds), call.at))
    }
    ReceiveSendgrid(tx, event: SendgridEvent) -> Received {
        let state = [event.category, vec![event.event]].concat().join(" ");
        Ok(report(tx, event.sg_message_id, state, event.timestamp))
    }
}

fn report(tx: &mut Tx<'_>, name: String, state: String, at: Option<Timestamp>) -> Received {
    tx.record(Reported { name, state, at });
    Received {}
}

impl Apply for Reported {
    fn apply(self, rows: &mut Rows<'_>) {
        let reports = rows.subjects().get(&self.name).unwrap_or_default().reports + 1;
        rows.put(&Subject { name: self.name, state: self.state, at: self.at, reports });
    }
}
