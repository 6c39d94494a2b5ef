//! The static files that a node serves.

/// A file that the binary of a service contains and serves below `/web/`. `web!`
/// creates it.
#[derive(Debug, Clone, Copy)]
pub struct WebFile {
    /// The path, for example `/web/index.html`. An `index.html` is also the page of its folder.
    pub path: &'static str,
    /// The content of the file.
    pub content: &'static [u8],
}
