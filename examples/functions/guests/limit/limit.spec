SPEC an order at the limit is reserved
GIVEN
  LocationAdded { location: 1 name: "Shelf" }
  ProductAdded { product: 2 sku: "GPU" }
  StockUpdated { location: 1 product: 2 change: 500 on_hand: 500 }
WHEN
  ReserveRequest {
    code: "A"
    location: 1
    lines { sku: "GPU" quantity: 100 }
  }
THEN
  ReserveResponse { reservation: 3 }
EVENTS
  Reserved { reservation: 3 code: "A" items { product: 2 quantity: 100 location: 1 } }
---
SPEC an order above the limit is rejected
GIVEN
  LocationAdded { location: 1 name: "Shelf" }
  ProductAdded { product: 2 sku: "GPU" }
  StockUpdated { location: 1 product: 2 change: 500 on_hand: 500 }
WHEN
  ReserveRequest {
    code: "A"
    location: 1
    lines { sku: "GPU" quantity: 60 }
    lines { sku: "GPU" quantity: 41 }
  }
REFUSED
  FAILED_PRECONDITION "the order has 101 units; the limit is 100"
---
SPEC the checks of the service still apply
GIVEN
  LocationAdded { location: 1 name: "Shelf" }
  ProductAdded { product: 2 sku: "GPU" }
  StockUpdated { location: 1 product: 2 change: 5 on_hand: 5 }
WHEN
  ReserveRequest {
    code: "A"
    location: 1
    lines { sku: "GPU" quantity: 6 }
  }
REFUSED
  NotEnoughAvailable { location: 1 product: 2 available: 5 wanted: 6 }
