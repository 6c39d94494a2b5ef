"""The forms of scalar expressions. None of them can fail at run time."""

import values as v
from scope import SCALARS, Expression, Scope, Unavailable, common, form, typed
from texts import NOTHING, Sql, joined, quoted, sql
from values import (
    BOOL,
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
    Type,
)

ORDERED = [it for it in SCALARS if it not in (MONEY, EUROS)]
ZONES = ["Europe/Berlin", "America/New_York", "Asia/Kolkata", "Australia/Lord_Howe"]
COLLATIONS = [
    Sql("unicode", "unicode"),
    Sql("sv", '"sv-x-icu"'),
    Sql('"de-u-co-phonebk"', "phonebook"),
]


def bounded(*bounds: int) -> Type:
    if min(bounds) < v.INTEGER_MIN or max(bounds) > v.INTEGER_MAX:
        raise Unavailable
    return v.integer(*bounds)


def narrower(s: Scope, type: Type) -> Expression:
    """An operand that mixes with one of the type, and leaves the type of the result as it is."""
    if type in v.NUMBERS and s.chance(0.4):
        return s.value(s.pick(*v.NUMBERS[: v.NUMBERS.index(type) + 1]))
    return s.operand(type)


def comparable(s: Scope, type: Type) -> Expression:
    if type in v.NUMBERS and s.chance(0.3):
        return s.value(s.pick(*v.NUMBERS))
    return s.operand(type)


def mixed(s: Scope, type: Type) -> list[Expression]:
    """Two operands in any order, whose common type is the given one."""
    return s.random.sample([s.value(type), narrower(s, type)], 2)


def operators(s: Scope, type: Type) -> str:
    return s.pick("=", "<>", *(["<", "<=", ">", ">="] if type in ORDERED else []))


# Choices


@form(*SCALARS)
def searched_case(s: Scope, type: Type) -> Expression:
    a, b = mixed(s, type)
    if s.chance(0.2):
        a = s.value(type)
        return typed(a.type, t"case when {s.value(BOOL)} then {a} end")
    return typed(common(type, a, b), t"case when {s.value(BOOL)} then {a} else {b} end")


@form(*SCALARS)
def simple_case(s: Scope, type: Type) -> Expression:
    subject, (a, b) = s.some(), mixed(s, type)
    when = s.operand(subject.type)
    return typed(common(type, a, b), t"case {subject} when {when} then {a} else {b} end")


@form(*SCALARS)
def coalesce(s: Scope, type: Type) -> Expression:
    parts = mixed(s, type)
    name = s.pick("coalesce", "ifnull")
    return typed(common(type, *parts), t"{name}({parts})", t"coalesce({parts})")


@form(*SCALARS)
def nullif(s: Scope, type: Type) -> Expression:
    a = s.value(type)
    return typed(a.type, t"nullif({a}, {s.operand(type)})")


@form(*ORDERED)
def extreme(s: Scope, type: Type) -> Expression:
    a, b = mixed(s, type)
    name, theirs = s.pick(("min", "least"), ("max", "greatest"))
    postgres = t"case when {a} is not null and {b} is not null then {theirs}({a}, {b}) end"
    return typed(common(type, a, b), t"{name}({a}, {b})", postgres)


# Conditions


@form(BOOL, weight=8)
def comparison(s: Scope, _: Type) -> Expression:
    a = s.some()
    left, right = s.random.sample([a, comparable(s, a.type)], 2)
    return typed(BOOL, t"({left} {operators(s, a.type)} {right})")


@form(BOOL)
def distinct_from(s: Scope, _: Type) -> Expression:
    a = s.some()
    b = comparable(s, a.type)
    short, long = s.pick(("is", "is not distinct from"), ("is not", "is distinct from"))
    # `x is true` is another operator, which equals the comparison for a bool.
    return typed(BOOL, t"({a} {s.pick(short, long)} {b})", t"({a} {long} {b})")


