"""A piece of SQL in both dialects."""

from collections.abc import Iterable
from dataclasses import dataclass
from string.templatelib import Template


@dataclass(frozen=True, slots=True)
class Sql:
    onebox: str
    postgres: str


NOTHING = Sql("", "")


def sql(text: Template, postgres: Template | None = None) -> Sql:
    """Fills `text` for both dialects, unless PostgreSQL has its own. A list gets commas."""
    return Sql(_fill(text, "onebox"), _fill(postgres or text, "postgres"))


def joined(separator: str, parts: Iterable[Sql]) -> Sql:
    parts = list(parts)
    return Sql(
        separator.join(it.onebox for it in parts), separator.join(it.postgres for it in parts)
    )


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def _fill(template: Template, dialect: str) -> str:
    pieces = [template.strings[0]]
    for value, following in zip(template.values, template.strings[1:], strict=True):
        if isinstance(value, list):
            value = joined(", ", value)
        pieces += getattr(value, dialect) if isinstance(value, Sql) else str(value), following
    return "".join(pieces)
