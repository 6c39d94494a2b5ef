"""The forms of queries. An answer never depends on a plan, or on the order of equal rows."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

import values as v
from expressions import (
    ORDERED,
    bounded,
    built_json,
    clause,
    contains,
    direction,
    in_json,
    narrower,
    operators,
    sort_term,
)
from schema import ROWS_MAX, Field, Table
from scope import SCALARS, Expression, Scope, Unavailable, common, form, typed
from texts import NOTHING, Sql, joined, sql
from values import BOOL, DECIMAL, DURATION, EUROS, FLOAT, INTEGER, TEXT, Type

# No query has more rows. It bounds counts and sums.
COUNT = v.integer(0, ROWS_MAX**5)


@dataclass(frozen=True)
class Query:
    text: Sql
    types: list[Type]
    is_ordered: bool = False


@dataclass(frozen=True)
class Source:
    """A `FROM` clause. Its rows differ in `key`, unless that is empty."""

    text: Sql
    columns: list[Expression]
    key: list[Expression]


def retry[T](draw: Callable[[Scope], T], s: Scope) -> T:
    while True:
        used = set(s.used)
        try:
            return draw(s)
        except Unavailable:
            s.used.intersection_update(used)


# Sources


def column_of(alias: str, field: Field) -> Expression:
    return typed(field.type, t"{alias}.{field.name}")


def stored(table: Table, alias: str) -> Source:
    columns = [column_of(alias, it) for it in table.fields]
    return Source(sql(t"{table.name} {alias}"), columns, [column_of(alias, it) for it in table.key])


def some_table(s: Scope) -> Source:
    return stored(s.pick(*s.schema.tables), s.alias())


def named(text: Sql, alias: str, types: list[Type]) -> Source:
    return Source(text, [typed(it, t"{alias}.c{n}") for n, it in enumerate(types)], [])


def derived(s: Scope) -> Source:
    s.used.add("derived_table")
    inner, alias = subquery(s), s.alias()
    return named(sql(t"({inner.text}) {alias}"), alias, inner.types)


def equality(s: Scope, left: list[Expression], right: list[Expression]) -> Sql:
    def matches(a: Type, b: Type) -> bool:
        return not a.is_json and (a == b or (a in v.NUMBERS and b in v.NUMBERS))

    pairs = [(a, b) for a in left for b in right if matches(a.type, b.type)]
    alike = [(a, b) for a, b in pairs if a.type == b.type]
    a, b = s.pick(*(alike if s.chance(0.8) else pairs))
    return sql(t"{a} = {b}")


def join(s: Scope) -> Source:
    source = some_table(s)
    for _ in range(s.pick(1, 1, 1, 2)):
        other = derived(s) if s.chance(0.1) else some_table(s)
        kind = s.pick("join", "join", "left join", "left join", "right join", "full join")
        s.used.add(kind.replace(" ", "_"))
        columns = source.columns + other.columns
        on = [equality(s, source.columns, other.columns)]
        # PostgreSQL refuses a full join if it simplifies the equality away.
        if s.chance(0.3) and kind != "full join":
            on.append(s.over(*columns).value(BOOL))
        key = source.key + other.key if source.key and other.key else []
        source = Source(
            sql(t"{source.text} {kind} {other.text} on {joined(' and ', on)}"), columns, key
        )
    return source


def join_using(s: Scope) -> Source:
    s.used.add("join_using")
    first, second = s.pick(*s.schema.tables), s.pick(*s.schema.tables)
    shared = [
        it for it in first.fields if not it.type.is_json and any(it is b for b in second.fields)
    ]
    merged = [typed(it.type, t"{it.name}") for it in s.random.sample(shared, s.pick(1, 1, 2))]
    a, b = stored(first, s.alias()), stored(second, s.alias())
    kind = s.pick("join", "left join", "right join", "full join")
    text = sql(t"{a.text} {kind} {b.text} using ({merged})")
    return Source(text, a.columns + b.columns + merged * 8, a.key + b.key)


def each(items: Expression, alias: str) -> Source:
    """`json_each` of a list or a map."""
    assert items.type.item
    if items.type.kind == "list":
        key, rows = v.integer(0, 10**4), sql(t"jsonb_array_elements_text({items}) with ordinality")
        parts = sql(
            t"(n - 1)::numeric as key, x::{items.type.item.postgres} as value from {rows} e(x, n)"
        )
    else:
        key, rows = TEXT, sql(t"jsonb_each_text({items})")
        parts = sql(t"n as key, x::{items.type.item.postgres} as value from {rows} e(n, x)")
    text = sql(t"json_each({items}) {alias}", t"lateral (select {parts}) {alias}")
    columns = [typed(key, t"{alias}.key"), typed(items.type.item, t"{alias}.value")]
    return Source(text, columns, columns[:1])


def join_each(s: Scope) -> Source:
    s.used.add("json_each")
    table = some_table(s)
    items = each(s.over(*table.columns).json("list", "map"), s.alias())
    text = s.pick(t"{table.text}, {items.text}", t"{table.text} left join {items.text} on true")
    return Source(sql(text), table.columns + items.columns * 8, table.key + items.key)


def some_source(s: Scope) -> Source:
    draw = s.pick(*[some_table] * 8, join, join, join_using, join_each, derived)
    return draw(s)


# Subqueries in expressions


def correlated(s: Scope) -> tuple[Scope, Sql]:
    """The scope of another table, and the clauses that select its rows for the outer row."""
    if not s.allows_subqueries:
        raise Unavailable
    table = some_table(s)
    inner = s.over(*table.columns)
    conditions = [equality(s, table.columns, list(s.columns))] if s.chance(0.6) else []
    if s.chance(0.4):
        conditions.append(s.over(*table.columns, *s.columns).value(BOOL))
    return inner, sql(t"from {table.text}{clause('where', conditions, ' and ')}")


@form(BOOL)
def exists(s: Scope, _: Type) -> Expression:
    return typed(BOOL, t"({s.pick('', 'not ')}exists (select 1 {correlated(s)[1]}))")


@form(BOOL)
def in_subquery(s: Scope, _: Type) -> Expression:
    inner, rows = correlated(s)
    a = s.some()
    b = inner.value(s.pick(*v.NUMBERS) if a.type in v.NUMBERS and s.chance(0.3) else a.type)
    return typed(BOOL, t"({a} {s.pick('in', 'not in')} (select {b} {rows}))")


@form(*SCALARS)
def scalar_subquery(s: Scope, type: Type) -> Expression:
    inner, rows = correlated(s)
    a = inner.value(type)
    if type != BOOL and s.chance(0.5):
        return typed(a.type, t"(select {s.pick('min', 'max')}({a}) {rows})")
    return typed(a.type, t"(select {a} {rows} order by 1{direction(s)} limit 1)")


# Aggregates


def aggregate(s: Scope, window: Sql = NOTHING, *, is_final: bool = False) -> Expression:
    """Only a result that no other expression reads (`is_final`) can be a rounded sum of floats."""
    s = replace(s, allows_subqueries=False)
    where = sql(t" filter (where {s.value(BOOL)})") if s.chance(0.15) else NOTHING
    tail = sql(t"{where}{window}")
    distinct = "distinct " if window == NOTHING and s.chance(0.2) else ""
    name = s.pick("count", "extreme", "extreme", "sum", "sum", "sum", "avg", "collect")
    s.used.add(f"aggregate_{name}")
    match name:
        case "count":
            argument = sql(t"{distinct}{s.some()}") if s.chance(0.7) else sql(t"*")
            return typed(COUNT, t"count({argument}){tail}", t"(count({argument}){tail})::numeric")
        case "extreme":
            a = s.some()
            ours, for_bools = s.pick(("min", "bool_and"), ("max", "bool_or"))
            theirs = for_bools if a.type == BOOL else ours
            return typed(a.type, t"{ours}({a}){tail}", t"{theirs}({a}){tail}")
        case "sum" | "avg" if is_final and s.chance(0.3):
            a = s.column(FLOAT if name == "sum" or s.chance(0.5) else INTEGER)
            # An average of integers is a float, in which large terms of both signs could cancel.
            if a.type.low < -(2**31) and a.type.high > 2**31:
                raise Unavailable
            return typed(FLOAT, t"{name}({distinct}{a}){tail}")
        case "sum":
            a = s.value(s.pick(INTEGER, INTEGER, DECIMAL, DECIMAL, EUROS, DURATION, BOOL))
            if a.type == BOOL:
                return typed(COUNT, t"sum({a}){tail}", t"sum(({a})::int::numeric){tail}")
            bounds = 0, a.type.low * COUNT.high, a.type.high * COUNT.high
            type = bounded(*bounds) if a.type == INTEGER else a.type
            return typed(type, t"sum({distinct}{a}){tail}")
        case "avg":
            call = sql(t"({distinct}{s.value(DECIMAL)}){tail}")
            return typed(DECIMAL, t"avg{call}", t"quotient(sum{call}, count{call})")
        case _ if window == NOTHING:
            return collection(s, where)
        case _:
            raise Unavailable


def collection(s: Scope, where: Sql) -> Expression:
    a = s.column(s.some_type())
    order = sql(t"order by {a}{direction(s)}){where}")
    if a.type == TEXT and s.chance(0.6):
        name = s.pick("group_concat", "string_agg")
        return typed(TEXT, t"{name}({a}, '|' {order}", t"string_agg({a}, '|' {order}")
    postgres = t"coalesce(jsonb_agg({in_json(a)} {order}, '[]')"
    return typed(v.list_of(a.type), t"json_group_array({a} {order}", postgres)


def window_function(s: Scope, key: list[Expression], *, is_final: bool) -> Expression:
    partition = clause("partition by", [s.column(s.some_type()) for _ in range(s.pick(0, 1, 1))])
    terms = [sort_term(s, s.column(s.some_type())) for _ in range(s.pick(0, 1, 1, 2))]
    with_ties = sql(t"{partition}{clause('order by', terms)}")
    total = sql(t"{partition}{clause('order by', terms + [sort_key(s, it) for it in key])}")
    name = s.pick("rank", "row_number", "neighbour", "peers", "frame", "frame")
    s.used.add(f"window_{name}")
    match name:
        case "rank" | "row_number":
            call = sql(t"{s.pick('rank()', 'dense_rank()')} over ({with_ties})")
            if name == "row_number":
                call = sql(t"{s.pick('row_number()', 'ntile(3)')} over ({total})")
            return typed(COUNT, t"{call}", t"({call})::numeric")
        case "neighbour":
            a = s.some()
            b = s.operand(a.type)
            call = sql(
                s.pick(t"lag({a})", t"lead({a}, 2)", t"lag({a}, 1, {b})", t"first_value({a})")
            )
            return typed(common(a.type, a, b), t"{call} over ({total})")
        case "peers":
            return aggregate(s, sql(t" over ({with_ties})"), is_final=is_final)
        case _:
            start = s.pick("unbounded preceding", "2 preceding", "1 preceding", "current row")
            end = s.pick("current row", "1 following", "unbounded following")
            frame = sql(t" over ({total} rows between {start} and {end})")
            return aggregate(s, frame, is_final=is_final)


# Queries


def select(columns: list[Expression], rest: Sql, keyword: str = "select") -> Query:
    items = [sql(t"{it} as c{n}") for n, it in enumerate(columns)]
    return Query(sql(t"{keyword} {items} {rest}"), [it.type for it in columns])


def filtered(s: Scope, source: Source, *conditions: Sql) -> Sql:
    drawn = [s.over(*source.columns).value(BOOL)] if s.chance(0.1 if conditions else 0.3) else []
    return sql(t"from {source.text}{clause('where', [*conditions, *drawn], ' and ')}")


def outputs(s: Scope) -> list[Expression]:
    def output(s: Scope) -> Expression:
        if s.chance(0.05):
            s.used.add("built_json")
            return built_json(s)
        return s.json("list", "map", "message") if s.chance(0.05) else s.some()

    return [retry(output, s) for _ in range(s.pick(1, 1, 2, 3))]


def sort_key(s: Scope, column: Sql) -> Sql:
    return sql(t"{column}{direction(s)}")


def ordered(query: Query, terms: list[Sql]) -> Query:
    return Query(sql(t"{query.text} order by {terms}"), query.types, is_ordered=True)


def ordered_by_all(s: Scope, query: Query) -> Query:
    """Rows that tie are equal, so the answer has only one order."""
    if any(it.is_json for it in query.types):
        raise Unavailable
    places = s.random.sample(range(len(query.types)), len(query.types))
    return ordered(query, [sort_key(s, sql(s.pick(t"{it + 1}", t"c{it}"))) for it in places])


def ordered_by_key(s: Scope, query: Query, source: Source) -> Query:
    inner = s.over(*source.columns)
    terms = [inner.some() for _ in range(s.pick(0, 1, 1, 2))]
    # An integer literal would be the number of a column.
    terms = [it for it in terms if not it.onebox.lstrip("(- ").rstrip(")").isdigit()]
    return ordered(
        query, [sort_term(s, it) for it in terms] + [sort_key(s, it) for it in source.key]
    )


def limited(s: Scope, query: Query) -> Query:
    if not query.is_ordered or s.chance(0.5):
        return query
    offset = s.pick("", "", " offset 1", " offset 3")
    return replace(
        query, text=sql(t"{query.text} limit {s.pick(0, 1, 1, 2, 2, 3, 3, 5, 5, 8)}{offset}")
    )


def projection(s: Scope) -> Query:
    source = some_source(s)
    query = select(outputs(s.over(*source.columns)), filtered(s, source))
    return ordered_by_key(s, query, source) if source.key and s.chance(0.3) else query


def index_conditions(
    s: Scope, alias: str, index: list[Field], row: dict[str, Any]
) -> tuple[list[Sql], int]:
    """Conditions near a row on the first fields of an index, and the number of fixed fields."""

    def near(field: Field) -> Expression:
        return s.literal(field.type, row.get(field.json_name) if s.chance(0.8) else None)

    def bound(field: Field) -> Expression:
        if field.type in v.NUMBERS and s.chance(0.2):
            return replace(s.over(), depth=0).value(s.pick(*v.NUMBERS))
        return near(field)

    if item := index[0].type.item:
        samples = row.get(index[0].json_name, [])
        return [contains(column_of(alias, index[0]), s.literal(item, s.pick(None, *samples)))], 0
    fixed = s.random.randint(0, len(index))
    conditions = []
    for field in index[:fixed]:
        column = column_of(alias, field)
        bounds = [bound(field), bound(field), bound(field)]
        equal = t"{column} = {bounds[0]}"
        nulls = [t"{column} is null"] if None in field.samples else []
        among = t"{column} in ({[near(field), s.literal(field.type), near(field)]})"
        either = t"({column} = {bounds[1]} or {column} = {bounds[2]})"
        conditions.append(sql(s.pick(equal, equal, among, among, either, *nulls)))
    for field in index[fixed : fixed + 1]:
        column = column_of(alias, field)
        for _ in range(s.pick(0, 1, 1, 2)):
            conditions.append(sql(t"{column} {operators(s, field.type)} {bound(field)}"))
        if field.type in ORDERED and s.chance(0.15):
            conditions.append(sql(t"{column} between {bound(field)} and {bound(field)}"))
    return conditions, fixed


def index_scan(s: Scope) -> Query:
    table, alias = s.pick(*s.schema.tables), s.alias()
    source, index = stored(table, alias), s.pick(table.key, *table.indexes)
    conditions, fixed = index_conditions(s, alias, index, s.pick(*table.rows or [{}]))
    columns = [column_of(alias, it) for it in index if not it.type.is_json]
    query = select([*columns, s.pick(*source.columns)], filtered(s, source, *conditions))
    if s.chance(0.3):
        return query
    descending = s.pick(False, True, None)
    terms = dict.fromkeys(columns[s.pick(0, fixed) :] + source.key)
    return ordered(query, [sql(t"{it}{direction(s, descending)}") for it in terms])


def grouping(s: Scope, *, is_final: bool = False) -> Query:
    source = some_source(s)
    rows = replace(s.over(*source.columns), allows_subqueries=False)
    keys = [rows.some() for _ in range(s.pick(0, 1, 1, 1, 2))]
    totals = [retry(aggregate, rows) for _ in range(s.pick(1, 1, 2))]
    groups = rows.over(*totals)
    columns = [*keys, *totals, *([groups.some()] if s.chance(0.3) else [])]
    if is_final:
        columns.append(aggregate(rows, is_final=True))
    by = clause("group by", [sql(t"{n + 1}") for n in range(len(keys))])
    having = clause("having", [groups.value(BOOL)] if s.chance(0.3) else [])
    return select(columns, sql(t"{filtered(s, source)}{by}{having}"))


def final_grouping(s: Scope) -> Query:
    return grouping(s, is_final=True)


def windowing(s: Scope, *, is_final: bool = False) -> Query:
    source = s.pick(some_table, some_table, join_each)(s)
    rows = s.over(*source.columns)
    columns = [*source.key, window_function(rows, source.key, is_final=is_final)]
    return select(columns, filtered(s, source))


def final_windowing(s: Scope) -> Query:
    return windowing(s, is_final=True)


def distinct(s: Scope) -> Query:
    source = some_source(s)
    rows = s.over(*source.columns)
    return select(
        [rows.some() for _ in range(s.pick(1, 2))], filtered(s, source), "select distinct"
    )


def compound(s: Scope) -> Query:
    first, second = some_table(s), some_table(s)
    left = [s.over(*first.columns).some() for _ in range(s.pick(1, 1, 2))]
    rows = s.over(*second.columns)
    right = [
        narrower(rows, it.type) if it.type in v.NUMBERS else rows.value(it.type) for it in left
    ]
    a, b = s.random.sample(
        [select(left, filtered(s, first)), select(right, filtered(s, second))], 2
    )
    operator = s.pick("union", "union all", "intersect", "except")
    types = [common(x.type, x, y) for x, y in zip(left, right, strict=True)]
    return Query(sql(t"{a.text} {operator} {b.text}"), types)


def common_table(s: Scope) -> Query:
    inner, name = subquery(s), s.alias()
    source = named(sql(t"{name}"), name, inner.types)
    query = select(outputs(s.over(*source.columns)), filtered(s, source))
    hint = s.pick("", "", "materialized ", "not materialized ")
    return Query(sql(t"with {name} as {hint}({inner.text}) {query.text}"), query.types)


def recursion(s: Scope) -> Query:
    table, name = some_table(s), s.alias()
    start = s.over(*table.columns).value(s.pick(DECIMAL, FLOAT, TEXT, v.TIME, v.DATE))
    source = named(sql(t"{name}"), name, [v.integer(0, 2), common(start.type)])
    step = replace(s.over(*source.columns), depth=1, allows_subqueries=False).value(start.type)
    first = select([typed(INTEGER, t"0", t"0::numeric"), start], filtered(s, table))
    following = sql(t"select c0 + 1, {step} from {name} where c0 < 2")
    rows = sql(t"{first.text} {s.pick('union', 'union all')} {following}")
    text = sql(t"with recursive {name} as ({rows}) select c0, c1 from {name}")
    return Query(text, [it.type for it in source.columns])


def exact_query(s: Scope) -> Query:
    shapes = [projection] * 8 + [index_scan, grouping] * 3
    shape = s.pick(*shapes, windowing, distinct, compound, compound, common_table, recursion)
    s.used.add(shape.__name__)
    query = shape(s)
    return ordered_by_all(s, query) if not query.is_ordered and s.chance(0.2) else query


def subquery(s: Scope) -> Query:
    return limited(s, exact_query(replace(s, depth=min(s.depth, 1))))


def well_typed(s: Scope) -> Query:
    if s.chance(0.12):
        shape = s.pick(final_grouping, final_windowing)
        s.used.add(shape.__name__)
        return shape(s)
    return limited(s, exact_query(s))
