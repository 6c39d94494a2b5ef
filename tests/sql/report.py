"""Counts the outcomes, and prints the differences by their probable cause."""

import re
from collections import Counter, defaultdict
from dataclasses import dataclass

from answers import Answer, Failure, show

EXAMPLES_MAX = 2
ANSWER_CHARACTERS_MAX = 600


@dataclass(frozen=True)
class Trial:
    """`used` has the names of the forms in the query. A method has a `request`."""

    seed: int
    used: set[str]
    onebox_text: str
    postgres_text: str
    onebox: Answer
    postgres: Answer
    request: str = ""


class Report:
    def __init__(self) -> None:
        self.total = 0
        self._agreed: Counter[str] = Counter()
        self._refused: Counter[str] = Counter()
        self._failed: Counter[str] = Counter()
        self._uses: Counter[str] = Counter()
        self._differences: list[tuple[str, str, Trial]] = []

    @property
    def differed(self) -> int:
        return len(self._differences)

    def agreed(self, trial: Trial) -> None:
        self._count(trial)
        kind = "methods in pages" if trial.request else "queries"
        self._agreed[f"{kind} {'with' if trial.postgres else 'without'} rows"] += 1

    def refused(self, trial: Trial, reason: str) -> None:
        self._count(trial)
        self._refused[reason] += 1

    def failed_in_both(self, trial: Trial, reason: str) -> None:
        self._count(trial)
        self._failed[reason] += 1

    def difference(self, trial: Trial, kind: str, detail: str = "") -> None:
        self._count(trial)
        self._differences.append((kind, detail, trial))

    def print(self) -> None:
        groups = self._groups()
        for title, members in groups.items():
            print(f"\n== {title} ({len(members)})")
            for detail, trial in members[:EXAMPLES_MAX]:
                print(
                    f"\nseed {trial.seed}{': ' if detail else ''}{detail[:ANSWER_CHARACTERS_MAX]}"
                )
                print(f"  onebox      {trial.onebox_text} {trial.request}".rstrip())
                print(f"              {show(trial.onebox)[:ANSWER_CHARACTERS_MAX]}")
                if trial.postgres_text:
                    print(f"  PostgreSQL  {trial.postgres_text}")
                    print(f"              {show(trial.postgres)[:ANSWER_CHARACTERS_MAX]}")
        print(f"\n{self.total:7} in all")
        for title, counts in {
            "agreed": self._agreed,
            "ill-typed, and refused": self._refused,
            "failed on a row in both": self._failed,
            "differed": Counter(kind for kind, _, _ in self._differences),
        }.items():
            print(f"{counts.total():7} {title}")
            for reason, count in counts.most_common():
                print(f"{count:15} {reason}")

    def _count(self, trial: Trial) -> None:
        self.total += 1
        self._uses.update(trial.used)

    def _groups(self) -> dict[str, list[tuple[str, Trial]]]:
        """Groups errors by their first words, and the others by their most often differing form."""
        differing = Counter(it for _, _, trial in self._differences for it in trial.used)
        groups = defaultdict(list)
        for kind, detail, trial in sorted(self._differences, key=lambda it: len(it[2].onebox_text)):
            cause = max(
                sorted(trial.used), key=lambda it: differing[it] / self._uses[it], default=""
            )
            for answer in (trial.onebox, trial.postgres):
                if isinstance(answer, Failure):
                    words = re.sub(r"`.*?`|'.*?'|\".*?\"|\S*\d\S*", "", answer.message).split()
                    cause = " ".join(words[:8])
            groups[f"{kind}: {cause}"].append((detail, trial))
        return groups
