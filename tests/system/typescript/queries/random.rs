//! Random methods in SQL return the rows of SQLite, and each live query follows the writes.
//!
//! `ONEBOX_TEST_SQL_SEEDS=N` runs the seeds below N, and `M..N` begins at M.

use fastrand::Rng;
use rusqlite::{Connection, params};
use serde_json::{Value, json};
use test_harness::Server;

use super::{FOLDER, PROTO, Project};
use crate::api::events::Stream;
use crate::setup::client::Request;
use crate::turn;

const METHODS: usize = 24;
const ROUNDS: usize = 8;
const TEXTS: &str = "|a|ab|b|5|A";
/// `has(X)` stands for the test of the list `tags`.
const CONDITIONS: &str = "name = :s|name > :s|name in (:s, 'b')|has(:s)|has('a')|has(name)|not has('a')|\
    shelf = :n|shelf >= :n|id = :n|rank = :n|rank < :n|rank is null|rank is :n|\
    name = cast(:n as text)|cast(id as text) = :s|\
    shelf = 0 and id > :n|rank = :n and name <= :s|(shelf, id) > (0, :n)|name like :s|\
    name in (select owner from owners where level = :n)|\
    exists (select 1 from owners where owner = name and level > rank)|\
    (:s is null or name = :s)|(:s is null or has(:s))|(:n is null or rank = :n or shelf = :n)|\
    not (:n is null or shelf = :n)";
/// `#` stands for the conditions.
const SELECTS: [&str; 8] = [
    "select id from things where # order by shelf, id",
    "select id from things where # order by name desc, shelf desc, id desc limit 3",
    "select id from things where # order by rank, name, shelf, id limit 4 offset 1",
    "select '' || count(*) from things where #",
    "select quote(sum(rank)) || quote(max(id)) from things where #",
    "select name || count(*) from things where # group by name order by name",
    "select id || ':' || level from things join owners on owner = name where # order by 1",
    "select owner || count(id) from owners left join things on owner = name and (#) \
     group by owner order by owner",
];

fn pick<'t>(random: &mut Rng, choices: &'t str) -> &'t str {
    random.choice(Vec::from_iter(choices.split('|'))).unwrap()
}

struct Case {
    select: String,
    text: Option<&'static str>,
    number: Option<i32>,
    path: String,
}

impl Case {
    fn random(random: &mut Rng, method: usize) -> Case {
        let conditions = Vec::from_iter((0..random.u8(1..4)).map(|_| pick(random, CONDITIONS)));
        let filter = conditions.join(pick(random, " and | and | or "));
        let select = random.choice(SELECTS).unwrap().replace('#', &filter);
        let text = (select.contains(":s") && random.u8(..4) > 0).then(|| pick(random, TEXTS));
        let number = (select.contains(":n") && random.u8(..4) > 0).then(|| random.i32(-1..3));
        let mut query = Vec::from_iter(text.map(|it| format!("s={it}")));
        query.extend(number.map(|it| format!("n={it}")));
        Case { select, text, number, path: format!("/random/{method}?{}", query.join("&")) }
    }

    fn declare(&self, project: &Project, method: usize) {
        let select = self.select.replace("has(", "contains(tags, ");
        let rpc = format!(
            "rpc Random{method}(Request{method}) returns (Texts) {{
               option (google.api.http).get = '/random/{method}';
               option (onebox.method).sql = {{ field: 'texts' full_scan: true select: {:?} }};
             }}\nrpc Save(",
            select.replacen("select id from", "select '' || id from", 1)
        );
        project.edit(PROTO, "rpc Save(", &rpc);
        let fields = [(":s", "optional string s = 1;"), (":n", "optional int32 n = 2;")];
        let used = fields.iter().filter(|(name, _)| select.contains(name)).map(|it| it.1);
        let request = format!("message Request{method} {{ {} }}", String::from_iter(used));
        project.edit(PROTO, "message Nothing", &format!("{request}\nmessage Nothing"));
    }

    fn expected(&self, copy: &Connection) -> Value {
        let select =
            self.select.replace("has(", "exists (select 1 from json_each(tags) where value = ");
        let mut statement = copy.prepare(&select).expect(&select);
        if let Some(at) = statement.parameter_index(":s").unwrap() {
            statement.raw_bind_parameter(at, self.text).unwrap();
        }
        if let Some(at) = statement.parameter_index(":n").unwrap() {
            statement.raw_bind_parameter(at, self.number).unwrap();
        }
        let rows = statement
            .raw_query()
            .mapped(|row| row.get::<_, i64>(0).map(|it| it.to_string()).or_else(|_| row.get(0)));
        json!({ "texts": Vec::from_iter(rows.map(Result::unwrap)) })
    }
}

