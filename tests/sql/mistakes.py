"""Queries that onebox must refuse for their types, and queries that can fail on a row."""

from dataclasses import replace

from queries import Query, select, some_table
from scope import Expression, Scope, typed
from texts import sql
from values import (
    BYTES,
    DATE,
    DECIMAL,
    DURATION,
    ENUM,
    EUROS,
    FLOAT,
    INTEGER,
    MONEY,
    TEXT,
    TIME,
)

# Each mistake has the types of its columns, and its text.
MISTAKES = {
    "unknown enum value": (
        [ENUM],
        ["{} = 'DRAFT'", "{} <> 'STATE_DRAF'", "{} in ('STATE_OPEN', 'x')"],
    ),
    "arithmetic on text": ([TEXT], ["{} + 1", "2 * {}", "- {}", "abs({})"]),
    "text beside number": ([TEXT, INTEGER], ["{} = {}", "{} < {}", "coalesce({}, {})"]),
    "text beside bytes": ([TEXT, BYTES], ["{} = {}"]),
    "malformed integer": ([INTEGER], ["{} = 'abc'", "{} > '1x'"]),
    "malformed decimal": ([DECIMAL], ["{} = '1,5'", "{} + 'abc'"]),
    "malformed time": ([TIME], ["{} > 'yesterday'", "{} < '2026-13-01T00:00:00Z'"]),
    "malformed date": ([DATE], ["{} = '2026-02-30'", "{} > '1.3.2026'"]),
    "malformed duration": ([DURATION], ["{} > 'long'"]),
    "time up to a day": ([TIME, DATE], ["{} <= {}", "{} = {}", "{0} between {1} and {1}"]),
    "time up to a literal day": ([TIME], ["{} <= '2026-03-01'", "{} = '2026-03-01'"]),
    "time beside number": ([TIME, INTEGER], ["{} > {}", "{} * {}"]),
    "sum of times": ([TIME, TIME], ["{} + {}"]),
    "unknown modifier": (
        [TIME],
        [
            "date({}, 'localtime')",
            "date({}, 'Europe/Berln')",
            "date({}, '1 dya')",
        ],
    ),
    "money beside number": ([MONEY], ["{} + 1", "{} = 9.50", "{} * 1e0"]),
    "product of money": ([EUROS, EUROS], ["{} * {}"]),
    "float beside time": ([FLOAT, DATE], ["{} = {}", "case when true then {} else {} end"]),
    "comparison with null": ([INTEGER], ["{} = null", "{} <> null", "{} < null"]),
    "date beside text": ([DATE, TEXT], ["{} = lower({})", "datetime({}) < lower({})"]),
    "local day beside time": ([TIME, TIME], ["{} >= date({}, 'Europe/Berlin')"]),
    "start before the zone": ([TIME], ["date({}, 'start of month', 'Europe/Berlin')"]),
    "unknown format": ([TIME], ["strftime('%Y %Q', {})"]),
    "unknown collation": ([TEXT], ["{} < 'a' collate no_such_collation"]),
}


def ill_typed(s: Scope) -> tuple[str, Query]:
    """Half of these queries read no row, because the refusal must not depend on the rows."""
    table = some_table(s)
    rows = replace(s.over(*table.columns), depth=0)
    if s.chance(0.15):
        reason = "wrong JSON path"
        spelling = s.pick("{} ->> 'nope'", "json_extract({}, '$.nope')", "{} -> '$[0]'")
        wrong = spelling.format(rows.json("message").onebox)
    else:
        reason, (types, spellings) = s.pick(*MISTAKES.items())
        wrong = s.pick(*spellings).format(*(rows.column(it).onebox for it in types))
    text = s.pick(
        t"select {wrong} from {table.text}",
        t"select 1 from {table.text} where ({wrong}) is null",
        t"select count(*) from (select {wrong} as c0 from {table.text}) where c0 is null",
        t"select 1 from {table.text} order by {wrong}",
    )
    return reason, Query(sql(text + s.pick(t"", t" limit 0")), [])


def fallible(s: Scope) -> tuple[str, Query]:
    """The expression is computed for each selected row, so both fail or neither does."""
    table = some_table(s)
    rows = replace(s.over(*table.columns), depth=0)
    key = s.pick(*table.key)
    where = s.pick(t"", t" where {key} = {s.literal(key.type)}")
    reason, expression = _fallible_expression(rows)
    return reason, select([expression], sql(t"from {table.text}" + where))


def _fallible_expression(s: Scope) -> tuple[str, Expression]:
    match s.pick("integer out of range", "two currencies", "malformed text"):
        case "integer out of range" as reason:
            a, b = s.column(INTEGER), s.column(INTEGER)
            if s.chance(0.25):
                return reason, typed(INTEGER, t"sum({a})", t"in_range(sum({a}))")
            operator = s.pick(*"+-*")
            return reason, typed(INTEGER, t"{a} {operator} {b}", t"in_range({a} {operator} {b})")
        case "two currencies" as reason:
            a, b = s.column(MONEY), s.operand(MONEY)
            if s.chance(0.5):
                return reason, typed(MONEY, t"sum({a})")
            return reason, typed(MONEY, t"{a} + {b}", t"plus({a}, {b})")
        case reason:
            a = s.column(TEXT)
            type = s.pick(INTEGER, DECIMAL)
            postgres = t"({a})::bigint" if type == INTEGER else t"({a})::numeric"
            return reason, typed(type, t"cast({a} as {type.kind})", postgres)
