//! The functions between the runtime in JavaScript and its host. Bundles use only the documented
//! API, so these lists can change in any release.

use onebox_quickjs::Name;

macro_rules! functions {
    ($(#[$about:meta])* $list:ident: $($name:ident)*) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum $list { $($name),* }

        impl $list {
            pub(super) const ALL: &[$list] = &[$($list::$name),*];
            const NAMES: &[&str] = &[$(stringify!($name)),*];
        }
    };
}

functions! {
    /// A function of the host.
    Operation:
    Get Scan Next Page Count Sum IsComplete Select Put Update Delete EncodeToken DecodeToken
    Load Intl Compare ConvertText RandomBytes Secrets CheckDate Calculate
    DryRun Attempt EventCount KeepRefusal FindScript RunScript InstallScript
    Now PlannedFor Version Caller NewId Random Refuse Reason PublicName Log
    Record Schedule Cancel Send CallEndpoint SignalWorkflow CancelWorkflow ErasePerson IsPersonErased
    OpenPersonal ContinueWith Group LogIn LogOut EndLogins
    RunId Call Sleep Result Transact ExpectSignal TakeSignal Compensate Failure
    HasChange KeepEffects ContinueAs Complete Fail
    ResultArrival SignalArrival MarkDeadline DropSleep Rejections
}

functions! {
    /// A function of the runtime.
    Entry:
    Start Finish Run Apply KeysOf HiddenKeysOf DataKeysOf ToMap FromMap ToJson FromJson ToData IsNull
    ClassOf TypeOf PreparedStep ConvertRow SetField Compact ToHandle FromHandle
    Retention Begin Advance Work CleanUp Undo Repair
    Specs BeginWorkload Users NextCall Notify Check Respond FollowedEvent MayPark
}

/// Returns the names of an engine, in the order that the functions below assume.
pub(super) fn names(properties: &[String]) -> impl Iterator<Item = &str> {
    Operation::NAMES
        .iter()
        .chain(Entry::NAMES)
        .copied()
        .chain(properties.iter().map(String::as_str))
}

pub(super) fn of_operation(operation: Operation) -> Name {
    Name(operation as usize)
}

pub(super) fn of_entry(entry: Entry) -> Name {
    Name(Operation::ALL.len() + entry as usize)
}

pub(super) fn of_property(position: usize) -> Name {
    Name(Operation::ALL.len() + Entry::ALL.len() + position)
}
