//! The macro that declares settings. The node uses it, too.

/// Declares a struct of settings, with one `name: Type = default` for each.
///
/// The doc comment of a setting is its description for operators. Write other remarks as plain
/// comments. `in "gateway."` names the table of the settings file, and `tables` adds the structs
/// of such tables as fields. The calling crate must depend on `serde`.
#[macro_export]
macro_rules! declare_settings {
    (
        $(#[$attribute:meta])*
        pub struct $name:ident in $prefix:literal {
            $($(#[doc = $about:literal])+ $setting:ident: $type:ty = $default:expr,)+
        }
        $(tables { $($(#[$table_attribute:meta])* $table:ident: $table_type:ty,)+ })?
    ) => {
        $(#[$attribute])*
        #[derive(Debug, Clone, PartialEq, Eq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default, deny_unknown_fields)]
        // The descriptions are plain text for a terminal.
        #[allow(rustdoc::bare_urls)]
        pub struct $name {
            $($(#[doc = $about])+ pub $setting: $type,)+
            $($($(#[$table_attribute])* pub $table: $table_type,)+)?
        }

        impl $name {
            /// The full name and the description of each setting, without those of its tables.
            pub const DECLARED: &[(&str, &str)] =
                &[$((concat!($prefix, stringify!($setting)), concat!($($about),+).trim_ascii())),+];
            /// [`Self::DECLARED`], and the same for each table.
            pub const TABLES: &[&[(&str, &str)]] = &[Self::DECLARED, $($(<$table_type>::DECLARED,)+)?];
            /// The number of settings in [`Self::TABLES`].
            pub const COUNT: usize = Self::DECLARED.len() $($(+ <$table_type>::DECLARED.len())+)?;
        }

        impl Default for $name {
            fn default() -> $name {
                $name { $($setting: $default,)+ $($($table: <$table_type>::default(),)+)? }
            }
        }
    };
    ($(#[$attribute:meta])* pub struct $name:ident { $($settings:tt)+ } $($tables:tt)*) => {
        $crate::declare_settings! {
            $(#[$attribute])* pub struct $name in "" { $($settings)+ } $($tables)*
        }
    };
}
