//! Time zones and locale data for the `Intl` of TypeScript services.
