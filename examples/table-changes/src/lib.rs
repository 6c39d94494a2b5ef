//! The builds that README.md lists.

use std::process::ExitCode;
use std::sync::Arc;

use onebox::Service;

macro_rules! builds {
    ($($name:ident: $service:ident),*) => {
        $(
            /// One build.
            pub mod $name {
                include!(concat!(env!("OUT_DIR"), "/", stringify!($name), "/schema.rs"));
                mod code {
                    use onebox::prelude::*;
                    use super::*;
                    include!(concat!(env!("OUT_DIR"), "/", stringify!($name), "/code.rs"));
                }
            }
        )*

        /// Returns the build with a name.
        pub fn build(name: &str) -> Option<Arc<dyn Service>> {
            match name {
                $(stringify!($name) => Some(Arc::new($name::$service)),)*
                _ => None,
            }
        }

        /// Runs the command line of the build with a name.
        pub fn run(name: &str) -> Option<ExitCode> {
            match name {
                $(stringify!($name) => Some(onebox::main($name::$service)),)*
                _ => None,
            }
        }
    };
}

builds!(
    first: Notes, language: Notes, renamed: Notes, indexed: Notes, unique: Notes, keyed: Notes,
    wider: Notes, dropped: Notes, reverted: Notes, untagged: Notes, starred: Notes, labeled: Notes,
    readers: Readers, readers_keyed: Readers, clubs: Readers, clubs_level: Readers,
    clubs_corrected: Readers
);
