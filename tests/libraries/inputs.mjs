// The inputs that the cases share.

export const TEXTS = [
  "https://shop.example/a?b=c",
  "https://müller.example",
  "http://",
  "ann@shop.example",
  "jörg@müller.example",
  "YWJj",
  "2001:db8::1",
  "2030-02-28T12:00:00Z",
  "2030-02-30",
  "9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d",
  "DE89370400440532013000",
  "😀",
  "",
];
export const ORDERS = [{ name: "ann", count: 2 }, { name: "", count: 1.5 }, { count: "3" }, null];
export const AMOUNTS = ["0.1", "-1234567.895", "1e-7", "19.99"];

/** Pairs of a time before a change of clocks, and a zone. */
export const TIMES = ["2024-03-30T23:30:00Z", "2024-11-03T05:30:00Z"].flatMap((time) =>
  ["Europe/Berlin", "America/New_York", "Asia/Kathmandu", "UTC"].map((zone) => [time, zone]),
);

/** Counts the distinct ids of the right form among 100. */
export const distinct = (create, form) =>
  new Set(Array.from({ length: 100 }, () => create()).filter((id) => form.test(id))).size;
