//! Gives a node the instances, configurations and gRPC clients that `table.txt` expects.
//!
//! Instance `n` is at the `n`th address from 127.1.0.0 on, in the service `n / 10`. Client `n` registers the `n`th address
//! from 127.9.0.0 on, subscribes to five services and listens to five configurations, all from number `n` on.

use std::net::Ipv4Addr;
use std::sync::Arc;

use fastrand::Rng;
use futures_util::future::try_join_all;
use serde_json::json;
use tokio::task::JoinHandle;

use crate::error::{Error, Result};
use crate::measure::bench::TIMEOUT;
use crate::measure::bench::server::Server;
use crate::measure::loadgen::allow_connections;
use crate::measure::loadgen::client::{Connection, GrpcConnection, GrpcFault, Request, Session, encoded};
use crate::os::task::erased;

const INSTANCES_OF_SERVICE: u32 = 10;
const INSTANCES_PER_CLIENT: u32 = 100;
const MIN_CLIENTS: u32 = 10;
const USED_BY_CLIENT: u32 = 5;
const TEXT_BYTES: usize = 2_000;
const CONNECTIONS: usize = 16;
/// The instances outlast the measurement without heartbeats.
const METADATA: &str = r#"{"preserved.heart.beat.timeout":"3600000","preserved.ip.delete.timeout":"3600000"}"#;

/// An open connection, and the task that answers the node's requests on it.
pub(super) struct Application(pub(super) GrpcConnection, JoinHandle<()>);

impl Application {
    pub(super) async fn connect(session: &Arc<Session>) -> Result<Self> {
        let (connection, mut stream) = GrpcConnection::open_for(session, "naming", TIMEOUT).await.map_err(failed)?;
        Ok(Self(connection, tokio::spawn(erased(async move { while stream.receive().await.is_ok() {} }))))
    }
}

/// The gRPC clients. They stay connected as long as this value exists.
pub(super) struct Applications(Vec<Application>);

impl Applications {
    pub(super) fn have_lost_a_connection(&self) -> bool {
        self.0.iter().any(|one| one.1.is_finished())
    }
}

fn failed(fault: GrpcFault) -> Error {
    Error::Unavailable(format!("a gRPC client has failed: {fault}"))
}

fn address(second: u8, number: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(127, second, 0, 0).to_bits() + number)
}

fn registration(number: u32) -> Request {
    let (service, ip) = (number / INSTANCES_OF_SERVICE, address(1, number));
    let body = format!("serviceName=service-{service:05}&ip={ip}&port=9&metadata={}", encoded(METADATA));
    Request { method: "POST", target: "/v1/ns/instance".into(), body }
}

fn publication(number: u32) -> Request {
    let mut rng = Rng::with_seed(number.into());
    let text: String = std::iter::repeat_with(|| rng.digit(16)).take(TEXT_BYTES).collect();
    let body = format!("dataId=config-{number:05}&group=G&content=owner-{number:05}{text}");
    Request { method: "POST", target: "/v1/cs/configs".into(), body }
}

async fn send_all(session: &Arc<Session>, count: u32, request: fn(u32) -> Request) -> Result<()> {
    let lane = async |first: u32| {
        let mut connection = Connection::new(session, TIMEOUT);
        for number in (first..count).step_by(CONNECTIONS) {
            let status = connection.send(&request(number)).await.map(|answer| answer.status);
            if status != Ok(200) {
                return Err(Error::Unavailable(format!("the node doesn't take its data: {status:?}")));
            }
        }
        Ok(())
    };
    try_join_all((0..).take(CONNECTIONS).map(lane)).await.map(drop)
}

async fn application(session: &Arc<Session>, number: u32) -> Result<Application> {
    let (client, used) = (Application::connect(session).await?, number..number + USED_BY_CLIENT);
    let about = |service: u32| {
        json!({
            "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": format!("service-{service:05}"),
            "subscribe": true, "type": "registerInstance", "instance": {"ip": address(9, number), "port": 9},
        })
    };
    client.0.send("InstanceRequest", &about(number)).await.map_err(failed)?;
    for service in used.clone() {
        client.0.send("SubscribeServiceRequest", &about(service)).await.map_err(failed)?;
    }
    let keys = used.map(|key| json!({"dataId": format!("config-{key:05}"), "group": "G", "tenant": "", "md5": ""}));
    let listening = json!({"listen": true, "configListenContexts": keys.collect::<Vec<_>>()});
    client.0.send("ConfigBatchListenRequest", &listening).await.map_err(failed)?;
    Ok(client)
}

pub(super) async fn fill(server: &Server, instances: u32) -> Result<Applications> {
    send_all(&server.session, instances, registration).await?;
    send_all(&server.session, instances / INSTANCES_OF_SERVICE, publication).await?;
    let (session, count) = (server.grpc_session(), (instances / INSTANCES_PER_CLIENT).max(MIN_CLIENTS));
    allow_connections(count);
    let mut all = Vec::new();
    for number in 0..count {
        all.push(application(&session, number).await?);
    }
    Ok(Applications(all))
}
