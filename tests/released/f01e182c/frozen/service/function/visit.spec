SPEC a visit counts the fee of its tool
GIVEN
  ToolAdded { id: 1 name: "saw" cents: 5 }
  onebox.CanvasWritten { canvas: 6 address: 0 data: "\x02" }
WHEN
  VisitRequest { tool: 1 }
THEN
  VisitResponse { visits: 7 }
EVENTS
  Visited { visit: 2 }
---
SPEC a visit needs a fee
GIVEN
  ToolAdded { id: 1 name: "saw" }
WHEN
  VisitRequest { tool: 1 }
REFUSED
  NameTaken { id: 1 }
---
SPEC a visit names a tool
WHEN
  VisitRequest {}
REFUSED
  INVALID_ARGUMENT
