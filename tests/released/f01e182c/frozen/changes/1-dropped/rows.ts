// Writes no notes.

import { apply } from "#onebox";
import { NoteAdded, ToolAdded } from "#schema";

apply(ToolAdded, (rows, tool) => rows.tools.put(tool));
apply(NoteAdded, () => {});