@form(BOOL)
def is_null(s: Scope, _: Type) -> Expression:
    a = s.json("message") if s.chance(0.2) else s.some()
    return typed(BOOL, t"({a} {s.pick('is null', 'is not null')})")


@form(BOOL, weight=2)
def in_list(s: Scope, _: Type) -> Expression:
    a = s.some()
    items: list[Sql] = [s.operand(a.type) for _ in range(s.random.randint(1, 3))]
    if s.chance(0.1):
        items.append(sql(t"null"))
    return typed(BOOL, t"({a} {s.pick('in', 'not in')} ({items}))")


@form(BOOL, weight=2)
def between(s: Scope, _: Type) -> Expression:
    a = s.some()
    if a.type not in ORDERED:
        raise Unavailable
    low, high = comparable(s, a.type), comparable(s, a.type)
    return typed(BOOL, t"({a} {s.pick('between', 'not between')} {low} and {high})")


@form(BOOL, weight=3)
def logic(s: Scope, _: Type) -> Expression:
    if s.chance(0.25):
        return typed(BOOL, t"(not {s.value(BOOL)})")
    return typed(BOOL, t"({s.value(BOOL)} {s.pick('and', 'or')} {s.value(BOOL)})")


@form(BOOL)
def number_as_condition(s: Scope, _: Type) -> Expression:
    a = s.value(s.pick(*v.NUMBERS))
    return typed(BOOL, t"(not {a})", t"({a} = 0)")


# Numbers


@form(INTEGER, weight=5)
def integer_arithmetic(s: Scope, _: Type) -> Expression:
    a, b = mixed(s, INTEGER)
    x, y = a.type, b.type
    size = max(-x.low, x.high)
    match s.pick(*"+-*/%"):
        case "+":
            return typed(bounded(x.low + y.low, x.high + y.high), t"({a} + {b})")
        case "-":
            return typed(bounded(x.low - y.high, x.high - y.low), t"({a} - {b})")
        case "*":
            products = [m * n for m in (x.low, x.high) for n in (y.low, y.high)]
            return typed(bounded(*products), t"({a} * {b})")
        case "/":
            type = bounded(0, x.low, x.high) if y.low >= 0 else bounded(-size, size)
            return typed(type, t"({a} / {b})", t"div({a}, nullif({b}, 0))")
        case _:
            return typed(bounded(0, x.low, x.high), t"({a} % {b})", t"({a} % nullif({b}, 0))")


@form(DECIMAL, FLOAT, weight=5)
def arithmetic(s: Scope, type: Type) -> Expression:
    a, b = mixed(s, type)
    match s.pick(*"+-*/", *("%" if type == DECIMAL else "")):
        case "/" if type == DECIMAL:
            return typed(type, t"({a} / {b})", t"quotient({a}, {b})")
        case "/" | "%" as operator:
            return typed(type, t"({a} {operator} {b})", t"({a} {operator} nullif({b}, 0))")
        case operator:
            return typed(type, t"({a} {operator} {b})")


@form(INTEGER, DECIMAL, FLOAT, DURATION)
def negation(s: Scope, type: Type) -> Expression:
    a = s.value(type)
    if s.chance(0.5):
        return typed(bounded(-a.type.low, -a.type.high) if type == INTEGER else type, t"(- {a})")
    size = max(-a.type.low, a.type.high)
    return typed(bounded(0, size) if type == INTEGER else type, t"abs({a})")


@form(DECIMAL, FLOAT)
def rounding(s: Scope, type: Type) -> Expression:
    a = s.value(type)
    if type == FLOAT:
        return typed(type, t"round({a})", t"round_away({a})")
    return typed(type, t"round({a}{s.pick('', ', 0', ', 1', ', 2', ', 20')})")


