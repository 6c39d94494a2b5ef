"""Random methods in SQL, with parameters and pages."""

import json
from dataclasses import dataclass, replace
from random import Random
from typing import Any

import queries as q
import values as v
from expressions import operators
from schema import INTEGERS, PROTO_TYPES, Field, message
from scope import Expression, Scope, Unavailable, typed
from texts import Sql, sql
from values import Type


@dataclass(frozen=True)
class Method:
    """The text for PostgreSQL has `$p0$` in the place of the parameter `p0`."""

    name: str
    query: q.Query
    parameters: list[Field]
    columns: list[Field]
    used: set[str]

    def rpc(self) -> str:
        text = json.dumps(self.query.text.onebox, ensure_ascii=False)
        return f"""  rpc {self.name}({self.name}Request) returns ({self.name}Response) {{
    option (google.api.http) = {{ post: "/{self.name}" body: "*" }};
    option (onebox.method) = {{ sql: {{ field: "lines" full_scan: true select: {text} }} }};
  }}
"""

    def messages(self) -> str:
        paging = [
            Field("page_size", "uint32", v.INTEGER, []),
            Field("page_token", "string", v.TEXT, []),
        ]
        return (
            message(f"{self.name}Request", self.parameters + paging)
            + message(f"{self.name}Line", self.columns)
            + f"message {self.name}Response {{\n"
            + f"  repeated {self.name}Line lines = 1;\n  string next_page_token = 2;\n}}\n"
        )

    def call(self, random: Random) -> tuple[dict[str, Any], str]:
        """A request, and the text with the same arguments for PostgreSQL."""
        request, text = {"pageSize": random.randint(1, 5)}, self.query.text.postgres
        for field in self.parameters:
            value = random.choice(field.samples)
            text = text.replace(f"${field.name}$", v.for_postgres(field.type, value))
            if value is not None:
                request[field.name] = v.as_json(field.type, value)
        return request, text


def draw_method(s: Scope, name: str) -> Method:
    parameters: list[Field] = []
    if s.chance(0.3):
        query = q.exact_query(s)
        query = query if query.is_ordered else _ordered_without_ties(s, query)
    else:
        query = _filtered_by_parameters(s, parameters)
    columns = [Field(f"c{n}", _proto_type(it), it, []) for n, it in enumerate(query.types)]
    return Method(name, query, parameters, columns, s.used)


def _ordered_without_ties(s: Scope, query: q.Query) -> q.Query:
    columns = [typed(it, t"c{n}") for n, it in enumerate(query.types)]
    return q.ordered_by_all(s, q.select(columns, sql(t"from ({query.text}) r"), "select distinct"))


def _filtered_by_parameters(s: Scope, parameters: list[Field]) -> q.Query:
    table, alias = s.pick(*s.schema.tables), s.alias()
    source = q.stored(table, alias)
    index = [it for it in s.pick(table.key, *table.indexes) if not it.type.is_json]
    scalars = [it for it in table.fields if not it.type.is_json]
    conditions = []
    for field in s.random.sample(
        [*index, s.pick(*scalars)], s.pick(0, 1, 1, min(len(index), 1) + 1)
    ):
        parameter, condition = _filter(s, f"p{len(parameters)}", q.column_of(alias, field), field)
        parameters.append(parameter)
        conditions.append(condition)
    if s.chance(0.25):
        other = q.some_table(s)
        on = q.equality(s, source.columns, other.columns)
        text = sql(t"{source.text} {s.pick('join', 'left join')} {other.text} on {on}")
        source = q.Source(text, source.columns + other.columns, source.key + other.key)
    arguments = [_parameter(it) for it in parameters if not it.type.is_json]
    rows = s.over(*source.columns, *arguments)
    columns = [rows.some() for _ in range(s.pick(1, 2, 3))]
    query = q.select(columns, q.filtered(s, source, *conditions))
    if s.chance(0.5):
        return q.ordered_by_key(s, query, source)
    terms = index if s.chance(0.5) else s.random.sample(scalars, s.pick(1, 2, 3))
    by = dict.fromkeys([q.column_of(alias, it) for it in terms] + source.key)
    return q.ordered(query, [q.sort_key(s, it) for it in by])


def _filter(s: Scope, name: str, column: Expression, field: Field) -> tuple[Field, Sql]:
    proto = field.proto.removeprefix("optional ")
    samples = [it for it in field.samples if it is not None]
    if s.chance(0.2):
        s.used.add("list_parameter")
        lists = [s.random.choices(samples, k=count) for count in (0, 2, 3, 5)]
        parameter = Field(name, f"repeated {proto}", v.list_of(field.type), lists)
        items = q.each(_parameter(parameter), s.alias())
        return parameter, sql(t"{column} in (select value from {items.text})")
    parameter = Field(name, proto, field.type, samples)
    condition = sql(t"{column} {operators(s, field.type)} {_parameter(parameter)}")
    if s.chance(0.5):
        return parameter, condition
    s.used.add("optional_filter")
    parameter = replace(parameter, proto=f"optional {proto}", samples=[*samples, None, None])
    return parameter, sql(t"({_parameter(parameter)} is null or {condition})")


def _parameter(field: Field) -> Expression:
    return typed(field.type, t":{field.name}", t"(${field.name}$)")


def _proto_type(type: Type) -> str:
    if type.is_json:
        raise Unavailable
    if type != v.INTEGER:
        return f"optional {PROTO_TYPES[type]}"
    for name in ("int32", "uint32", "int64", "uint64"):
        if type.low in INTEGERS[name] and type.high in INTEGERS[name]:
            return f"optional {name}"
    raise Unavailable
