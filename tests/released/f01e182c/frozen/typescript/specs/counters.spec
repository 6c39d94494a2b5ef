SPEC a counter grows by 1
GIVEN
  Counted { name: "a" by: 2 }
WHEN
  CountRequest { name: "a" }
THEN
  Counter { name: "a" value: 3 }
EVENTS
  Counted { name: "a" by: 1 }