@form(INTEGER)
def bool_as_integer(s: Scope, _: Type) -> Expression:
    a = s.value(BOOL)
    spelling = s.pick(t"({a} + 0)", t"cast({a} as integer)")
    return typed(v.integer(0, 1), spelling, t"({a})::int::numeric")


@form(INTEGER)
def cast_to_integer(s: Scope, _: Type) -> Expression:
    a = s.value(s.pick(DECIMAL, FLOAT))
    cast = sql(t"cast({a} as integer)", t"trunc({a})::numeric")
    return typed(v.integer(-(10**9), 10**9), t"case when abs({a}) < 1000000000 then {cast} end")


@form(DECIMAL, FLOAT)
def widening_cast(s: Scope, type: Type) -> Expression:
    a = s.value(s.pick(INTEGER, DECIMAL))
    name = "real" if type == FLOAT else "decimal"
    return typed(type, t"cast({a} as {name})", t"({a})::{type.postgres}")


@form(INTEGER, DECIMAL, FLOAT, TIME, DATE)
def cast_through_text(s: Scope, type: Type) -> Expression:
    a = s.value(type)
    name = {FLOAT: "real", TIME: "timestamp"}.get(type, type.kind)
    return typed(a.type, t"cast(cast({a} as text) as {name})", t"({a})::text::{type.postgres}")


# Money


@form(EUROS, weight=2)
def money_sum(s: Scope, _: Type) -> Expression:
    a, b = mixed(s, EUROS)
    if s.chance(0.5):
        return typed(EUROS, t"({a} + {b})", t"plus({a}, {b})")
    return typed(EUROS, t"({a} - {b})", t"with_amount({a}, ({a}).amount - ({b}).amount)")


@form(MONEY, EUROS, weight=2)
def money_product(s: Scope, type: Type) -> Expression:
    a, factor = s.value(type), s.pick("0", "3", "-7", "1.19", "0.5")
    if s.chance(0.5):
        return typed(
            type, t"({a} / {factor})", t"with_amount({a}, quotient(({a}).amount, {factor}))"
        )
    spelling = s.pick(t"({a} * {factor})", t"({factor} * {a})")
    return typed(type, spelling, t"with_amount({a}, ({a}).amount * {factor})")


@form(BOOL)
def money_comparison(s: Scope, _: Type) -> Expression:
    a, b = mixed(s, s.pick(MONEY, EUROS))
    operator = s.pick("<", "<=", ">", ">=")
    postgres = t"(({a}).currency = ({b}).currency and {a} {operator} {b})"
    return typed(BOOL, t"({a} {operator} {b})", postgres)


@form(DECIMAL)
def amount(s: Scope, _: Type) -> Expression:
    a = s.value(s.pick(MONEY, EUROS))
    return typed(DECIMAL, t"decimal({a})", t"({a}).amount")


@form(TEXT)
def currency(s: Scope, _: Type) -> Expression:
    a = s.column(s.pick(MONEY, EUROS))
    return typed(TEXT, t"({a} ->> 'currencyCode')", t"({a}).currency")


# Texts and bytes


def text_or_name(s: Scope) -> Expression:
    if s.chance(0.15):
        a = s.value(ENUM)
        return typed(TEXT, t"{a}", t"({a})::text")
    return s.value(TEXT)


@form(BOOL, weight=3)
def like(s: Scope, _: Type) -> Expression:
    a, word = text_or_name(s), s.pick(*v.SAMPLES[TEXT])
    letters = [s.pick(it, it, it.upper(), it.lower(), "_", "%") for it in word]
    start = s.random.randint(0, len(letters))
    pattern = s.pick("".join(letters), f"%{''.join(letters[start:][:2])}%", f"{word[:1].lower()}%")
    operator = s.pick("", "not ")
    if s.chance(0.1):
        escaped = quoted(f"%!{s.pick('%', '_')}%")
        return typed(
            BOOL,
            t"({a} {operator}like {escaped} escape '!')",
            t"(folded({a}) {operator}like {escaped} escape '!')",
        )
    b = s.value(TEXT) if s.chance(0.2) else s.literal(TEXT, pattern)
    return typed(
        BOOL, t"({a} {operator}like {b})", t"(folded({a}) {operator}like folded({b}) escape '')"
    )


