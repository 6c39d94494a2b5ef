//! Reads the result of `Service::webhook` as a service does, which cannot name its type.

use onebox::Service;
use payments::Payments;

#[test]
fn the_option_of_a_webhook_has_the_fields_of_each_release() {
    let webhook = |name| Payments.webhook(Payments.schema().method(name).unwrap()).unwrap();
    for (name, scheme, event_field) in [
        ("ReceivePayout", "StandardWebhooks", ""),
        ("ReceiveDispute", "Stripe", ""),
        ("ReceiveSponsorship", "GitHub", "event"),
    ] {
        assert_eq!(format!("{:?}", webhook(name).scheme), scheme);
        assert_eq!(webhook(name).event_field, event_field);
    }
    let of_0_3_0: &'static _ = webhook("ReceiveSponsorship");
    assert_eq!(of_0_3_0.fields, [("event", "{header.X-GitHub-Event}")]);
}
