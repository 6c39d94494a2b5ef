# The ids 1, 3984998487472 and 7969996974943 have the same hash.
SPEC a new id had no block
WHEN
  PutBlockRequest { id: 1 data: "a" }
THEN
  PutBlockResponse {}
---
SPEC a replaced block existed
GIVEN
  PutBlockRequest { id: 1 data: "a" }
WHEN
  PutBlockRequest { id: 1 data: "b" }
THEN
  PutBlockResponse { existed: true }
---
SPEC a shorter block replaces a longer block
GIVEN
  PutBlockRequest { id: 0 data: "longer" }
  PutBlockRequest { id: 0 data: "new" }
WHEN
  GetBlockRequest { id: 0 }
THEN
  GetBlockResponse { data: "new" }
---
SPEC a missing block cannot be read
GIVEN
  PutBlockRequest { id: 1 data: "a" }
WHEN
  GetBlockRequest { id: 3984998487472 }
REFUSED
  UnknownBlock { id: 3984998487472 }
---
SPEC a missing block cannot be sealed
WHEN
  SealBlockRequest { id: 1 }
REFUSED
  UnknownBlock { id: 1 }
---
SPEC an empty block removes the id
GIVEN
  PutBlockRequest { id: 1 data: "a" }
  PutBlockRequest { id: 1 }
WHEN
  GetBlockRequest { id: 1 }
REFUSED
  UnknownBlock { id: 1 }
---
SPEC a block survives the removal of colliding blocks
GIVEN
  PutBlockRequest { id: 1 data: "a" }
  PutBlockRequest { id: 3984998487472 data: "b" }
  PutBlockRequest { id: 7969996974943 data: "c" }
  PutBlockRequest { id: 1 }
  PutBlockRequest { id: 3984998487472 }
WHEN
  GetBlockRequest { id: 7969996974943 }
THEN
  GetBlockResponse { data: "c" }
---
SPEC a block behind a tombstone is replaced and not duplicated
GIVEN
  PutBlockRequest { id: 1 data: "a" }
  PutBlockRequest { id: 3984998487472 data: "b" }
  PutBlockRequest { id: 1 }
  PutBlockRequest { id: 3984998487472 data: "new" }
  PutBlockRequest { id: 3984998487472 }
WHEN
  GetBlockRequest { id: 3984998487472 }
REFUSED
  UnknownBlock { id: 3984998487472 }
---
SPEC a sealed block can be read and sealed again
GIVEN
  PutBlockRequest { id: 1 data: "a" }
  SealBlockRequest { id: 1 }
  SealBlockRequest { id: 1 }
WHEN
  GetBlockRequest { id: 1 }
THEN
  GetBlockResponse { data: "a" }
---
SPEC a sealed block cannot be replaced
GIVEN
  PutBlockRequest { id: 1 data: "a" }
  SealBlockRequest { id: 1 }
WHEN
  PutBlockRequest { id: 1 data: "b" }
REFUSED
  FAILED_PRECONDITION "block 1 is sealed"
---
SPEC a sealed block cannot be removed
GIVEN
  PutBlockRequest { id: 1 data: "a" }
  SealBlockRequest { id: 1 }
WHEN
  PutBlockRequest { id: 1 }
REFUSED
  FAILED_PRECONDITION "block 1 is sealed"
---
SPEC the neighbours of a sealed block can change
GIVEN
  PutBlockRequest { id: 1 data: "a" }
  PutBlockRequest { id: 3984998487472 data: "b" }
  PutBlockRequest { id: 7969996974943 data: "c" }
  SealBlockRequest { id: 3984998487472 }
  PutBlockRequest { id: 1 }
  PutBlockRequest { id: 7969996974943 }
  PutBlockRequest { id: 7969996974943 data: "new" }
WHEN
  GetBlockRequest { id: 7969996974943 }
THEN
  GetBlockResponse { data: "new" }
