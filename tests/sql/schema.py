"""Random tables with their rows, as a protobuf schema and as statements for PostgreSQL."""

import json
import struct
from dataclasses import dataclass, replace
from random import Random
from typing import Any

import values as v
from values import Type

# The types that a key or an index can have, besides the integers.
KEY_TYPES = {v.BOOL, v.TEXT, v.BYTES, v.ENUM, v.TIME, v.DECIMAL, v.MONEY, v.EUROS}

ROWS_MAX = 14

INTEGERS = {
    **dict.fromkeys(["int32", "sint32", "sfixed32"], range(-(2**31), 2**31)),
    **dict.fromkeys(["int64", "sint64", "sfixed64"], range(-(2**63), 2**63)),
    **dict.fromkeys(["uint32", "fixed32"], range(2**32)),
    **dict.fromkeys(["uint64", "fixed64"], range(2**64)),
}
PROTO_TYPES = {
    v.BOOL: "bool",
    v.FLOAT: "double",
    v.DECIMAL: "google.type.Decimal",
    v.MONEY: "google.type.Money",
    v.EUROS: "google.type.Money",
    v.TEXT: "string",
    v.BYTES: "bytes",
    v.ENUM: "State",
    v.TIME: "google.protobuf.Timestamp",
    v.DATE: "google.type.Date",
    v.DURATION: "google.protobuf.Duration",
}


@dataclass(frozen=True)
class Field:
    """Rows take their values from the few `samples`, so that groups and joins find equal ones."""

    name: str
    proto: str
    type: Type
    samples: list[Any]

    @property
    def json_name(self) -> str:
        first, *others = self.name.split("_")
        return first + "".join(it.capitalize() for it in others)


@dataclass(frozen=True)
class Table:
    name: str
    fields: list[Field]
    key: list[Field]
    indexes: list[list[Field]]
    rows: list[dict[str, Any]]


