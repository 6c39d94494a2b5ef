//! The versions of a service that counts numbers, and changes its tables in each possible way.

use super::bundle;

/// The tables that store the counts.
#[derive(Clone, Copy)]
pub(super) struct Tables {
    /// The id and the key of each table. All rows have the same fields.
    keys: &'static [(u32, &'static str)],
    /// Statements that store `count` for `n`.
    write: &'static str,
    /// The stored count of `n`.
    read: &'static str,
}

pub(super) const FIRST: Tables =
    Tables { keys: &[(1, "'n'")], write: "db.t1.put({ n, count })", read: "db.t1.get(n)?.count" };
pub(super) const SPLIT: Tables = Tables {
    keys: &[(2, "'n'"), (3, "'n'")],
    write: "db.t2.put({ n, count: count >> 1 }); count & 1 ? db.t3.put({ n }) : db.t3.delete(n)",
    read: "2 * (db.t2.get(n)?.count ?? 0) + (db.t3.get(n) ? 1 : 0)",
};
pub(super) const OTHER_KEY: Tables = Tables {
    keys: &[(4, "'text', 'n'")],
    write: "db.t4.put({ text: 'key', n, count })",
    read: "db.t4.get('key', n)?.count",
};
pub(super) const NONE: Tables = Tables { keys: &[], write: "", read: "db.totals.get(n)?.count" };

const CONVERSION: &str = r#"onebox.convert("a.v1.Row1", {
  convert: ({ n, count }) => ({ t2: { n, count: count >> 1 }, t3: count & 1 ? { n } : undefined }),
  restore: ({ t2, t3 }) => ({ n: t2.n, count: 2 * t2.count + (t3 ? 1 : 0) }),
});"#;
pub(super) const RULE: &str = r#"onebox.compact("a.v1.Added", (stream, { n, times }) => {
  const group = stream.group(0, n);
  group.keepOnly("a.v1.Added", { n, times: times + (group.last("a.v1.Added")?.times ?? 0) });
});"#;

/// The schema and the script of a version.
#[derive(Clone)]
pub(super) struct Source([String; 2]);

impl Source {
    pub(super) fn plain(version: u32, tables: Tables) -> Source {
        Source::new([version; 2], &tables.declared(""), [tables; 2], "")
    }

    pub(super) fn split() -> Source {
        let tables =
            FIRST.declared("replaced_in_version: 2") + &SPLIT.declared("converted_from: 't1'");
        Source::new([1, 2], &tables, [Tables { read: SPLIT.read, ..FIRST }, SPLIT], CONVERSION)
    }

    pub(super) fn rebuilt(version: u32, old: Tables, new: Tables) -> Source {
        let tables = old.declared(&format!("replaced_in_version: {version}"))
            + &new.declared(&format!("rebuilt_in_version: {version}"));
        Source::new([version - 1, version], &tables, [old, new], "")
    }

    /// The feature throws if the changing tables disagree with `totals`.
    fn new(
        [oldest, newest]: [u32; 2],
        tables: &str,
        [old, new]: [Tables; 2],
        more: &str,
    ) -> Source {
        let proto = format!(
            r#"syntax = "proto3"; package a.v1;
            import "google/api/annotations.proto"; import "onebox/options.proto";
            service A {{
              option (onebox.service) = {{ oldest_version: {oldest} newest_version: {newest} }};
              rpc Add(Number) returns (Count) {{ option (google.api.http) = {{ post: "/add" body: "*" }}; }}
            }}
            message Number {{ uint32 n = 1; }}
            message Count {{ uint32 count = 1; }}
            message Added {{ option (onebox.event) = {{ id: 1 compact: true }}; uint32 n = 1; uint32 times = 2; }}
            message Total {{
              option (onebox.table) = {{ id: 9 name: "totals" key: ["n"] }};
              uint32 n = 1; uint32 count = 2;
            }}
            {tables}"#
        );
        let script = format!(
            r#"const read = (db, n) => (db.version() < {newest} ? {} : {}) ?? 0;
            onebox.feature("a.v1.Number", (tx, {{ n }}) => {{
              tx.record("a.v1.Added", {{ n, times: 1 }});
              const {{ count }} = tx.totals.get(n);
              if (read(tx, n) !== count) throw new Error("the tables disagree");
              return {{ count }};
            }});
            onebox.apply("a.v1.Added", (db, {{ n, times }}) => {{
              const count = read(db, n) + times;
              db.totals.put({{ n, count: (db.totals.get(n)?.count ?? 0) + times }});
              if (db.version() < {newest}) {{ {} }} else {{ {} }}
            }});
            onebox.specs("a.v1.Number", (spec) => [
              spec("a number is counted").given("a.v1.Added", {{ n: 1, times: 4 }}).when({{ n: 1 }})
                .returns({{ count: 5 }}).records("a.v1.Added", {{ n: 1, times: 1 }}),
            ]);
            {more} {RULE}"#,
            old.read, new.read, old.write, new.write
        );
        Source([proto, script])
    }

    pub(super) fn with(&self, old: &str, new: &str) -> Source {
        assert!(self.0.iter().any(|text| text.contains(old)), "the source lacks {old}");
        Source(self.0.each_ref().map(|text| text.replace(old, new)))
    }

    pub(super) fn bundle(&self) -> Vec<u8> {
        bundle(&self.0[0], &self.0[1])
    }
}

impl Tables {
    fn declared(self, option: &str) -> String {
        let table = |(id, key): &(u32, &str)| {
            format!(
                "message Row{id} {{
                   option (onebox.table) = {{ id: {id} name: 't{id}' key: [{key}] {option} }};
                   uint32 n = 1; uint32 count = 2; string text = 3; string padding = 4;
                 }}"
            )
        };
        self.keys.iter().map(table).collect()
    }
}
