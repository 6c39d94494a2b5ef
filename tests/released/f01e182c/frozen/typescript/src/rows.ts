// Writes the tables that the pushes change. Each change replaces this file.

import { apply } from "#onebox";
import { NoteAdded, ToolAdded } from "#schema";

apply(ToolAdded, (rows, tool) => rows.tools.put(tool));
apply(NoteAdded, (rows, note) => rows.notes.put(note));
