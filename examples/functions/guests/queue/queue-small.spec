SPEC a full queue refuses a job
GIVEN
  EnqueueRequest { priority: 1 payload: 1 }
  EnqueueRequest { priority: 2 payload: 2 }
  EnqueueRequest { priority: 3 payload: 3 }
  EnqueueRequest { priority: 4 payload: 4 }
  EnqueueRequest { priority: 5 payload: 5 }
  EnqueueRequest { priority: 6 payload: 6 }
  EnqueueRequest { priority: 7 payload: 7 }
  EnqueueRequest { priority: 8 payload: 8 }
WHEN
  EnqueueRequest { priority: 9 payload: 9 }
REFUSED
  QueueIsFull { capacity: 8 }
