//! The service of the fixtures of a8f1f152, and of two fixtures of 226e0d70.

mod features;
mod workflows;

onebox::schema!("payments.v1");
