# From `inventory replay --export`, see docs/build/replay.md.
SPEC a recorded request for more than the stock is refused
AT 2026-12-25T09:44:19.040170Z
ROWS
  Location { id: 1 name: "Hall" }
  Product { id: 3 sku: "GPU" }
  Balance { location: 1 product: 3 on_hand: 12 on_hand_within: 12 }
WHEN
  UpdateStockRequest { location: 1 product: 3 change: -99 }
REFUSED
  NotEnoughOnHand { location: 1 product: 3 on_hand: 12 wanted: 99 }