class Schema:
    def __init__(self, random: Random) -> None:
        self._random = random
        numbers = [0, *random.sample([1, 2, 3, 10, 200], len(v.STATES) - 1)]
        self._states = dict(zip(v.STATES, numbers, strict=True))
        self._messages: dict[str, list[Field]] = {}
        # The tables share some fields, for `USING`.
        shared = [self._scalar("s", is_key=True), self._scalar("t"), self._scalar("u")]
        self.tables = [self._table(f"t{it}", shared) for it in range(random.randint(2, 3))]

    def proto(self) -> str:
        """The enum, the tables, and the request and the event that store the rows."""
        text = f"enum State {{ {' '.join(f'{k} = {n};' for k, n in self._states.items())} }}\n"
        text += "".join(message(name, fields) for name, fields in self._messages.items())
        for number, table in enumerate(self.tables, 1):
            indexes = "".join(f" index: {{ fields: {_names(it)} }}" for it in table.indexes)
            option = f'id: {number} name: "{table.name}" key: {_names(table.key)}{indexes}'
            text += message(
                f"Row{number}", table.fields, f"option (onebox.table) = {{ {option} }};"
            )
        lists = [
            Field(table.name, f"repeated Row{number}", v.TEXT, [])
            for number, table in enumerate(self.tables, 1)
        ]
        text += message("PutRequest", lists) + message("PutResponse", [])
        return text + message("Stored", lists, "option (onebox.event) = { id: 1 };")

    def request(self) -> dict[str, Any]:
        return {
            table.name: [v.as_json(_type_of(table.fields), row) for row in table.rows]
            for table in self.tables
        }

    def postgres(self) -> str:
        states = ", ".join(f"'{it}'" for it in sorted(self._states, key=self._states.__getitem__))
        text = f"create type state as enum ({states});\n"
        for table in self.tables:
            columns = ", ".join(f"{it.name} {it.type.postgres}" for it in table.fields)
            text += f"create table {table.name} ({columns});\n"
            for row in table.rows:
                cells = ", ".join(v.for_postgres(it.type, row[it.json_name]) for it in table.fields)
                text += f"insert into {table.name} values ({cells});\n"
            text += f"analyze {table.name};\n"
        return text

    def _table(self, name: str, shared: list[Field]) -> Table:
        random = self._random
        fields = [*shared, self._scalar("a", is_key=True), self._scalar("b", is_key=True)]
        key = random.sample([shared[0], *fields[-2:]], random.choice([1, 2, 2, 3]))
        fields += [self._scalar(it) for it in "cdefghij"]
        fields += [self._nested(it, depth=2) for it in "klm"]
        random.shuffle(fields)
        candidates = [it for it in fields if _fits_key(it.type)]
        lists = [it for it in fields if it.type.kind == "list" and _fits_key(it.type.item)]
        indexes = [random.sample(candidates, random.randint(1, 3)) for _ in range(3)]
        indexes += [[it] for it in lists[:1]]
        distinct = {_names(it): it for it in indexes if it != key[: len(it)]}
        count = 0 if random.random() < 0.02 else random.randint(ROWS_MAX // 2, ROWS_MAX)
        drawn = [self._draw(fields) for _ in range(count)]
        rows = {tuple(row[it.json_name] for it in key): row for row in drawn}
        return Table(name, fields, key, list(distinct.values()), list(rows.values()))

    def _draw(self, fields: list[Field]) -> dict[str, Any]:
        return {it.json_name: self._random.choice(it.samples) for it in fields}

    def _scalar(self, suffix: str, *, is_key: bool = False, is_item: bool = False) -> Field:
        random = self._random
        types = [v.INTEGER] * 4 + [v.TEXT, v.DECIMAL, v.TIME, *PROTO_TYPES]
        type = random.choice([it for it in types if not is_key or _fits_key(it)])
        samples = v.SAMPLES[type]
        if type == v.INTEGER:
            proto = random.choice([*INTEGERS, "int64", "uint64", "uint64"])
            samples = v.SMALL + (v.LARGE if random.random() < 0.6 else [])
            samples = [it for it in samples if it in INTEGERS[proto]]
        elif type == v.FLOAT and random.random() < 0.3:
            proto = "float"
            samples = [struct.unpack("f", struct.pack("f", it))[0] for it in samples]
        else:
            proto = PROTO_TYPES[type]
        samples = random.sample(samples, min(len(samples), 12 if is_key else random.randint(3, 9)))
        name = f"{type.kind if '.' in proto or type == v.ENUM else proto}_{suffix}"
        if type == v.INTEGER:
            type = v.integer(*samples)
        type = replace(type, is_stored=True)
        if not is_key and not is_item and random.random() < 0.5:
            samples = samples + [None] * (1 + len(samples) // 4)
            proto = proto if "." in proto else f"optional {proto}"
        return Field(name, proto, type, samples)

    def _nested(self, suffix: str, depth: int) -> Field:
        random = self._random
        kind = random.choice(["list", "list", "map", "message", "message"])
        if kind == "message":
            field = self._message(suffix, depth)
            return replace(field, samples=[*field.samples, None])
        has_messages = depth > 1 and random.random() < 0.3
        item = self._message(suffix, 1) if has_messages else self._scalar(suffix, is_item=True)
        if kind == "list":
            lists = [random.choices(item.samples, k=random.randint(0, 3)) for _ in range(8)]
            return Field(f"list_{suffix}", f"repeated {item.proto}", v.list_of(item.type), lists)
        maps = [
            {key: random.choice(item.samples) for key in v.MAP_KEYS if random.random() < 0.6}
            for _ in range(8)
        ]
        type = Type("map", "jsonb", item.type)
        return Field(f"map_{suffix}", f"map<string, {item.proto}>", type, maps)

    def _message(self, suffix: str, depth: int) -> Field:
        fields = [self._scalar(it) for it in "wxy"]
        if depth > 1:
            fields.append(self._nested("z", depth - 1))
        name = f"Part{len(self._messages)}"
        self._messages[name] = fields
        samples = [self._draw(fields) for _ in range(6)]
        return Field(f"part_{suffix}", name, _type_of(fields), samples)


def message(name: str, fields: list[Field], option: str = "") -> str:
    lines = [option, *(f"{it.proto} {it.name} = {n};" for n, it in enumerate(fields, 1))]
    return f"message {name} {{\n{''.join(f'  {it}\n' for it in lines if it)}}}\n"


def _fits_key(type: Type | None) -> bool:
    return type == v.INTEGER or type in KEY_TYPES


def _names(fields: list[Field]) -> str:
    return json.dumps([it.name for it in fields])


def _type_of(fields: list[Field]) -> Type:
    return v.message_of({it.json_name: it.type for it in fields})
