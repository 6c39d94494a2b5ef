//! The findings must name exactly the lines with the comment `found`.

use super::{Finding, check_code, check_workflows};
use crate::rewrites::{Rewrites, rewrite};
use crate::source_map::{ALLOW_COMMENT, SourceMap};
use crate::syntax::SyntaxError;

type Check = fn(&str, &SourceMap) -> Result<Vec<Finding>, SyntaxError>;

/// Returns the printed findings. They are the same before and after the rewrites.
#[track_caller]
fn check(check: Check, code: &str) -> String {
    let lines_with = |comment| (1..).zip(code.lines()).filter(move |it| it.1.contains(comment));
    let allowed = lines_with(ALLOW_COMMENT).map(|it| format!("\n{ALLOW_COMMENT} a.ts:{}", it.0));
    let script = format!("(() => {{ {code}\n}})();{}", String::from_iter(allowed));
    let map = SourceMap::of_lines(&script);
    let built = rewrite(&script, &map, Rewrites { has_workflows: true, has_handles: true });
    let [before, after] = [script, built.unwrap()].map(|script| {
        let findings = check(&script, &map).unwrap();
        let mut lines =
            Vec::from_iter(findings.iter().flat_map(|it| &it.lines).map(|it| it.0.line));
        lines.sort_unstable();
        lines.dedup();
        assert_eq!(lines, Vec::from_iter(lines_with("// found").map(|it| it.0)), "{script}");
        String::from_iter(findings.iter().map(ToString::to_string))
    });
    assert_eq!(before, after);
    before
}

#[test]
fn an_error_names_the_line_the_variable_and_the_remedy() {
    let printed = check(check_code, "var last = 0;\nfeature(Bill, () => ++last); // found");
    assert!(printed.contains(":\n  a.ts:2: last\nKeep the value in a table"), "{printed}");
}

#[test]
fn locale_compare_is_found_where_it_compares_code_points() {
    check(
        check_code,
        "var shared = (a, b) => a.localeCompare(b); // found
        var sorted = (list) => list.toSorted(shared);
        var byName = (a, b) => a.name.localeCompare(b.name);
        var NAMES = ['b', 'A'].sort((a, b) => a.localeCompare(b)); // found
        var GERMAN = ['b', 'A'].sort((a, b) => a.localeCompare(b, 'de'));
        query(A, (_, list) => [sorted(list), list.sort.apply(list, [byName])]);
        apply(B, (rows, list) => rows.put(sorted(list)));
        convert(C, (old) => old.a?.localeCompare(old.b)); // found
        workflow(D, (flow, list) => {
          flow.transact('sort', () => list.toSorted(byName));
          list[0].localeCompare(list[1], 'en');
          return list[0].localeCompare(list[1]); // found
        });",
    );
}

#[test]
fn each_kind_of_change_of_a_module_is_found() {
    check(
        check_code,
        "var rate = 0, list = [], memo = new Map(), state = { lines: [], seen: new Set() }, format;
        var Ids = class _Ids { static last = 0; static next() { return ++this.last; } };
        var Cart = class { constructor() { this.all = new Map(); } add(a) { this.all.set(a); } };
        var cart = new Cart(), counter = { count: 0, raise() { this.count++; } }, lru = new Lru();
        var fill = (items) => items.push(1);
        feature(A, (tx, key) => {
          rate += 1; // found
          ({ rate } = key); // found
          [, list[0] = 1] = key; // found
          for (rate of key); // found
          list.sort(); // found
          format ??= 1; // found
          if (!memo.has(key)) memo.set(key, 1); // found
          memo.get(key).count = 5; // found
          (memo.get(key) ?? []).push(1); // found
          delete state?.lines; // found
          state.seen.add(key); // found
          Object.assign(state, key); // found
          const { seen } = state; // found
          seen.clear();
          for (const line of state.lines) line.done = true; // found
          list.forEach((it) => it.count++); // found
          fill(list); // found
          counter.raise(); // found
          cart.add(key); // found
          Ids.next(); // found
          lru.set(key, 1); // found
          globalThis.total = 1; // found
        });",
    );
}

