//! Edits a service step by step, and releases each build before the next edit.

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs};

/// An old text of the schema or the code, and its replacement, in which `@` is the old text.
type Edit = (&'static str, &'static str);

const CHECKS: &str = "if let Some(note) = note {";
const NOTES: &[(&str, &[Edit])] = &[
    ("first", &[]),
    (
        "language",
        &[
            ("int64 rank = 7;", r#"@ string language = 8 [(onebox.field).backfill = "en"];"#),
            ("uint32 note = 1;", "@ bool is_german = 2;"),
            ("uint32 more = 2;", "@ bool is_german = 4;"),
            ("string title = 2;", "@ bool is_german = 3;"),
            ("Written { id, title }", "Written { id, title, is_german: request.is_german }"),
            ("old.is_translated", "self.is_german"),
            ("shelf: shelf(id),", r#"@ language: if is_translated { "de" } else { "en" }.into(),"#),
            (
                CHECKS,
                r#"@ assert_eq!(note.language != "en", total.is_translated, "the field differs");"#,
            ),
        ],
    ),
    ("renamed", &[("stars", "likes")]),
    (
        "indexed",
        &[
            (r#""notes" key: ["id"]"#, r#"@ index: { fields: ["rank", "is_short", "due"] }"#),
            (
                CHECKS,
                r#"@ assert_eq!(tx.notes().by_rank(note.rank).count(), 1, "the index differs");"#,
            ),
        ],
    ),
    (
        "unique",
        &[
            (r#""due"] }"#, r#"@ index: { fields: ["title"] unique: true }"#),
            (
                CHECKS,
                r#"@ assert!(tx.notes().by_title(&note.title).is_some(), "the index differs");"#,
            ),
        ],
    ),
    (
        "keyed",
        &[
            (r#""notes" key: ["id"]"#, r#""notes" key: ["shelf", "id"]"#),
            ("notes().get(id)", "notes().get((shelf(id), id))"),
            ("<Note>(&id)", "<Note>(&(shelf(id), id))"),
        ],
    ),
    (
        "wider",
        &[
            ("uint32 likes", "uint64 likes"),
            ("u64::from(note.likes)", "note.likes"),
            ("points as u32", "points"),
            ("title.len() as u64", "if title.starts_with('!') { 1 << 40 } else { @ }"),
        ],
    ),
    (
        "dropped",
        &[
            (r#"option (onebox.table) = { id: 2 name: "tags" key: ["id"] };"#, ""),
            ("rows.put(&Tag { id });", ""),
        ],
    ),
];

const LOOKUP: &str = r#"let member = tx.members().get((id % 3, id));
    if let Some(old) = member.and_then(|it| tx.open_personal(&it.email)) {
        assert_eq!(tx.members().by_email(&old).map(|it| it.id), Some(id), "the index differs");
    }
    @"#;
const READERS: &[(&str, &[Edit])] = &[
    ("readers", &[]),
    (
        "readers_keyed",
        &[
            (r#"key: ["id"]"#, r#"key: ["club", "id"] index: { fields: ["email"] unique: true }"#),
            ("tx.record(", LOOKUP),
        ],
    ),
];

/// The branch of a team that has undone `language`, and has reverted its commit.
const REVERTED: &[(&str, &[Edit])] = &[
    ("first", &[]),
    (
        "reverted",
        &[
            ("string title = 2;", "@ uint32 rating = 3;"),
            ("Written { id, title }", "Written { id, title, rating: 1 }"),
            ("int64 rank = 7;", "reserved 7;"),
            ("rank: 5 - i64::from(id),", ""),
        ],
    ),
];

/// A new table takes the id of a dropped one.
const REUSED: &[(&str, &[Edit])] = &[
    ("first", &[]),
    (
        "untagged",
        &[
            (r#"option (onebox.table) = { id: 2 name: "tags" key: ["id"] };"#, ""),
            ("rows.put(&Tag { id });", ""),
        ],
    ),
    (
        "starred",
        &[(
            "message Tag {",
            r#"message Star { option (onebox.table) = { id: 2 name: "stars" key: ["id"] };"#,
        )],
    ),
];

/// One edit gives a table another name and another key.
const LABELED: &[(&str, &[Edit])] = &[
    ("first", &[]),
    (
        "labeled",
        &[
            (r#""tags" key: ["id"] };"#, r#""labels" key: ["kind", "id"] }; uint32 kind = 2;"#),
            ("Tag { id }", "Tag { id, kind: 0 }"),
        ],
    ),
];

/// The first build moves a row with each request. The last one only corrects a `backfill`.
const CLUBS: &[(&str, &[Edit])] = &[
    (
        "clubs",
        &[
            (r#" [(onebox.field).person_kind = "reader"]"#, ""),
            (" [(onebox.field).personal = true]", ""),
            (r#"key: ["id"]"#, r#"key: ["id", "club"]"#),
            ("rows.put(", MOVE),
            ("club: self.id % 3", "club"),
        ],
    ),
    (
        "clubs_level",
        &[
            (r#"["id", "club"]"#, r#"["id"]"#),
            ("club = 3;", r#"@ uint32 level = 4 [(onebox.field).backfill = "1"];"#),
            (MOVE, "rows.put("),
            ("uint32 number", "uint64 number"),
            ("id as u32", "id"),
            ("club })", "club: 0, level: 9 })"),
        ],
    ),
    ("clubs_corrected", &[(r#""1""#, r#""2""#)]),
];
const MOVE: &str = "let club = rows.members().by_id(self.id).next().map_or(0, |it| it.club) + 1;
    rows.delete::<Member>(&(self.id, club - 1));
    rows.put(";

fn main() -> Result<(), Box<dyn Error>> {
    for (service, builds) in [
        ("notes", NOTES),
        ("notes", REVERTED),
        ("notes", REUSED),
        ("notes", LABELED),
        ("readers", READERS),
        ("readers", CLUBS),
    ] {
        let (proto, code) = (format!("{service}.proto"), format!("src/{service}.rs"));
        println!("cargo::rerun-if-changed={proto}\ncargo::rerun-if-changed={code}");
        let mut texts = [fs::read_to_string(&proto)?, fs::read_to_string(code)?];
        let mut lock = None;
        for (name, edits) in builds {
            for (old, new) in *edits {
                assert!(texts.iter().any(|text| text.contains(old)), "{name} lacks {old}");
                texts = texts.map(|text| text.replace(old, &new.replace('@', old)));
            }
            let folder = PathBuf::from(env::var("OUT_DIR")?).join(name);
            fs::create_dir_all(&folder)?;
            fs::write(folder.join(&proto), &texts[0])?;
            // An included file cannot have a module header.
            fs::write(folder.join("code.rs"), texts[1].replace("//!", "//"))?;
            let compiled = onebox_schema::compile(&folder.join(&proto), &[], lock.as_deref())?;
            fs::write(folder.join("schema.rs"), compiled.rust)?;
            fs::write(
                folder.join(format!("onebox.{service}.v1.descriptors")),
                compiled.descriptors,
            )?;
            let kept =
                compiled.lock.split_inclusive('\n').filter(|it| !it.starts_with("released "));
            lock = Some(String::from_iter(kept).replace("\nedition ", "\nreleased 1\nedition "));
        }
    }
    Ok(())
}
