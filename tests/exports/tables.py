"""Random tables, and their values in the JSON of the API. The columns are the fields of `Item`."""

import base64
import random
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

PLAIN = ["Anna", "bolt", "red wine", "x", "Müller", "Dvořák", "東京", "🙂", "12", "007"]
SPECIAL = [
    '"', '""', "'", ",", ", ", ";", "|", "\t", "\n", "\r\n", " ", "\\", "\\\\", "\\n", "\\N", '\\"',
    "NULL", "nan", "None", "Total", "=1+1", "+1 555", "-", "@", "'=", "{a,b}", "[1]", "#", "1.0",
    "C:\\temp", '5" nail', "&amp;", "<b>",
]
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class Table:
    """`digits` is the precision that the writer keeps in a number. None is a missing value."""

    def __init__(self, seed, columns, digits):
        self.random, self.digits = random.Random(seed), digits
        # A few rows with a few kinds of oddity leave the most doubt about the dialect.
        self.pieces = PLAIN + self.random.sample(SPECIAL, self.random.choice([0, 1, 3, len(SPECIAL)]))
        self.columns = ["id", *self.random.sample(columns, self.random.randint(1, len(columns)))]
        self.random.shuffle(self.columns)
        missing = self.random.choice([0, 0.2])
        self.rows = [
            {
                column: number if column == "id" else
                None if self.random.random() < missing else self.value(column)
                for column in self.columns
            }
            for number in range(1, self.random.choice([1, 3, 12]) + 1)
        ]

    def text(self):
        return "".join(self.random.choices(self.pieces, k=self.random.randint(1, 3)))

    def number(self, digits):
        bound = 10 ** self.random.randint(1, digits) - 1
        return self.random.randint(-bound, bound)

    def value(self, column):
        between, choice = self.random.randint, self.random.choice
        match column:
            case "title" | "remark":
                return self.text()
            case "whole":
                return self.number(self.digits)
            case "cents":
                return Decimal(self.number(self.digits - 3) * choice([1, 100])).scaleb(-2)
            case "ratio":
                return self.number(9) / choice([1, 8, 1000])
            case "flag":
                return choice([True, False])
            case "size":
                return choice(["small", "very large"])
            case "moment":
                return EPOCH + timedelta(seconds=between(0, 2**31), milliseconds=choice([0, 250]))
            case "due":
                return date(1970, 1, 1) + timedelta(days=between(0, 30_000))
            case "span":
                return timedelta(seconds=between(0, choice([90, 80_000, 900_000])))
            case "content":
                return self.random.randbytes(between(1, 9))
            case "tags":
                return [self.text() for _ in range(between(0, 3))]
            case "counts":
                return [self.number(self.digits) for _ in range(between(0, 3))]
        raise ValueError(column)


def as_json(column, value):
    match value:
        case Decimal():
            return str(int(value * 100))
        case datetime():
            precision = "milliseconds" if value.microsecond else "seconds"
            return value.isoformat(timespec=precision).replace("+00:00", "Z")
        case date():
            return f"{value}T00:00:00Z"
        case timedelta():
            return f"{int(value.total_seconds())}s"
        case bytes():
            return base64.b64encode(value).decode()
        case list():
            return [as_json(column, item) for item in value]
        case str() if column == "size":
            return "SIZE_" + value.upper().replace(" ", "_")
        case int() if column != "flag":
            return str(value)
    return value


def item_of(row):
    return without_defaults({column: as_json(column, value) for column, value in row.items()})


def without_defaults(item):
    defaults = {"whole": "0", "cents": "0", "size": "SIZE_UNSPECIFIED"}
    return {field: value for field, value in item.items() if value and value != defaults.get(field)}
