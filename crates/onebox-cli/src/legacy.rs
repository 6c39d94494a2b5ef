//! Recognizes the errors of services on releases up to format 4, which have no tags.

pub(crate) fn is_draft_change(errors: &str) -> bool {
    errors.contains("onebox schema accept")
}

pub(crate) fn is_other_schema(error: &str) -> bool {
    error.contains("cannot read it; delete") || error.contains("cannot replace the running")
}