#[test]
fn reads_copies_and_libraries_are_accepted() {
    check(
        check_code,
        "var cache = new Map(), parse = (a) => cache.set(a, 1); // library
        var Schema = class { test() { this.hits++; } }; // library
        var list = [], state = { a: 1 }, pattern = /a/g, price = new Decimal(1), calls = 0;
        var schema = new Schema(), pure = { sort: (a) => [...a].sort() };
        var makeRepo = () => ({ add(tx) { tx.record(); }, push(tx) {} }), repo = makeRepo();
        var sum = (items) => { let total = 0; items.forEach((it) => total += it); return total; };
        sum(list);
        query(A, (tx, list2) => {
          parse(sum(list2)), schema.test(), pure.sort(list), price.add(1), list.slice().sort();
          repo.add(tx);
          repo.push(tx);
          pattern.lastIndex = 0;
          const { ...copy } = state, row = stock.get(tx, list[0]);
          let chosen = state;
          chosen = { ...chosen }, chosen.a = copy.a = row.a = 2;
          calls++; // onebox-allow-change
          return [(calls) => calls++, class { list = 1; }];
        });",
    );
}

#[test]
fn a_change_is_found_behind_results_defaults_callbacks_and_copies() {
    check(
        check_code,
        "function* numbers() { let n = 0; while (true) yield ++n; }
        var ids = numbers(), A = { n: 0, tags: [] }, B = { n: 0 }, all = [B], getA = () => A;
        var counter = { n: 0, all: [], get next() { return ++this.n; },
          get lines() { return this.all; }, get size() { return 1; }, set size(it) {} };
        var Base = class { n = 0; inc() { return ++this.n; } };
        var Sub = class extends Base { inc() { return super.inc(); } }, sub = new Sub();
        function bump(state = B) { return ++state.n; } // found
        feature(C, (tx, tags) => {
          ids.next().value; // found
          ++getA().n; // found
          const picked = tags ? A : B; // found
          ++picked.n, bump();
          (tags && A).n++; // found
          all.map((it) => ++it.n); // found
          all.reduce((sum, it) => sum + ++it.n, 0); // found
          tags.reduce((sum) => { sum.n++; return sum; }, B); // found
          counter.next; // found
          counter.lines.push(1); // found
          counter.size = 1; // found
          sub.inc(); // found
          const copy = { ...A, n: 1 }; // found
          copy.tags.push(1);
        });",
    );
}

#[test]
fn a_change_of_a_new_value_is_accepted() {
    check(
        check_code,
        "function* numbers() { yield 1; }
        var A = { on: true, n: 0, tags: [] }, all = [A], fresh = () => ({ ...A }), same = (it) => it;
        var Carts = { create() { return { n: 0, inc() { this.n++; } }; } };
        var defaults = { get lines() { return []; } }, getLines = () => defaults.lines;
        var mail = Object.freeze({ push(tx) {}, urgent() { return this; } }), getA = () => A;
        function bump(state = A) { return ++state.n; }
        bump(), getA().n++;
        feature(B, (tx, tags) => {
          const line = A.on && { cents: 0 }, other = A.on ? {} : [];
          line.cents = other.cents = 5;
          Carts.create().inc(), numbers().next(), fresh().n++, same(A), same({}).n++, getA().n;
          const { lines } = defaults, spread = { ...defaults };
          defaults.lines.push(1), getLines().push(1), lines.push(1), spread.lines.push(1);
          mail.push(tx), mail.urgent().push(tx), bump({ n: 0 });
          all.map((it) => ({ ...it })).forEach((it) => it.n++);
          tags.reduce((sum) => { sum.n++; return sum; }, { ...A });
          const a = { ...A }, b = { ...A, tags: [] }, c = { ...A, ...tags };
          a.n++, a.tags = [], a.tags.push(1), b.tags.push(1), c.tags.push(1);
          const d = { ...A }, e = { ...A };
          Object.assign(d, { tags: [] }), d.tags.push(1), e[tags] = [], e.tags.push(1);
        });",
    );
}

