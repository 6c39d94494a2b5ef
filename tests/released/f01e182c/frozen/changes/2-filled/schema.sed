# Gives the tools a field and an index. Adds a table from their rows, and one from the events.
/^message Tool {/,/^}/ {
  /fields: \["checked_at"\]/a\
    index: { fields: ["cents"] }
  /checked_at = 7;/a\
  string language = 8 [(onebox.field).backfill = "en"];
}
$a\
message Tag {\
  option (onebox.table) = { id: 7 name: "tags" key: ["tag", "tool"] from_rows: "tools" };\
  string tag = 1;\
  uint64 tool = 2;\
}\
message Shelf {\
  option (onebox.table) = { id: 8 name: "shelves" key: ["name"] from_events: true };\
  string name = 1;\
  uint32 tools = 2;\
}
