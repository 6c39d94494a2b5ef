//! An endpoint that quotes each mail in its response.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use serde_json::{Value, json};

use crate::setup::client::text;

pub(crate) struct Mailer {
    pub(crate) endpoints: String,
    mails: Mutex<Vec<Value>>,
    turn: Mutex<()>,
}

impl Mailer {
    pub(crate) fn start() -> Arc<Mailer> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoints = format!("mail=http://{}", listener.local_addr().unwrap());
        let mailer =
            Arc::new(Mailer { endpoints, mails: Mutex::default(), turn: Mutex::default() });
        let serving = Arc::clone(&mailer);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let serving = Arc::clone(&serving);
                thread::spawn(move || serving.respond(BufReader::new(stream)));
            }
        });
        mailer
    }

    /// Returns the texts of all attempts with this kind.
    pub(crate) fn texts(&self, kind: &str) -> Vec<String> {
        let mails = self.mails.lock().unwrap();
        mails.iter().filter(|it| it["kind"] == kind).map(|it| text(&it["text"]).into()).collect()
    }

    /// Returns the bodies of all attempts, each with its `key`.
    pub(crate) fn mails(&self) -> Vec<Value> {
        self.mails.lock().unwrap().clone()
    }

    /// Returns the idempotency keys of all attempts.
    pub(crate) fn keys(&self) -> Vec<String> {
        self.mails.lock().unwrap().iter().map(|it| text(&it["key"]).into()).collect()
    }

    /// Delays all answers while the result lives.
    pub(crate) fn hold_answers(&self) -> MutexGuard<'_, ()> {
        self.turn.lock().unwrap()
    }

    fn respond(&self, mut stream: BufReader<TcpStream>) -> Option<()> {
        let lines = (&mut stream).lines().map_while(Result::ok).take_while(|it| !it.is_empty());
        let lines = Vec::from_iter(lines.map(|line| line.to_ascii_lowercase()));
        let length = lines.iter().find_map(|line| line.strip_prefix("content-length: "))?;
        let mut body = vec![0; length.parse().ok()?];
        stream.read_exact(&mut body).ok()?;
        let mut mail: Value = serde_json::from_slice(&body).ok()?;
        mail["key"] = lines.iter().find_map(|line| line.strip_prefix("idempotency-key: ")).into();
        let status = mail["kind"].as_str().and_then(|it| it.parse().ok()).unwrap_or(200);
        let mut body = json!({});
        if let Some(clerk) = mail.get("clerk") {
            body["clerk"] = clerk.clone();
        }
        body["text"] = format!("Re: {}", mail["text"].as_str().unwrap_or_default()).into();
        let body = body.to_string();
        self.mails.lock().unwrap().push(mail);
        drop(self.hold_answers());
        let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length");
        write!(stream.get_mut(), "{head}: {}\r\n\r\n{body}", body.len()).ok()
    }
}
