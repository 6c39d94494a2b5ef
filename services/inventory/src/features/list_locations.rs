//! Returns a subtree of locations.

use onebox::{Outcome, PageTokens, Query, Reader, Spec, refuse};

use crate::{
    ListLocations, ListLocationsRequest, ListLocationsResponse, ListingTooDeep, Location,
    LocationNode, Tables, UnknownLocation, page, tree,
};

/// The maximum number of levels in one response. The tree of a tenant may be deeper. Parsers
/// commonly limit nesting to 128 JSON values or 100 protobuf messages. Each level adds two JSON
/// values and one message.
const LEVELS_MAX: u32 = 60;

impl Query for ListLocations {
    fn run(reader: &Reader<'_>, request: ListLocationsRequest) -> Outcome<ListLocationsResponse> {
        let ListLocationsRequest { location, page_size, page_token } = request;
        let listing = Listing { reader, requested: location };
        let top = match location {
            tree::ROOT => None,
            _ => Some(reader.locations().get(location).ok_or(UnknownLocation { location })?),
        };
        if let Some(size) = page::size(page_size, &page_token) {
            return listing.page(top, size, &page_token);
        }
        let locations = match top {
            Some(top) => vec![listing.node(top, LEVELS_MAX - 1)?],
            None => listing.children(tree::ROOT, LEVELS_MAX)?,
        };
        Ok(ListLocationsResponse { locations, next_page_token: None })
    }

    fn specs() -> Vec<Spec> {
        super::list_locations_specs::all()
    }
}

pub(super) fn tokens(location: u64) -> PageTokens {
    PageTokens::new(format!("ListLocations {location}"))
}

/// Builds one response.
struct Listing<'r, 'a> {
    reader: &'r Reader<'a>,
    requested: u64,
}

impl Listing<'_, '_> {
    /// Returns a page of the flat list. The token has the whole path to the last location, so that
    /// a move of that location does not affect the rest of the list.
    fn page(
        &self,
        top: Option<Location>,
        size: usize,
        token: &str,
    ) -> Outcome<ListLocationsResponse> {
        let tokens = tokens(self.requested);
        let (mut path, mut rows) = (tokens.decode(token)?, Vec::new());
        if path.is_empty() {
            path.push(self.requested);
            rows.extend(top);
        }
        let room = size - rows.len();
        rows.extend(std::iter::from_fn(|| self.advance(&mut path)).take(room));
        let token = self.advance(&mut path.clone()).map(|_| tokens.encode(&path));
        let flat =
            |Location { id, name, parent }| LocationNode { id, name, parent, children: vec![] };
        Ok(ListLocationsResponse {
            locations: rows.into_iter().map(flat).collect(),
            next_page_token: Some(token.unwrap_or_default()),
        })
    }

    /// Moves the end of `path` to the next location in depth-first order, and returns it.
    fn advance(&self, path: &mut Vec<u64>) -> Option<Location> {
        let mut visited_child = 0;
        loop {
            let parent = *path.last()?;
            let last = Location { id: visited_child, parent, ..Location::default() };
            if let Some(next) = self.reader.locations().by_parent(parent).after(&last).next() {
                path.push(next.id);
                return Some(next);
            }
            visited_child = path.pop()?;
        }
    }

    /// Returns a location with at most `levels` levels below it.
    fn node(&self, location: Location, levels: u32) -> Outcome<LocationNode> {
        let children = self.children(location.id, levels)?;
        Ok(LocationNode { id: location.id, name: location.name, parent: location.parent, children })
    }

    fn children(&self, parent: u64, levels: u32) -> Outcome<Vec<LocationNode>> {
        let each = |child: Location| match levels.checked_sub(1) {
            Some(levels) => self.node(child, levels),
            None => refuse(ListingTooDeep { location: self.requested, levels_max: LEVELS_MAX }),
        };
        self.reader.locations().by_parent(parent).map(each).collect()
    }
}
