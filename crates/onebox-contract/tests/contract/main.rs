//! Tests of the rules. The expected results follow the documentation of protovalidate, and AIP-203.

mod behaviors;
mod common_types;
mod expressions;
mod findings;
mod values;

use onebox_contract::rules::Rules;
use prost::Message;
use prost_reflect::{DynamicMessage, MethodDescriptor};
use protox::file::{
    ChainFileResolver, File, FileResolver, GoogleFileResolver, IncludeFileResolver,
};

const NOW_MICROS: u64 = 1_000_000_000;
const SERVICE: &str = "service S { rpc Do(R) returns (R); }";

struct Text(String);

impl FileResolver for Text {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        File::from_source(name, &self.0)
    }
}

/// Returns the first method. `$` stands for `(buf.validate.field)`, and `!` begins a behavior.
fn method(text: &str) -> MethodDescriptor {
    let imports = "onebox/options buf/validate/validate google/api/field_behavior \
        google/api/annotations google/protobuf/timestamp google/protobuf/duration \
        google/protobuf/field_mask google/protobuf/wrappers google/protobuf/descriptor \
        google/protobuf/struct google/type/decimal google/type/money google/type/date";
    let imports = String::from_iter(imports.split(' ').map(|it| format!("import '{it}.proto';")));
    let service = if text.contains("service ") { "" } else { SERVICE };
    let text = text.replace('$', "(buf.validate.field)");
    let text = ('A'..='Z').fold(text, |text, first| {
        text.replace(&format!("!{first}"), &format!("(google.api.field_behavior) = {first}"))
    });
    let mut files = ChainFileResolver::new();
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../onebox-schema/proto");
    files.add(IncludeFileResolver::new(folder.into()));
    files.add(GoogleFileResolver::new());
    files.add(Text(format!("syntax = 'proto3'; {imports} {service} {text}")));
    let mut compiler = protox::Compiler::with_file_resolver(files);
    let pool =
        compiler.include_source_info(true).open_file("test.proto").unwrap().descriptor_pool();
    pool.services().next().unwrap().methods().next().unwrap()
}

fn encoded(method: &MethodDescriptor, request: &str) -> Vec<u8> {
    DynamicMessage::parse_text_format(method.input(), request).unwrap().encode_to_vec()
}

/// Each case is a request, and `ok`, the error, or the request that the feature receives instead.
#[track_caller]
fn check(schema: &str, cases: &[(&str, &str)]) {
    let method = method(schema);
    let rules = Rules::of_method(&method).unwrap();
    for (request, expected) in cases {
        let got = match rules.admit(&encoded(&method, request), NOW_MICROS) {
            Ok(None) => "ok".to_owned(),
            Ok(Some(rest)) => {
                DynamicMessage::decode(method.input(), &rest[..]).unwrap().to_string()
            }
            Err(violation) => format!("{} {}", violation.field, violation.problem),
        };
        assert_eq!(got.trim(), *expected, "{request}");
    }
}
