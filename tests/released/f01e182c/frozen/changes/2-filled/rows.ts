// Writes the filled tables.

import { apply, convert } from "#onebox";
import { NoteAdded, Tag, ToolAdded } from "#schema";

convert(Tag, (old) => [...new Set<string>(old.tags)].map((tag) => ({ tag, tool: old.id })));

apply(ToolAdded, (rows, tool) => {
  rows.tools.put({ ...tool, language: "en" });
  for (const tag of tool.tags) rows.tags.put({ tag, tool: tool.id });
  rows.shelves.put({ name: tool.shelf, tools: (rows.shelves.get(tool.shelf)?.tools ?? 0) + 1 });
});
apply(NoteAdded, () => {});
