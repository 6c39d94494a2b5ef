// Counters with their compaction and their pages, and notes.

import { apply, compact, feature, query, type Tx } from "#onebox";
import { AddNote, Count, Counted, CounterDropped, ListCounters, NoteAdded } from "#schema";

export function count(tx: Tx, name: string) {
  tx.record(Counted, { name, by: 1 });
  return tx.counters.get(name)!;
}

feature(Count, (tx, { name }) => count(tx, name));

query(ListCounters, (reader, { pageSize, pageToken }) => {
  const { rows, nextPageToken } = reader.counters.all().page(pageSize, pageToken);
  return { counters: rows, nextPageToken };
});

apply(Counted, (rows, { name, by }) => {
  const old = rows.counters.get(name);
  if (old) rows.counters.update(name, { value: old.value + by });
  else rows.counters.put({ name, value: by });
});

apply(CounterDropped, (rows, { name }) => rows.counters.delete(name));

compact(Counted, (stream, { name, by }) => {
  const group = stream.group(stream.version(), name);
  const last = group.last(Counted);
  if (last) group.keepOnly(Counted, { name, by: last.by + by });
  else group.push(Counted, { name, by });
});

compact(CounterDropped, (stream, { name }) => stream.group(stream.version(), name).clear());

feature(AddNote, (tx, { text }) => {
  tx.record(NoteAdded, { text, author: tx.caller().name });
  return {};
});
