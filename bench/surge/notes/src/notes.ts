// Keeps the newest notes.

import { apply, feature, query } from "#onebox";
import { AddNote, GetNote, NoteAdded, NoteDeleted } from "#schema";

feature(AddNote, (tx, { id, topic, text, kept }) => {
  tx.record(NoteAdded, { id, topic, text });
  if (id > kept) tx.record(NoteDeleted, { id: id - kept });
  return {};
});

query(GetNote, (reader, { id }) => ({ text: reader.notes.get(id)?.text ?? "" }));

apply(NoteAdded, (rows, note) => rows.notes.put(note));

apply(NoteDeleted, (rows, { id }) => rows.notes.delete(id));