#[test]
fn only_code_that_a_request_can_reach_counts() {
    check(
        check_code,
        "var rates = new Map(), next = 0;
        var addRate = (name) => rates.set(name, 1), times = (f) => f(1);
        addRate('EUR'), ['USD'].forEach(addRate), times(() => next++), (() => next++)();
        var registry = { add() { next++; }, unused() { next++; } };
        registry.add(), query(E, (_, it) => { const seen = new Set(); seen.add(it); });
        [1].reduceRight(() => next++, 0), JSON.parse('1', () => next++);
        var init = __esm({ 'a.ts'() { next = 1; } });
        var newId = () => next++;
        specs(A, (spec) => [spec(newId())]);
        workload(() => { let sold = 0; return { next() { sold++, next++; } }; });
        function helper() { next++; } // found
        var guarded = (method, run) => feature(method, (tx) => run(tx, tx.rows.next()));
        guarded(A, () => helper());
        guarded(B, () => next++); // found
        prepare(C, { finish() { next++; } }); // found
        var cases = { a: () => next++ }; // found
        var Service = class { run() { next++; } }; // found
        var counter = (() => { let count = 0; return () => ++count; })(); // found
        workflow(D, (flow, kind) => __async(null, null, function* () {
          cases[kind](), new Service().run(), counter();
        }));",
    );
}

#[test]
fn the_top_level_has_no_clock_and_no_random_numbers() {
    let printed = check(
        check_code,
        "var started = Date.now(); // found
        var today = new Date(); // found
        var draw = () => Math.random(); // found
        var seeds = [1].map(draw), fixed = new Date(0), now = () => Date.now();
        var Clock = class { at = Date.now(); get() { return new Date(); } };
        var Stamp = class { constructor() { this.at = Date(); } }, first = new Stamp(); // found
        var stamp = (at = new Date()) => at, start = stamp(fixed);
        var mark = (name, at = new Date()) => at, end = mark('end'); // found
        var note = (at = new Date()) => at, last = note(void 0); // found
        var json = JSON.stringify({ at() { return new Date(); } });
        var loaded = Date.now(); // library
        new Map().get(1), feature(A, () => [now(), new Clock().get()]);",
    );
    assert!(printed.contains("a.ts:1: Date.now()\n  a.ts:2: new Date()\n"), "{printed}");
}

#[test]
fn built_ins_that_differ_from_node_are_found() {
    check(
        check_code,
        "function draw() { return crypto.getRandomValues(a); } // library
        var token = () => draw(), other = () => crypto.randomUUID();
        RegExp.$1; // found
        Atomics.waitAsync(a); // found
        feature2(A, (tx, request) => {
          log({ token: request.token }, 'token', request.RegExp.input);
          RegExp['$&']; // found
          crypto.randomUUID(); // found
          return `${token()}`; // found
        });",
    );
}

#[test]
fn a_transaction_must_not_change_the_variables_of_its_run() {
    check(
        check_workflows,
        "workflow(A, (flow) => {
          let last, count = 0;
          const state = { lines: [], price: { add: (it) => it } }, seen = new Set();
          function named() { count++; } // found
          const steps = { total: 1, unused() { count++; },
            used() { count--; } }; // found
          flow.transact('named', named);
          flow.transact('made', make(count++));
          flow.transact('allowed', () => count++); // onebox-allow-change
          flow.transact('inline', (tx) => {
            [last] = ['pattern']; // found
            state.lines[0].done ||= true; // found
            [1].forEach((it) => seen.add(it)); // found
            let own = [...state.lines].sort();
            own += state.price.add(count) + steps.total, steps.used();
          });
          last = 'outside';
        });",
    );
}

#[test]
fn blocks_that_a_cancellation_skips_are_found() {
    check(
        check_workflows,
        "__async(null, null, function* () {
          try {} catch { yield flow.call(A); } // found
          step.catch(() => flow.call(A)); // found
          try {} catch { yield flow.sleep(1); } finally { yield flow.call(A); }
        });
        __async(null, null, function* () { flow.compensate(a); try {} catch { yield b(); } });
        __asyncGenerator(null, null, function* () {
          try { yield new __await(a); } finally {} // found
          try { yield 1; } finally { yield new __await(a); }
          try { for (var iter = __forAwait(a); yield new __await(iter.next());); } finally {
            try { yield new __await(iter.return()); } finally {}
          }
        });",
    );
}
