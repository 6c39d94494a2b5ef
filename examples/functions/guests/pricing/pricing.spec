SPEC a unit has the base price
GIVEN
  LocationAdded { location: 1 name: "Shelf" }
  ProductAdded { product: 2 sku: "GPU" }
  StockUpdated { location: 1 product: 2 change: 50 on_hand: 50 }
WHEN
  QuotePriceRequest { location: 1 lines { sku: "GPU" quantity: 2 } }
THEN
  QuotePriceResponse { cents: 2000 }
---
SPEC scarce stock costs more
GIVEN
  LocationAdded { location: 1 name: "Shelf" }
  ProductAdded { product: 2 sku: "GPU" }
  StockUpdated { location: 1 product: 2 change: 9 on_hand: 9 }
WHEN
  QuotePriceRequest { location: 1 lines { sku: "GPU" quantity: 2 } }
THEN
  QuotePriceResponse { cents: 2500 }
---
SPEC a large quantity costs less
GIVEN
  LocationAdded { location: 1 name: "Shelf" }
  ProductAdded { product: 2 sku: "GPU" }
  StockUpdated { location: 1 product: 2 change: 50 on_hand: 50 }
WHEN
  QuotePriceRequest { location: 0 lines { sku: "GPU" quantity: 10 } }
THEN
  QuotePriceResponse { cents: 9000 }
---
SPEC an unknown sku is refused
GIVEN
  LocationAdded { location: 1 name: "Shelf" }
  ProductAdded { product: 2 sku: "GPU" }
WHEN
  QuotePriceRequest { location: 1 lines { sku: "CPU" quantity: 1 } }
REFUSED
  UnknownSku { sku: "CPU" }
---
SPEC an unknown location is refused
GIVEN
  LocationAdded { location: 1 name: "Shelf" }
  ProductAdded { product: 2 sku: "GPU" }
WHEN
  QuotePriceRequest { location: 7 lines { sku: "GPU" quantity: 1 } }
REFUSED
  UnknownLocation { location: 7 }
---
SPEC a quantity below one is refused
GIVEN
  LocationAdded { location: 1 name: "Shelf" }
  ProductAdded { product: 2 sku: "GPU" }
WHEN
  QuotePriceRequest { location: 1 lines { sku: "GPU" quantity: -1 } }
REFUSED
  QuantityBelowOne { field: "lines[0].quantity" quantity: -1 }