@form(BOOL)
def nocase(s: Scope, _: Type) -> Expression:
    a, b, operator = s.value(TEXT), s.operand(TEXT), operators(s, TEXT)
    return typed(
        BOOL, t"({a} {operator} {b} collate nocase)", t"(folded({a}) {operator} folded({b}))"
    )


@form(BOOL)
def collated_comparison(s: Scope, _: Type) -> Expression:
    a, b = s.value(TEXT), s.operand(TEXT)
    return typed(BOOL, t"({a} {operators(s, TEXT)} {b} collate {s.pick(*COLLATIONS)})")


@form(TEXT, weight=2)
def change_case(s: Scope, _: Type) -> Expression:
    return typed(TEXT, t"{s.pick('lower', 'upper')}({text_or_name(s)})")


@form(TEXT, weight=2)
def concatenation(s: Scope, _: Type) -> Expression:
    a, b = text_or_name(s), text_or_name(s)
    return typed(TEXT, s.pick(t"({a} || {b})", t"concat({a}, {b})", t"concat_ws('-', {a}, {b})"))


@form(TEXT, BYTES)
def substring(s: Scope, type: Type) -> Expression:
    start, length = s.random.randint(1, 4), s.pick("", ", 0", ", 1", ", 3")
    return typed(type, t"substr({s.value(type)}, {start}{length})")


@form(TEXT)
def trim(s: Scope, _: Type) -> Expression:
    name = s.pick(Sql("trim", "btrim"), sql(t"ltrim"), sql(t"rtrim"))
    return typed(TEXT, t"{name}({text_or_name(s)}{s.pick('', ", 'aÄl'")})")


@form(TEXT)
def replacement(s: Scope, _: Type) -> Expression:
    old = s.pick("a", "Ä", "pf", "е", "0", "STATE_")
    return typed(TEXT, t"replace({text_or_name(s)}, '{old}', {s.value(TEXT)})")


@form(TEXT)
def cast_to_text(s: Scope, _: Type) -> Expression:
    a = s.value(s.pick(INTEGER, ENUM, DATE))
    postgres = t"trim_scale({a})::text" if a.type == INTEGER else t"({a})::text"
    return typed(TEXT, t"cast({a} as text)", postgres)


@form(TEXT)
def hexadecimal(s: Scope, _: Type) -> Expression:
    a = sql(t"coalesce({s.value(BYTES)}, {s.literal(BYTES)})")
    return typed(TEXT, t"hex({a})", t"upper(encode({a}, 'hex'))")


@form(BYTES)
def cast_to_bytes(s: Scope, _: Type) -> Expression:
    a = s.value(TEXT)
    return typed(BYTES, t"cast({a} as blob)", t"convert_to({a}, 'UTF8')")


@form(INTEGER)
def length(s: Scope, _: Type) -> Expression:
    a = s.value(BYTES) if s.chance(0.3) else text_or_name(s)
    name = s.pick("length", "octet_length")
    return typed(v.integer(0, 10**6), t"{name}({a})", t"{name}({a})::numeric")


@form(INTEGER)
def position(s: Scope, _: Type) -> Expression:
    a, b = text_or_name(s), s.operand(TEXT)
    return typed(v.integer(0, 10**6), t"instr({a}, {b})", t"strpos({a}, {b})::numeric")


# Times


def stored(s: Scope, type: Type) -> Expression:
    a = s.value(type)
    if not a.type.is_stored:
        raise Unavailable
    return a


