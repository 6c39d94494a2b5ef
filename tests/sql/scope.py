"""The columns that an expression can use, and the choice of an expression of a given type."""

from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from random import Random
from string.templatelib import Template
from typing import Any

import values as v
from schema import Schema
from texts import Sql, sql
from values import Type


@dataclass(frozen=True, slots=True)
class Expression(Sql):
    type: Type


def typed(type: Type, text: Template, postgres: Template | None = None) -> Expression:
    both = sql(text, postgres)
    return Expression(both.onebox, both.postgres, type)


def common(type: Type, *parts: Expression) -> Type:
    """The type of an expression that returns one of the parts."""
    if type != v.INTEGER:
        return replace(type, is_stored=False)
    return v.integer(*(it.type.low for it in parts), *(it.type.high for it in parts))


class Unavailable(Exception):
    """The drawn form needs a column that the scope lacks, or could overflow."""


type Form = Callable[[Scope, Type], Expression]
type Path = tuple[str | int, ...]

FORMS: dict[Type, list[Form]] = defaultdict(list)
SCALARS = list(v.SAMPLES)
# These types have literals that need no other operand.
ALWAYS = [v.INTEGER, v.DECIMAL, v.FLOAT, v.TEXT, v.BOOL, v.TIME, v.DATE]


def form(*types: Type, weight: int = 1) -> Callable[[Form], Form]:
    """Registers a function that draws expressions of these types."""

    def register(function: Form) -> Form:
        for type in types:
            FORMS[type] += [function] * weight
        return function

    return register


@dataclass(frozen=True)
class Scope:
    """`used` collects the names of the forms of one query, by which the report groups it."""

    random: Random
    schema: Schema
    depth: int
    used: set[str]
    aliases: Iterator[int]
    columns: tuple[Expression, ...] = ()
    leaves: tuple[tuple[Expression, Path, Type], ...] = ()
    allows_subqueries: bool = True

    def over(self, *columns: Expression) -> Scope:
        leaves = tuple((it, *path) for it in columns for path in paths(it.type))
        return replace(self, columns=columns, leaves=leaves)

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def pick[T](self, *choices: T) -> T:
        if not choices:
            raise Unavailable
        return self.random.choice(choices)

    def alias(self) -> str:
        return f"r{next(self.aliases)}"

    def some_type(self) -> Type:
        types = [type for _, _, type in self.leaves if not type.is_json]
        return self.pick(*types) if types and self.chance(0.8) else self.pick(*ALWAYS)

    def some(self) -> Expression:
        return self.value(self.some_type())

    def value(self, type: Type) -> Expression:
        """An expression that has the type by itself."""
        if self.depth > 0 and self.chance(0.8):
            draw = self.pick(*FORMS[type])
            try:
                drawn = draw(replace(self, depth=self.depth - 1), replace(type, is_stored=False))
            except Unavailable:
                pass
            else:
                self.used.add(draw.__name__)
                return drawn
        has_column = any(it == type for _, _, it in self.leaves)
        if not has_column or self.chance(0.1):
            sample = self.pick(*v.SAMPLES[type])
            if literal := v.typed_literal(type, sample):
                return _constant(type, sample, literal)
        return self.column(type)

    def operand(self, type: Type) -> Expression:
        """An expression beside another one of the type, so it can be a quoted literal."""
        return self.literal(type) if self.chance(0.4) else self.value(type)

    def literal(self, type: Type, sample: Any = None) -> Expression:
        sample = self.pick(*v.SAMPLES[type]) if sample is None else sample
        spellings = [v.typed_literal(type, sample), v.quoted_literal(self.random, type, sample)]
        if type in v.NUMBERS and self.chance(0.7):
            spellings.pop()
        return _constant(type, sample, self.pick(*filter(None, spellings)))

    def column(self, type: Type) -> Expression:
        """A column, or a path into one."""
        return self.follow(*self.pick(*(it for it in self.leaves if it[2] == type)))

    def json(self, *kinds: str) -> Expression:
        return self.follow(*self.pick(*(it for it in self.leaves if it[2].kind in kinds)))

    def follow(self, column: Expression, path: Path, type: Type) -> Expression:
        if not path:
            return column
        self.used.add("json_path")
        steps = [str(it) if isinstance(it, int) else f"'{it}'" for it in path]
        whole = "$" + "".join(f"[{it}]" if isinstance(it, int) else f".{it}" for it in path)
        arrow = self.pick("->", "->>") if type.is_json or self.chance(0.2) else "->>"
        chain = "".join(f" -> {it}" for it in steps[:-1])
        spelling = self.pick(
            t"({column}{chain} {arrow} {steps[-1]})",
            t"({column} {arrow} '{whole}')",
            t"json_extract({column}, '{whole}')",
        )
        return typed(type, spelling, t"({column}{chain} ->> {steps[-1]})::{type.postgres}")


def paths(type: Type) -> Iterator[tuple[Path, Type]]:
    yield (), type
    steps: list[tuple[str | int, Type]] = list(type.members)
    if type.item:
        steps += [(it, type.item) for it in ([0, 1] if type.kind == "list" else v.MAP_KEYS[::2])]
    for step, part in steps:
        yield from (((step, *rest), leaf) for rest, leaf in paths(part))


def _constant(type: Type, sample: Any, text: Sql) -> Expression:
    return typed(v.integer(sample) if type == v.INTEGER else type, t"{text}")
