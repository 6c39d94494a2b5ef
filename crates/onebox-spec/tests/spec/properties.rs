//! Properties of the text format and of the protocol: both return the spec that was written, and
//! other input causes no panic.

use std::cell::RefCell;
use std::sync::Arc;

use inventory::*;
use onebox::{Code, Refusal, Service, Time, spec};
use onebox_spec::wire::{Codec, Encoding, SpecServer};
use onebox_spec::{Catalogue, text};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::property_checks::{changed, changed_text, changes, check, number};
use crate::text::without_unprinted_parts;

/// Any characters, including line breaks and control characters.
const TEXT: &str = "(?s).{0,30}";
/// The end of the year 9999.
const MICROS_MAX: u64 = 253_402_300_800_000_000;

#[test]
fn any_values_are_parsed_as_they_were_printed() {
    let catalogue = Catalogue::new(Inventory.schema());
    let line = (TEXT, any::<i64>()).prop_map(|(sku, quantity)| ReserveLine { sku, quantity });
    let inputs = (TEXT, number(), 0..MICROS_MAX, vec(line, 0..5), btree_map(TEXT, TEXT, 0..3));
    check(256, inputs, |(words, id, micros, lines, tags)| {
        let mut request = ReserveRequest { code: words.clone(), lines, ..Default::default() };
        request.tags.extend(tags);
        let spec = spec("any values")
            .at(Time(micros))
            .next_id(id.max(1))
            .given([ProductAdded { product: id, sku: words.clone() }])
            .when(request)
            .refused(Refusal::platform(Code::Aborted, words));
        let printed = text::print(&catalogue, &spec);
        let expected = vec![without_unprinted_parts(&spec)];
        assert_eq!(text::parse(&catalogue, &printed), Ok(expected), "{printed}");
    });
}

#[test]
fn a_changed_text_is_a_spec_or_an_error_inside_the_text() {
    let (catalogue, specs) = (Catalogue::new(Inventory.schema()), Inventory.specs());
    let texts: Vec<String> = specs.iter().map(|spec| text::print(&catalogue, spec)).collect();
    check(2_048, (any::<Index>(), changes()), |(spec, changes)| {
        let text = changed_text(&texts[spec.index(texts.len())], &changes);
        match text::parse(&catalogue, &text) {
            Ok(specs) => {
                let printed = text::print_all(&catalogue, &specs);
                let again = text::parse(&catalogue, &printed).expect("a printed spec is valid");
                assert_eq!(text::print_all(&catalogue, &again), printed, "{text}");
            }
            Err(error) => {
                let line = text.split('\n').nth(error.line - 1).expect("the line exists");
                assert!(error.column <= line.chars().count() + 1, "{error}\n{text}");
            }
        }
    });
}

#[test]
fn the_protocol_passes_a_spec_and_survives_a_changed_request() {
    let (codec, specs) = (Codec::new(&Catalogue::new(Inventory.schema())), Inventory.specs());
    let server = RefCell::new(SpecServer::new(Arc::new(Inventory)).unwrap());
    let forms = select(&[Encoding::Binary, Encoding::Json][..]);
    check(256, (any::<Index>(), forms, changes()), |(spec, form, changes)| {
        let spec = &specs[spec.index(specs.len())];
        let request = codec.write(form, "RunRequest", &codec.request(spec)).unwrap();
        // The changed request must not affect the next one.
        let _ = server.borrow_mut().run(form, &changed(&request, &changes));
        let response = server.borrow_mut().run(form, &request).unwrap();
        let response = codec.read(form, "RunResponse", &response).unwrap();
        assert_eq!(codec.check_response(spec, &response), Ok(()), "{}", spec.name);
    });
}