def modified(s: Scope) -> tuple[Sql, Sql, Sql]:
    """The arguments of a function for times, and their result as a moment and as a local time."""
    source = s.value(DATE if s.chance(0.25) else TIME)
    zone = quoted(s.pick(*ZONES) if s.chance(0.6) else "UTC")
    is_implied = zone == "'UTC'" and (source.type == DATE or source.type.is_stored)
    arguments = [source, *([] if is_implied else [sql(t"{zone}")])]
    moment = sql(t"timezone({zone}, ({source})::timestamp)") if source.type == DATE else source
    if s.chance(0.1):
        clock = quoted(str(s.pick(*v.SAMPLES[TIME]).replace(tzinfo=None)))
        arguments[0], moment = sql(t"{clock}"), sql(t"timezone({zone}, {clock}::timestamp)")
    for _ in range(s.pick(0, 0, 1, 1, 2)):
        if s.chance(0.5):
            unit = s.pick("day", "month", "year")
            arguments.append(sql(t"'start of {unit}'"))
            moment = sql(t"date_trunc('{unit}', {moment}, {zone})")
        else:
            unit = s.pick("days", "days", "hours", "minutes", "seconds", "months", "years")
            step = f"'{s.pick('+1', '-1', '+7', '-30')} {unit}'"
            # Without `floor`, SQLite carries the days that a month lacks into the next month.
            floor = ", 'floor'" if unit in ("months", "years") else ""
            arguments.append(sql(t"{step}{floor}"))
            moment = sql(t"date_add({moment}, {step}, {zone})")
    return joined(", ", arguments), moment, sql(t"timezone({zone}, {moment})")


@form(DATE, weight=4)
def date_function(s: Scope, _: Type) -> Expression:
    arguments, _moment, local = modified(s)
    return typed(DATE, t"date({arguments})", t"{local}::date")


@form(TIME, weight=4)
def datetime_function(s: Scope, _: Type) -> Expression:
    arguments, moment, _local = modified(s)
    return typed(TIME, t"datetime({arguments})", t"date_trunc('second', {moment})")


@form(TEXT, weight=2)
def strftime(s: Scope, _: Type) -> Expression:
    arguments, _moment, local = modified(s)
    if s.chance(0.2):
        return typed(TEXT, t"time({arguments})", t"to_char({local}, 'HH24:MI:SS')")
    formats = {"%Y-%m": "YYYY-MM", "%d %H:%M": "DD HH24:MI", "%j": "DDD", "%G-%V %u": "IYYY-IW ID"}
    ours, theirs = s.pick(*formats.items())
    return typed(TEXT, t"strftime('{ours}', {arguments})", t"to_char({local}, '{theirs}')")


@form(INTEGER)
def unixepoch(s: Scope, _: Type) -> Expression:
    arguments, moment, _local = modified(s)
    type = v.integer(-(10**11), 10**11)
    return typed(type, t"unixepoch({arguments})", t"floor(extract(epoch from {moment}))")


@form(TIME, DATE)
def cast_of_time(s: Scope, type: Type) -> Expression:
    a = s.value(DATE) if type == TIME else stored(s, TIME)
    name = "timestamp" if type == TIME else "date"
    return typed(type, t"cast({a} as {name})", t"({a})::{type.postgres}")


@form(DATE)
def day_of_datetime(s: Scope, _: Type) -> Expression:
    arguments, _moment, local = modified(s)
    spelling = s.pick(t"date(datetime({arguments}))", t"cast(datetime({arguments}) as date)")
    return typed(DATE, spelling, t"{local}::date")


@form(BOOL)
def time_beside_day(s: Scope, _: Type) -> Expression:
    day: Sql = s.pick(Sql("'2026-03'", "'2026-03-01'::date"), s.literal(DATE), stored(s, DATE))
    operator = s.pick("<", ">=")
    if s.chance(0.5):
        return typed(BOOL, t"({stored(s, TIME)} {operator} {day})")
    arguments, _moment, local = modified(s)
    return typed(BOOL, t"(datetime({arguments}) {operator} {day})", t"({local} {operator} {day})")


