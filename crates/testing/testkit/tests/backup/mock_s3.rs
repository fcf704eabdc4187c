//! One bucket in memory, on a loopback port: the requests of S3 that backups use, with faults.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Responds with this status, and does nothing.
    Status(u16),
    /// Executes the request, and closes the connection without a response.
    LostResponse,
    /// Is silent until the client gives up. A client that waits for ten seconds gets a final error.
    Silence,
    /// Waits until another request has taken the other such fault, and gets a final error if none does in ten seconds.
    Paired,
}

#[derive(Default)]
pub struct State {
    pub objects: BTreeMap<String, Vec<u8>>,
    /// Each affects one request: the next one whose first line contains the text.
    pub faults: Vec<(&'static str, Fault)>,
    pub ignores_conditions: bool,
    pub requests: usize,
}

pub struct MockS3 {
    pub address: SocketAddr,
    state: Arc<Mutex<State>>,
}

impl MockS3 {
    /// Serves until the process ends.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = Self { address: listener.local_addr().unwrap(), state: Arc::default() };
        let state = mock.state.clone();
        thread::spawn(move || {
            while let Ok((stream, _)) = listener.accept() {
                let state = state.clone();
                thread::spawn(move || serve(stream, &state));
            }
        });
        mock
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// With these variables a process uses static keys and this endpoint, whatever else it inherits.
    pub fn env(&self) -> BTreeMap<String, String> {
        let url = format!("http://{}", self.address);
        let variables = [
            ("AWS_ENDPOINT_URL_S3", url.as_str()),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
            ("AWS_ALLOW_HTTP", "true"),
            ("NO_PROXY", "127.0.0.1"),
            ("AWS_PROXY_EXCLUDES", "127.0.0.1"),
        ];
        variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }
}

struct Request {
    line: String,
    is_conditional: bool,
    body: Vec<u8>,
}

fn read_request(stream: &TcpStream) -> io::Result<Request> {
    let mut reader = BufReader::new(stream);
    let mut request = Request { line: String::new(), is_conditional: false, body: Vec::new() };
    reader.read_line(&mut request.line)?;
    loop {
        let mut header = String::new();
        reader.read_line(&mut header)?;
        match header.to_ascii_lowercase().split_once(':') {
            Some(("content-length", bytes)) => {
                request.body = vec![0; bytes.trim().parse().unwrap()]
            }
            Some(("if-none-match", _)) => request.is_conditional = true,
            Some(_) => {}
            None => break,
        }
    }
    reader.read_exact(&mut request.body)?;
    Ok(request)
}

fn serve(mut stream: TcpStream, state: &Mutex<State>) -> io::Result<()> {
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    let request = read_request(&stream)?;
    let fault = state.lock().unwrap().take_fault(&request.line);
    let (status, body) = match fault {
        Some(Fault::Status(status)) => (status, Vec::new()),
        Some(Fault::Silence) => {
            let _ = stream.read_exact(&mut [0]);
            (400, Vec::new())
        }
        Some(Fault::Paired) if !finds_partner(state) => (400, Vec::new()),
        _ => state.lock().unwrap().execute(request),
    };
    if fault == Some(Fault::LostResponse) {
        return Ok(());
    }
    let head = format!(
        "HTTP/1.1 {status} Mock\r\nContent-Length: {}\r\nETag: \"1\"\r\nConnection: close\r\n\
         Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n\r\n",
        body.len()
    );
    stream.write_all(&[head.into_bytes(), body].concat())
}

fn finds_partner(state: &Mutex<State>) -> bool {
    (0..1000).any(|_| {
        thread::sleep(Duration::from_millis(10));
        state.lock().unwrap().faults.iter().all(|(_, fault)| *fault != Fault::Paired)
    })
}

impl State {
    fn take_fault(&mut self, line: &str) -> Option<Fault> {
        let at = self.faults.iter().position(|(text, _)| line.contains(*text))?;
        Some(self.faults.remove(at).1)
    }

    fn execute(&mut self, request: Request) -> (u16, Vec<u8>) {
        self.requests += 1;
        let is_conditional = request.is_conditional && !self.ignores_conditions;
        let mut words = request.line.split(' ');
        let (method, url) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let (path, query) = url.split_once('?').unwrap_or((url, ""));
        let key = decode(path.strip_prefix("/bucket/").unwrap_or_default());
        match method {
            "GET" if query.contains("list-type") => {
                let prefix = query.split('&').find_map(|pair| pair.strip_prefix("prefix="));
                (200, self.list(&decode(prefix.unwrap_or_default())).into_bytes())
            }
            "GET" => self.objects.get(&key).map_or((404, Vec::new()), |body| (200, body.clone())),
            "PUT" if is_conditional && self.objects.contains_key(&key) => (412, Vec::new()),
            "PUT" => {
                self.objects.insert(key, request.body);
                (200, Vec::new())
            }
            "POST" => {
                let mut deleted = String::new();
                for rest in String::from_utf8_lossy(&request.body).split("<Key>").skip(1) {
                    let (key, _) = rest.split_once("</Key>").unwrap();
                    self.objects.remove(key);
                    deleted += &format!("<Deleted><Key>{key}</Key></Deleted>");
                }
                (200, format!("<DeleteResult>{deleted}</DeleteResult>").into_bytes())
            }
            "DELETE" => {
                self.objects.remove(&key);
                (204, Vec::new())
            }
            _ => (400, Vec::new()),
        }
    }

    fn list(&self, prefix: &str) -> String {
        let mut entries = BTreeSet::new();
        for (key, body) in &self.objects {
            let Some(rest) = key.strip_prefix(prefix) else { continue };
            entries.insert(match rest.split_once('/') {
                Some((folder, _)) => {
                    format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>")
                }
                None => format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size>\
                     <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
                    body.len()
                ),
            });
        }
        format!("<ListBucketResult>{}</ListBucketResult>", String::from_iter(entries))
    }
}

/// Undoes the percent-encoding of a URL.
fn decode(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(2);
        bytes.push(u8::from_str_radix(digits, 16).unwrap());
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).unwrap()
}
