SPEC a job gets a new id
GIVEN
  EnqueueRequest { priority: 1 payload: 10 }
WHEN
  EnqueueRequest { priority: 5 payload: 20 }
THEN
  EnqueueResponse { job: 2 length: 2 capacity: 1000000 }
EVENTS
  JobQueued { job: 2 priority: 5 }
---
SPEC the highest priority comes first
GIVEN
  EnqueueRequest { priority: 1 payload: 10 }
  EnqueueRequest { priority: 5 payload: 20 }
  EnqueueRequest { priority: 3 payload: 30 }
WHEN
  DequeueRequest {}
THEN
  DequeueResponse { job: 2 priority: 5 payload: 20 }
---
SPEC the oldest job of a priority comes first
GIVEN
  EnqueueRequest { priority: 2 payload: 10 }
  EnqueueRequest { priority: 2 payload: 20 }
  EnqueueRequest { priority: 9 payload: 30 }
  EnqueueRequest { priority: 2 payload: 40 }
  EnqueueRequest { priority: 2 payload: 50 }
  DequeueRequest {}
  DequeueRequest {}
WHEN
  DequeueRequest {}
THEN
  DequeueResponse { job: 2 priority: 2 payload: 20 }
---
SPEC an empty queue has no job
GIVEN
  EnqueueRequest { priority: 1 payload: 10 }
  DequeueRequest {}
WHEN
  DequeueRequest {}
REFUSED
  QueueIsEmpty {}