fn write(random: &mut Rng, server: &Server, copy: &Connection) {
    let (shelf, id, rank) = (random.i32(-1..2), random.u32(..6), random.i32(-2..3));
    let (name, rank) = (pick(random, "|a|ab|b|5|A|gone"), (rank >= -1).then_some(rank));
    let tags = json!(Vec::from_iter((0..random.u8(..4)).map(|_| pick(random, TEXTS))));
    let values = params![shelf, id, name, rank, tags.to_string()];
    copy.execute("insert or replace into things values (?, ?, ?, ?, ?)", values).unwrap();
    copy.execute("delete from things where name = 'gone'", []).unwrap();
    let mut owners = Vec::new();
    if random.u8(..4) == 0 {
        let (owner, level) = (pick(random, TEXTS), random.i32(-1..3));
        copy.execute("insert or replace into owners values (?, ?)", params![owner, level]).unwrap();
        owners.push(json!({ "owner": owner, "level": level }));
    }
    let thing = json!({ "shelf": shelf, "id": id, "name": name, "rank": rank, "tags": tags });
    let body = json!({ "things": [thing], "owners": owners });
    server.connect().succeed(&Request::post("/save", &body));
}

fn check_seed(seed: u64) {
    eprintln!("ONEBOX_TEST_SQL_SEEDS={seed}..{}", seed + 1);
    let (random, project) = (&mut Rng::with_seed(seed), Project::of(FOLDER, "queries-random"));
    project.edit(
        PROTO,
        "message Nothing",
        "message Texts { repeated string texts = 1; }\nmessage Nothing",
    );
    let cases = Vec::from_iter((0..METHODS).map(|method| Case::random(random, method)));
    cases.iter().enumerate().for_each(|(method, case)| case.declare(&project, method));
    let (server, copy) = (project.serve(&[], &[]), Connection::open_in_memory().unwrap());
    copy.execute_batch(
        "create table things (shelf integer, id integer, name text, rank integer, tags text,
           primary key (shelf, id));
         create table owners (owner text primary key, level integer);
         pragma automatic_index = off",
    )
    .unwrap();
    let open = |case: &Case| (Stream::open(server.address(), &case.path, ""), Value::Null);
    let mut live = Vec::from_iter(cases.iter().map(open));
    for round in 0..ROUNDS {
        // A single write shows a live query that misses one kind of change.
        (0..if round % 4 == 1 { 15 } else { 1 }).for_each(|_| write(random, &server, &copy));
        for (case, (stream, last)) in cases.iter().zip(&mut live) {
            let fresh = server.connect().request(&Request::get(&case.path)).json();
            assert_eq!(fresh, case.expected(&copy), "{}: {}", case.path, case.select);
            while *last != fresh {
                *last = stream.next().1;
            }
        }
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn fresh_and_live_results_equal_those_of_sqlite() {
    let _turn = turn();
    let range = std::env::var("ONEBOX_TEST_SQL_SEEDS").unwrap_or("3".to_owned());
    let (first, end) = range.split_once("..").unwrap_or(("0", &range));
    (first.parse().unwrap()..end.parse().unwrap()).for_each(check_seed);
}