@form(TIME, weight=2)
def time_plus_duration(s: Scope, _: Type) -> Expression:
    a, b, operator = s.value(TIME), s.column(DURATION), s.pick("+", "-")
    return typed(TIME, t"({a} {operator} {b})", t"({a} {operator} seconds({b}))")


@form(DURATION, weight=2)
def time_difference(s: Scope, _: Type) -> Expression:
    a, b = s.value(TIME), s.value(TIME)
    return typed(DURATION, t"({a} - {b})", t"extract(epoch from {a} - {b})")


@form(DURATION, weight=2)
def duration_arithmetic(s: Scope, _: Type) -> Expression:
    a, b = mixed(s, DURATION)
    return typed(DURATION, t"({a} {s.pick('+', '-')} {b})")


@form(DECIMAL)
def duration_product(s: Scope, _: Type) -> Expression:
    a = s.value(DURATION)
    if s.chance(0.5):
        return typed(DECIMAL, t"({a} / 60)", t"quotient({a}, 60)")
    return typed(DECIMAL, t"({a} * {s.pick(2, -3)})")


@form(BOOL)
def duration_beside_number(s: Scope, _: Type) -> Expression:
    seconds = s.pick("0", "1.5", "10", "-0.25")
    return typed(BOOL, t"({s.value(DURATION)} {operators(s, DURATION)} {seconds})")


# JSON


def contains(items: Expression, item: Expression) -> Expression:
    postgres = t"({item} = any(items({items})::{item.type.postgres}[]))"
    return typed(BOOL, t"contains({items}, {item})", postgres)


def in_json(a: Expression) -> Sql:
    """The argument of a function that builds JSON. PostgreSQL's JSON has scalars as texts."""
    return a if a.type.is_json else sql(t"{a}", t"({a})::text")


@form(BOOL, weight=2)
def list_contains(s: Scope, _: Type) -> Expression:
    items = s.json("list")
    if not items.type.item or items.type.item.is_json:
        raise Unavailable
    return typed(BOOL, t"coalesce({contains(items, s.operand(items.type.item))}, false)")


@form(INTEGER)
def list_length(s: Scope, _: Type) -> Expression:
    a = s.json("list")
    return typed(
        v.integer(0, 10**4), t"json_array_length({a})", t"jsonb_array_length({a})::numeric"
    )


def built_json(s: Scope) -> Expression:
    a = s.some()
    if s.chance(0.5):
        b = s.value(a.type)
        items = [in_json(a), in_json(b)]
        type = v.list_of(common(a.type, a, b))
        return typed(type, t"json_array({items})", t"jsonb_build_array({items})")
    b = s.some()
    members = sql(t"'x', {in_json(a)}, 'y', {in_json(b)}")
    type = v.message_of({"x": a.type, "y": b.type})
    return typed(type, t"json_object({members})", t"jsonb_build_object({members})")


# Order


def direction(s: Scope, descending: bool | None = None) -> Sql:
    descending = s.chance(0.4) if descending is None else descending
    word = " desc" if descending else s.pick("", "", " asc")
    if s.chance(0.1):
        return sql(t"{word} nulls {s.pick('first', 'last')}")
    return sql(t"{word}", t"{word} nulls {'last' if descending else 'first'}")


def sort_term(s: Scope, a: Expression) -> Sql:
    term: Sql = a
    if a.type == TEXT and s.chance(0.5):
        s.used.add("collated_order")
        nocase = sql(t"{a} collate nocase", t"folded({a})")
        term = s.pick(nocase, *(sql(t"{a} collate {it}") for it in COLLATIONS))
    return sql(t"{term}{direction(s)}")


def clause(keyword: str, parts: list[Sql], separator: str = ", ") -> Sql:
    return sql(t" {keyword} {joined(separator, parts)}") if parts else NOTHING
