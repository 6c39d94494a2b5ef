# Uses each keyword of the text format.
SPEC a book from a file of specs can be renamed
ABOUT
  The book is a given row.
TENANT acme
AT 2021-01-01T00:00:00Z
NEXT_ID 7
SEED 7
CALLER ann [librarian]
ROWS
  Book { id: 1 isbn: "11" title: "Emma" }
WHEN
  RenameRequest { book: 1 title: "Persuasion" }
THEN
  RenameResponse {}
EVENTS
  Renamed { book: 1 title: "Persuasion" }
---
SPEC a loan from a file of specs lasts
GIVEN
  BookAdded { book: 1 isbn: "11" }
  LendRequest { book: 1 member: "ann" }
  google.protobuf.Duration { seconds: 60 }
WHEN
  LendRequest { book: 1 member: "bob" }
REFUSED
  AlreadyLent { member: "ann" }
