//! `google.api.field_behavior`.

use crate::check;

const BOOK: &str = "
    message Book { string title = 1 [!REQUIRED]; Author author = 2; repeated Author editors = 3;
      int32 pages = 4 [$.int32.gte = 0]; }
    message Author { string name = 1 [!REQUIRED]; int32 age = 2; }";

#[test]
fn required_needs_a_value_other_than_the_default() {
    check(
        &format!(
            "{BOOK} message R {{ Book book = 1 [!REQUIRED];
               oneof o {{ int32 a = 2 [!REQUIRED]; int32 b = 3 [!REQUIRED]; }} }}"
        ),
        &[
            ("book {title: 't'} b: 1", "ok"),
            ("book {title: 't'}", "one of a, b is required"),
            ("book {}", "book is required"),
            ("book {pages: 1}", "book.title is required"),
            ("book {title: 't' author {}}", "book.author.name is required"),
        ],
    );
}

#[test]
fn an_update_needs_only_the_required_fields_in_its_mask() {
    check(
        &format!(
            "{BOOK} message R {{ Book book = 1 [!REQUIRED];
               google.protobuf.FieldMask update_mask = 2; }}"
        ),
        &[
            ("", "book is required"),
            ("book {pages: 1 author {age: 3}}", "ok"),
            ("book {editors {}}", "book.editors[0].name is required"),
            ("book {editors {}} update_mask {paths: 'pages'}", "ok"),
            ("book {} update_mask {paths: ['author', 'author.age']}", "ok"),
            ("book {} update_mask {paths: 'title'}", "book.title is required"),
            ("book {} update_mask {paths: 'book.title'}", "book.title is required"),
            ("book {} update_mask {paths: '*'}", "book.title is required"),
            ("book {} update_mask {paths: 'author.name'}", "book.author.name is required"),
            ("book {author {}} update_mask {paths: 'author'}", "book.author.name is required"),
            ("book {pages: -1} update_mask {paths: 'author'}", "book.pages must be at least 0"),
        ],
    );
}

#[test]
fn a_mask_from_json_selects_a_field_with_capital_letters() {
    check(
        "message T { string ownerID = 1 [!REQUIRED]; }
         message R { T t = 1; google.protobuf.FieldMask update_mask = 2; }",
        &[
            ("t {} update_mask {paths: 'owner_i_d'}", "t.ownerID is required"),
            ("t {} update_mask {paths: 'owner'}", "ok"),
        ],
    );
}

#[test]
fn output_only_fields_are_cleared_unless_they_select_the_resource() {
    check(
        "service S {
           rpc Do(R) returns (R) { option (google.api.http) = { patch: '/{t.code}' body: '*' }; } }
         message R { T t = 1; repeated T list = 2; map<int32, T> map = 3;
           google.protobuf.FieldMask update_mask = 4; }
         message T { int32 code = 1 [!OUTPUT_ONLY]; int32 etag = 2 [!OUTPUT_ONLY]; int32 own = 3;
           int32 made = 4 [!OUTPUT_ONLY, $.int32.gt = 9]; }",
        &[
            ("t {code: 1 etag: 2 own: 3}", "ok"),
            ("t {code: 1 made: 4}", "t{code:1}"),
            ("list {code: 1 etag: 2 own: 3}", "list:[{own:3}]"),
            ("map {key: 7 value {own: 3 made: 4}}", "map:[{key:7,value{own:3}}]"),
        ],
    );
}
