//! The refused requests of a partition, in the file `slow-requests`. A restarted node reads them,
//! and does not execute them again, unless it has another build, which may correct them.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::{fs, io, thread};

use onebox_replica::SlowRequest;
use onebox_replica::limits::SLOW_REQUESTS_MAX;
use onebox_service::Time;
use prost::Message;

use crate::directory::identity::write_secret_durably;
use crate::machine::build_id::file_stamp;
use crate::machine::clocks::Clocks;
use crate::machine::held_abort;
use crate::machine::mutex::lock;

const FILE: &str = "slow-requests";

/// The content of the file.
#[derive(Clone, PartialEq, Message)]
struct StoredRequests {
    #[prost(message, repeated, tag = "1")]
    requests: Vec<StoredRequest>,
}

#[derive(Clone, PartialEq, Message)]
struct StoredRequest {
    #[prost(message, required, tag = "1")]
    request: SlowRequest,
    /// Microseconds since 1970.
    #[prost(fixed64, tag = "2")]
    refused_until: u64,
    /// The [`file_stamp`] of the build that has refused the request.
    #[prost(fixed64, tag = "3")]
    build: u64,
}

/// See the module's documentation.
pub(crate) struct SlowRequestFile {
    folder: PathBuf,
    clocks: Clocks,
    build: u64,
    stored: Mutex<StoredRequests>,
}

impl SlowRequestFile {
    /// Reads the file in the folder of a partition. An unreadable file is ignored, because the file
    /// only prevents a second restart.
    pub(crate) fn open(folder: &Path, clocks: Clocks) -> SlowRequestFile {
        SlowRequestFile::open_as(file_stamp(), folder, clocks)
    }

    fn open_as(build: u64, folder: &Path, clocks: Clocks) -> SlowRequestFile {
        let path = folder.join(FILE);
        let read = fs::read(&path).and_then(|bytes| {
            StoredRequests::decode(&bytes[..])
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
        });
        let mut stored = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                let file = path.display();
                tracing::warn!(%file, %error, "ignored the list of refused requests");
            }
            StoredRequests::default()
        });
        stored
            .requests
            .iter_mut()
            .filter(|it| it.build != build)
            .for_each(|it| it.refused_until = 0);
        SlowRequestFile { folder: folder.to_owned(), clocks, build, stored: Mutex::new(stored) }
    }

    /// Returns the requests that are still refused, with the remaining time.
    pub(crate) fn refused(&self) -> Vec<SlowRequest> {
        let now = self.clocks.read().wall.0;
        let stored = lock(&self.stored);
        let refused = stored.requests.iter().filter(|stored| stored.refused_until > now);
        refused
            .map(|StoredRequest { request, refused_until, .. }| SlowRequest {
                held_micros: 0,
                // The clock may have been ahead when the request was stored.
                refused_micros: (refused_until - now).min(request.refused_micros),
                ..request.clone()
            })
            .collect()
    }

    /// Adds a request. A thread of its own writes the file, because the disk may hang.
    pub(crate) fn add(self: &Arc<Self>, request: SlowRequest) {
        let file = Arc::clone(self);
        let write = move || {
            if let Err(error) = file.write(request) {
                let folder = file.folder.display();
                tracing::warn!(%folder, %error, "cannot store a refused request");
            }
        };
        // The handler of a stack overflow holds a lock of the runtime that a new thread needs.
        if held_abort::is_aborting() {
            return write();
        }
        if let Err(error) = thread::Builder::new().name(FILE.to_owned()).spawn(write) {
            tracing::warn!(%error, "cannot start a thread to store a refused request");
        }
    }

    /// Removes the requests whose refusal has ended, because the hash of a request could confirm a
    /// guess of its personal fields. Never waits for the disk.
    pub(crate) fn remove_expired(self: &Arc<Self>, now: Time) {
        let Ok(mut stored) = self.stored.try_lock() else { return };
        if stored.requests.extract_if(.., |it| it.refused_until <= now.0).count() == 0 {
            return;
        }
        let file = Arc::clone(self);
        let warn = |error: io::Error| tracing::warn!(%error, "cannot remove a refused request");
        let write = move || {
            let stored = lock(&file.stored);
            write_secret_durably(&file.folder, FILE, &stored.encode_to_vec()).unwrap_or_else(warn);
        };
        thread::Builder::new().name(FILE.to_owned()).spawn(write).map_or_else(warn, drop);
    }

    fn write(&self, request: SlowRequest) -> io::Result<()> {
        let now = self.clocks.read().wall.0;
        let refused_until = now.saturating_add(request.refused_micros);
        // Held during the write, so that the newest content is written last.
        let mut stored = lock(&self.stored);
        let requests = &mut stored.requests;
        requests.retain(|stored| {
            stored.refused_until > now && !stored.request.is_same_request(&request)
        });
        if requests.len() >= SLOW_REQUESTS_MAX {
            requests.remove(0);
        }
        requests.push(StoredRequest { request, refused_until, build: self.build });
        write_secret_durably(&self.folder, FILE, &stored.encode_to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(tenant: &str, refused_micros: u64) -> SlowRequest {
        SlowRequest { tenant: tenant.to_owned(), refused_micros, ..SlowRequest::default() }
    }

    #[test]
    fn refused_requests_survive_a_restart_until_they_expire() {
        let folder = std::env::temp_dir().join(format!("onebox-slow-{}", std::process::id()));
        fs::create_dir_all(&folder).expect("the folder should be created");
        let clocks = Clocks::start();
        let file = SlowRequestFile::open(&folder, clocks);
        file.write(request("expired", 0)).expect("the file should be written");
        file.write(request("refused", 3_600_000_000)).expect("the file should be written");
        file.write(request("refused", 3_600_000_000)).expect("the file should be written");
        let refused = SlowRequestFile::open(&folder, clocks).refused();
        let tenants: Vec<&str> = refused.iter().map(|request| &request.tenant[..]).collect();
        assert_eq!(tenants, ["refused"]);
        assert!(SlowRequestFile::open_as(!file_stamp(), &folder, clocks).refused().is_empty());
        let file = Arc::new(file);
        file.remove_expired(Time(u64::MAX));
        while Arc::strong_count(&file) > 1 {
            thread::yield_now();
        }
        assert!(fs::read(folder.join(FILE)).expect("the file should exist").is_empty());

        fs::write(folder.join(FILE), b"no protobuf").expect("the file should be written");
        assert!(SlowRequestFile::open(&folder, clocks).refused().is_empty());
        fs::remove_dir_all(&folder).expect("the folder should be removed");
    }
}
