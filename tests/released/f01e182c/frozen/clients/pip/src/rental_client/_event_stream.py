"""Parses server-sent events, as in section 9.2.6 of the WHATWG HTML standard."""

import codecs
import re
from dataclasses import dataclass


@dataclass
class Block:
    """The lines up to an empty line. Without data, it shows that the connection lives."""

    type: str = "message"
    data: str | None = None
    id: str | None = None
    retry: float | None = None


class EventStreamParser:
    """The state of one connection. An incomplete block at its end has no effect."""

    def __init__(self) -> None:
        self._decoder = codecs.getincrementaldecoder("utf-8-sig")("replace")
        self._pieces: list[str] = []
        self._is_after_return = False
        self._block = Block()

    def feed(self, chunk: bytes) -> list[Block]:
        """Returns the blocks that these bytes complete."""
        text = self._decoder.decode(chunk)
        if not text:
            return []
        # splitlines would also split at U+2028, which JSON can contain.
        *ends, rest = re.split("\r\n|\r|\n", text.removeprefix("\n") if self._is_after_return else text)
        self._is_after_return = text.endswith("\r")
        blocks = []
        for end in ends:
            line, self._pieces = "".join([*self._pieces, end]), []
            if line:
                self._set_field(line)
            else:
                blocks.append(self._block)
                self._block = Block(id=self._block.id)
        self._pieces.append(rest)
        return blocks

    def _set_field(self, line: str) -> None:
        name, _, value = line.partition(":")
        value, block = value.removeprefix(" "), self._block
        if name == "data":
            block.data = value if block.data is None else f"{block.data}\n{value}"
        elif name == "event":
            block.type = value or "message"
        elif name == "id" and "\0" not in value:
            block.id = value
        elif name == "retry" and re.fullmatch("[0-9]+", value):
            block.retry = float(value) / 1000
