//! Carries out the steps of `table.txt`, and checks that they succeed.

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::{error, fs};

use bytes::Bytes;
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::Name;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{CONTENT_TYPE, HOST};
use hyper_util::rt::TokioIo;
use regex::bytes::Regex;
use serde::Deserialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::population::Application;
use super::table::{Body, Request, Step};
use crate::error::{Error, Result};
use crate::grpc::payload::Payload;
use crate::measure::bench::TIMEOUT;
use crate::measure::bench::server::{Server, command};
use crate::os::task::erased;

/// The codes with which the APIs of Nacos report a success.
const GOOD_CODES: [i64; 3] = [0, 200, 10_200];
/// What stands before and behind an uploaded file.
const UPLOAD: [&str; 2] =
    ["--part\r\nContent-Disposition: form-data; name=\"file\"; filename=\"upload.zip\"\r\n\r\n", "\r\n--part--\r\n"];

/// The answer of a step, or why it has failed.
type Outcome = std::result::Result<Bytes, Box<dyn error::Error>>;

/// One client of each interface.
pub(super) struct Clients {
    address: SocketAddr,
    dns: SocketAddr,
    http: Option<SendRequest<Full<Bytes>>>,
    grpc: Application,
    program: PathBuf,
    home: PathBuf,
    /// The texts that replace names in braces.
    texts: HashMap<String, String>,
    runs: u64,
    answer: Bytes,
    archive: Bytes,
}

impl Clients {
    pub(super) async fn connect(server: &Server, program: &Path, home: &Path) -> Result<Self> {
        Ok(Self {
            address: server.session.server.address,
            dns: server.dns_address().ok_or_else(|| Error::Unavailable("the node doesn't serve DNS".into()))?,
            http: None,
            grpc: Application::connect(&server.grpc_session()).await?,
            program: program.to_owned(),
            home: home.to_owned(),
            texts: HashMap::from([("{server}".to_owned(), server.session.url())]),
            runs: 0,
            answer: Bytes::new(),
            archive: Bytes::new(),
        })
    }

    pub(super) fn define(&mut self, name: &str, text: &str) {
        self.texts.insert(format!("{{{name}}}"), text.to_owned());
    }

    /// Carries out the steps, and returns the size of their answers.
    pub(super) async fn perform(&mut self, steps: &[&str]) -> Result<usize> {
        self.runs += 1;
        self.define("n", &self.runs.to_string());
        let mut bytes = 0;
        for step in steps {
            let text = self.texts.iter().fold((*step).to_owned(), |text, (name, value)| text.replace(name, value));
            let outcome =
                timeout(TIMEOUT, self.take(Step::parse(&text)?)).await.unwrap_or_else(|late| Err(late.into()));
            self.answer = outcome.map_err(|fault| Error::Unavailable(format!("`{text}` has failed: {fault}")))?;
            bytes += self.answer.len();
        }
        Ok(bytes)
    }

    async fn take(&mut self, step: Step<'_>) -> Outcome {
        match step {
            Step::Http(request) => self.send(request).await,
            Step::Grpc(kind, json) => {
                let answer = self.grpc.0.send_payload(Payload::new(kind, json.as_bytes().to_vec())).await;
                Ok(Bytes::copy_from_slice(answer.map_err(|fault| fault.to_string())?.json()))
            }
            Step::Dns { over_tcp, kind, name } => {
                self.resolve(over_tcp, Query::query(Name::from_ascii(name)?, kind.parse()?)).await
            }
            Step::Command(words) => {
                let output = command(&self.program).args(words.split(' ')).current_dir(&self.home).output()?;
                if output.status.success() { Ok(output.stdout.into()) } else { Err(excerpt(&output.stderr).into()) }
            }
            Step::Write(file, text) => {
                let path = self.home.join(file);
                path.parent().map(fs::create_dir_all).transpose()?;
                Ok(fs::write(path, text.replace("\\n", "\n")).map(|()| Bytes::new())?)
            }
            Step::Keep(name, pattern) => {
                let found =
                    Regex::new(&format!("(?-u){pattern}"))?.captures(&self.answer).and_then(|groups| groups.get(1));
                let text = str::from_utf8(found.ok_or_else(|| excerpt(&self.answer))?.as_bytes())?.to_owned();
                self.define(name, &text);
                Ok(Bytes::new())
            }
        }
    }

    async fn send(&mut self, Request { status, method, target, headers, body }: Request<'_>) -> Outcome {
        #[derive(Deserialize)]
        struct Wrapped {
            code: i64,
        }
        let head = hyper::Request::builder().method(method).uri(format!("/nacos{target}"));
        let head = headers.into_iter().fold(head, |head, (name, value)| head.header(name, value));
        let (head, body) = match body {
            Body::None => (head, Vec::new()),
            Body::Text(kind, text) => (head.header(CONTENT_TYPE, kind), text.into()),
            Body::Upload => {
                let [before, after] = UPLOAD.map(str::as_bytes);
                (
                    head.header(CONTENT_TYPE, "multipart/form-data; boundary=part"),
                    [before, &self.archive, after].concat(),
                )
            }
        };
        let request = head.header(HOST, self.address.to_string()).body(body.into())?;
        let (head, body) = self.connection().await?.send_request(request).await?.into_parts();
        let body = body.collect().await?.to_bytes();
        let code = if body.starts_with(br#"{"code":"#) { serde_json::from_slice::<Wrapped>(&body)?.code } else { 0 };
        if head.status != status.unwrap_or(200) || (status.is_none() && !GOOD_CODES.contains(&code)) {
            return Err(format!("status {}: {}", head.status, excerpt(&body)).into());
        }
        if body.starts_with(b"PK") {
            self.archive = body.clone();
        }
        Ok(body)
    }

    /// Returns the connection of the previous request, unless the node has closed it.
    async fn connection(&mut self) -> std::result::Result<&mut SendRequest<Full<Bytes>>, Box<dyn error::Error>> {
        if let Some(mut open) = self.http.take()
            && open.ready().await.is_ok()
        {
            return Ok(self.http.insert(open));
        }
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(erased(async { drop(connection.await) }));
        Ok(self.http.insert(sender))
    }

    async fn resolve(&self, over_tcp: bool, query: Query) -> Outcome {
        let mut message = Message::new(1, MessageType::Query, OpCode::Query);
        message.add_query(query);
        let (query, mut answer) = (message.to_vec()?, vec![0; u16::MAX.into()]);
        if over_tcp {
            let mut stream = TcpStream::connect(self.dns).await?;
            stream.write_all(&[&u16::try_from(query.len())?.to_be_bytes()[..], &query].concat()).await?;
            answer.truncate(stream.read_u16().await?.into());
            stream.read_exact(&mut answer).await?;
        } else {
            let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
            socket.send_to(&query, self.dns).await?;
            let length = socket.recv(&mut answer).await?;
            answer.truncate(length);
        }
        match Message::from_vec(&answer)?.response_code {
            ResponseCode::NoError => Ok(answer.into()),
            code => Err(code.to_string().into()),
        }
    }
}

/// Returns the beginning of an answer as one line.
fn excerpt(answer: &[u8]) -> String {
    format!("{:.300}", String::from_utf8_lossy(answer).trim().replace('\n', " "))
}
