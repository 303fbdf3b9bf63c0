//! Tests of names, records and sizes, without sockets. `tests/it/dns.rs` has those of the running node.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};

use crate::api::dns::{Naming, name_of};
use crate::api::fitness::{Trouble, Unfit};
use crate::cluster::links::{Link, Pulse};
use crate::dns::message::{Carrier, Responder};
use crate::http::world::World;
use crate::model::fault::Fault;
use crate::model::fixtures::{self, instance_row};
use crate::model::settings::Switches;
use crate::model::{Instance, InstanceKey, Row, ServiceKey, ServiceSettings};

const OWN: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const ORDERS: &str = "DEFAULT_GROUP@@orders";

struct Dns {
    world: World,
}

impl Dns {
    fn new() -> Self {
        Self::of(World::of_one())
    }

    fn of(world: World) -> Self {
        world.app.dns.settings.write().is_enabled = true;
        world.app.dns.unsure_until_ms.store(0, Relaxed);
        Self { world }
    }

    fn put(&self, key: InstanceKey, instance: Instance) {
        self.world.app.registry.apply(instance_row(key, instance), 1, true);
    }

    fn add(&self, namespace: &str, name: &str, ip: &str) {
        let key = InstanceKey { service: ServiceKey::new(namespace, name), ..fixtures::key_at(ip) };
        self.put(key, Instance::default());
    }

    fn send(&self, bytes: &[u8], from: IpAddr, carrier: Carrier) -> Vec<u8> {
        let mut out = Vec::new();
        Responder::new(self.world.app.clone()).respond(bytes, from, carrier, &mut out);
        out
    }

    fn exchange(&self, query: &Message, carrier: Carrier) -> Message {
        Message::from_vec(&self.send(&query.to_vec().unwrap(), OWN, carrier)).unwrap()
    }

    fn ask(&self, name: &str, kind: RecordType) -> Message {
        self.exchange(&query(name, kind, Some(1_232)), Carrier::Udp)
    }

    /// Returns the sorted data of the answer, or its code if that is an error.
    fn resolve(&self, name: &str, kind: RecordType) -> String {
        let bytes = self.send(&query(name, kind, Some(1_232)).to_vec().unwrap(), OWN, Carrier::Udp);
        let Ok(answer) = Message::from_vec(&bytes) else { return "silence".into() };
        if answer.response_code == ResponseCode::NoError {
            data(&answer.answers).join(", ")
        } else {
            format!("{:?}", answer.response_code)
        }
    }
}

fn query(name: &str, kind: RecordType, payload: Option<u16>) -> Message {
    let name = Name::from_labels(name.split('.').map(str::as_bytes)).unwrap();
    let mut message = Message::new(7, MessageType::Query, OpCode::Query);
    message.add_query(Query::query(name, kind));
    message.edns = payload.map(|bytes| Edns::new().set_max_payload(bytes).clone());
    message
}

fn data(records: &[Record]) -> Vec<String> {
    let mut all: Vec<String> = records.iter().map(|record| record.data.to_string()).collect();
    all.sort();
    all
}

#[test]
fn a_name_leads_to_the_service_that_fits_it_best() {
    let dns = Dns::new();
    dns.world.app.dns.settings.write().namespaces = ["public", "Dev"].map(String::from).into();
    let services = [
        ("public", ORDERS, "orders.nacos"),
        ("public", "DEFAULT_GROUP@@Orders", ""),
        ("public", "SHOP@@orders", "orders.SHOP.nacos"),
        ("Dev", ORDERS, "orders.Dev.ns.nacos"),
        ("Dev", "SHOP@@orders", "orders.SHOP.Dev.ns.nacos"),
        ("hidden", ORDERS, "unserved"),
        ("public", "DEFAULT_GROUP@@pay.eu", "pay.eu.nacos"),
        ("public", "eu@@pay", ""),
        ("public", "com.shop@@Api.v1", "Api.v1.com.shop.nacos"),
        ("public", "DEFAULT_GROUP@@Twin", ""),
        ("public", "DEFAULT_GROUP@@TWIN", ""),
        ("public", "DEFAULT_GROUP@@a.ns", "a.ns.DEFAULT_GROUP.nacos"),
        ("public", "DEFAULT_GROUP@@providers:shop.Api", ""),
        ("public", "default_group@@other", "other.default_group.nacos"),
        ("public", "addr@@0a000063", "0a000063.addr.public.ns.nacos"),
    ];
    for (number, (namespace, name, _)) in services.iter().enumerate() {
        dns.add(namespace, name, &format!("10.0.0.{number}"));
    }
    for (number, (namespace, name, shown)) in services.into_iter().enumerate() {
        let naming = name_of(&dns.world.app, &dns.world.app.registry.service(namespace, name).unwrap());
        match shown {
            "" => assert_eq!(naming, Naming::Nameless, "{name}"),
            "unserved" => assert_eq!(naming, Naming::Unserved),
            _ => {
                assert_eq!(naming, Naming::Named(shown.to_owned()));
                for spelling in [shown.to_owned(), shown.to_uppercase(), format!("_http._TCP.{shown}")] {
                    assert_eq!(dns.resolve(&spelling, RecordType::A), format!("10.0.0.{number}"), "{spelling}");
                }
            }
        }
    }
    for (name, expected) in [
        ("orders.default_group.nacos", "10.0.0.0"),
        ("orders.public.ns.nacos", "10.0.0.0"),
        ("0A000063.addr.nacos", "10.0.0.99"),
        ("twin.nacos", "ServFail"),
        ("orders.hidden.ns.nacos", "NXDomain"),
        ("other.nacos", "NXDomain"),
        ("providers:shop.Api.nacos", "NXDomain"),
        ("orders.example", "Refused"),
        ("ordersnacos", "Refused"),
        ("nacos.example", "Refused"),
    ] {
        assert_eq!(dns.resolve(name, RecordType::A), expected, "{name}");
    }
    dns.world.app.registry.apply(Row::Instance(fixtures::key("DEFAULT_GROUP@@TWIN", "10.0.0.10"), None), 1, true);
    assert_eq!(dns.resolve("twin.nacos", RecordType::A), "10.0.0.9");
    dns.world.app.registry.apply(Row::Instance(fixtures::key(ORDERS, "10.0.0.0"), None), 1, true);
    assert_eq!(dns.resolve("orders.nacos", RecordType::A), "10.0.0.1", "an empty service loses against Orders");

    dns.world.app.dns.settings.write().namespace = Some("Dev".into());
    let names = ["orders.nacos", "orders.shop.nacos", "orders.shop.public.ns.nacos"];
    assert_eq!(names.map(|name| dns.resolve(name, RecordType::A)), ["10.0.0.3", "10.0.0.4", "10.0.0.2"]);
}

#[test]
fn a_name_exists_if_a_service_has_it_or_one_below_it() {
    let dns = Dns::new();
    for name in [ORDERS, "SHOP@@cart", "DEFAULT_GROUP@@pay.eu", "GONE@@old", "DEFAULT_GROUP@@providers:com.api"] {
        dns.add("public", name, "10.0.0.1");
    }
    assert_eq!(dns.resolve("gone.nacos", RecordType::A), "");
    dns.world.app.registry.apply(Row::Instance(fixtures::key("GONE@@old", "10.0.0.1"), None), 1, true);
    dns.world.app.registry.apply(Row::Service(fixtures::service("GONE@@old"), None), 1, true);
    let longest = format!("{0}.{0}.{0}.{1}", "a".repeat(63), "b".repeat(55));
    let above = "ns public.ns addr _tcp.orders _tcp.cart.shop shop shop.public.ns default_group eu eu.default_group";
    let missing = format!("db cart dev.ns xyz.addr _tcp.db _http._tcp.shop x.orders gone old.gone api {longest}");
    let cases =
        |names: &str, code| Vec::from_iter(names.split(' ').map(|name| (format!("{name}.nacos"), RecordType::A, code)));
    let of_other_types =
        [("orders.nacos", RecordType::AAAA), ("orders.nacos", RecordType::TXT), ("nacos", RecordType::NS)];
    let of_other_types = of_other_types.map(|(name, kind)| (name.to_owned(), kind, ResponseCode::NoError)).into();
    for (name, kind, code) in
        [cases(above, ResponseCode::NoError), cases(&missing, ResponseCode::NXDomain), of_other_types].concat()
    {
        let answer = dns.ask(&name, kind);
        assert_eq!((answer.response_code, answer.authoritative, answer.answers.len()), (code, true, 0), "{name}");
        let [Record { name: zone, ttl: 5, data: RData::SOA(soa), .. }] = &*answer.authorities else {
            panic!("{answer}")
        };
        assert_eq!((zone.to_ascii().as_str(), soa.minimum), ("nacos.", 5), "{name}");
    }
    assert_eq!(dns.ask("NACOS", RecordType::SOA).answers.len(), 1);
}

#[test]
fn an_answer_has_what_a_subscriber_would_call() {
    let dns = Dns::new();
    let usual = Instance::default;
    for (ip, port, instance) in [
        ("10.0.0.1", 80, Instance { weight: 10_000.0, ..usual() }),
        ("10.0.0.1", 81, Instance { weight: 0.01, ..usual() }),
        ("[FD00::1]", 80, Instance { weight: 2_500.0, ..usual() }),
        ("fd00:0::1", 80, Instance { weight: 2_500.0, ..usual() }),
        ("::ffff:10.0.0.2", 0, usual()),
        ("Shop_db_1.example.", 5432, Instance { weight: 1_000.0, ..usual() }),
        ("fe80::1%eth0", 80, usual()),
        ("10.0.0.300", 80, usual()),
        ("10.0.0.3", 80, Instance { healthy: false, ..usual() }),
        ("10.0.0.4", 80, Instance { enabled: false, ..usual() }),
        ("10.0.0.5", 80, Instance { weight: 0.0, ..usual() }),
    ] {
        dns.put(InstanceKey { port, ..fixtures::key(ORDERS, ip) }, instance);
    }
    assert_eq!(dns.resolve("orders.nacos", RecordType::A), "10.0.0.1, 10.0.0.2");
    assert_eq!(dns.resolve("orders.nacos", RecordType::AAAA), "fd00::1");
    let answer = dns.ask("_http._tcp.oRdErS.nacos", RecordType::SRV);
    let of_ipv6 = "fd000000000000000000000000000001.addr.nacos";
    let expected = [
        "0 1 81 0a000001.addr.nacos.",
        "0 10 5432 shop_db_1.example.",
        "0 100 80 0a000001.addr.nacos.",
        &format!("0 50 80 {of_ipv6}."),
    ];
    assert_eq!(data(&answer.answers), expected);
    let of_haproxy = data(&dns.ask("_HAProxy._tcp.orders.nacos", RecordType::SRV).answers);
    let weights = Vec::from_iter(of_haproxy.iter().filter_map(|record| record.split(' ').nth(1)));
    assert_eq!(weights, ["12800", "256", "2560", "25600"]);
    assert!(
        answer.answers.iter().all(|record| record.name.to_ascii() == "_http._tcp.oRdErS.nacos." && record.ttl == 5)
    );
    let additional: Vec<_> = answer.additionals.iter().map(|one| format!("{} {}", one.name, one.data)).collect();
    assert_eq!(additional, ["0a000001.addr.nacos. 10.0.0.1", &format!("{of_ipv6}. fd00::1")]);
    assert_eq!(dns.resolve(of_ipv6, RecordType::AAAA), "fd00::1");
    assert_eq!(dns.resolve(of_ipv6, RecordType::A), "");

    let protecting = ServiceSettings { protect_threshold: 0.95, ..ServiceSettings::default() };
    dns.world.app.registry.apply(Row::Service(fixtures::service(ORDERS), Some(Arc::new(protecting))), 1, true);
    assert_eq!(dns.resolve("orders.nacos", RecordType::A), "10.0.0.1, 10.0.0.2, 10.0.0.3");
}

#[test]
fn an_answer_fits_its_carrier_and_keeps_the_same_records_in_varying_order() {
    let dns = Dns::new();
    let name = "_http._tcp.orders.default_group.public.ns.nacos";
    let mut registered = 0;
    // The last two numbers are those of the records and of the additional ones.
    for (instances, kind, carrier, payload, is_truncated, counts) in [
        (10, RecordType::SRV, Carrier::Udp, Some(1_232), false, (10, 10)),
        (10, RecordType::SRV, Carrier::Udp, None, false, (10, 1)),
        (1_000, RecordType::A, Carrier::Udp, None, true, (27, 0)),
        (1_000, RecordType::A, Carrier::Udp, Some(100), true, (27, 0)),
        (1_000, RecordType::A, Carrier::Udp, Some(8_192), true, (72, 0)),
        (1_000, RecordType::SRV, Carrier::Udp, Some(8_192), true, (29, 0)),
        (1_000, RecordType::A, Carrier::Tcp, None, false, (1_000, 0)),
        (1_000, RecordType::SRV, Carrier::Tcp, Some(512), false, (1_000, 755)),
        (2_000, RecordType::SRV, Carrier::Tcp, None, false, (1_678, 0)),
    ] {
        (registered..instances).for_each(|number| dns.add("public", ORDERS, &Ipv4Addr::from_bits(number).to_string()));
        registered = instances;
        let answers = [(); 5].map(|()| dns.exchange(&query(name, kind, payload), carrier));
        for answer in &answers {
            assert_eq!((answer.truncation, (answer.answers.len(), answer.additionals.len())), (is_truncated, counts));
            assert_eq!(data(&answer.answers), data(&answers[0].answers));
            assert_eq!(answer.edns.is_some(), payload.is_some());
        }
        assert!(answers.iter().any(|answer| answer.answers != answers[0].answers));
    }
}

#[test]
fn odd_queries_get_a_short_refusal_or_nothing() {
    let dns = Dns::new();
    type Edit = fn(&mut Message);
    let cases: [(Edit, Option<ResponseCode>); 7] = [
        (|query| query.metadata.message_type = MessageType::Response, None),
        (|query| query.metadata.op_code = OpCode::Update, Some(ResponseCode::NotImp)),
        (|query| query.queries.clear(), Some(ResponseCode::FormErr)),
        (|query| query.queries.push(query.queries[0].clone()), Some(ResponseCode::FormErr)),
        (|query| _ = query.queries[0].set_query_class(DNSClass::CH), Some(ResponseCode::Refused)),
        (|query| _ = query.queries[0].set_query_type(RecordType::AXFR), Some(ResponseCode::Refused)),
        (|query| _ = query.edns.as_mut().unwrap().set_version(1), Some(ResponseCode::BADVERS)),
    ];
    let usual = query("orders.nacos", RecordType::A, Some(1_232));
    for (edit, expected) in cases {
        let mut odd = usual.clone();
        edit(&mut odd);
        let answer = Message::from_vec(&dns.send(&odd.to_vec().unwrap(), OWN, Carrier::Udp)).ok();
        assert_eq!(answer.map(|answer| u16::from(answer.response_code)), expected.map(u16::from), "{odd}");
    }
    let mut oversized = usual.to_vec().unwrap();
    oversized.resize(1_233, 0);
    assert_eq!(dns.send(&oversized, OWN, Carrier::Udp), [0, 7, 0x80, 1, 0, 0, 0, 0, 0, 0, 0, 0]);
}

#[test]
fn damaged_queries_get_valid_answers_and_a_stranger_never_more_bytes_than_it_has_sent() {
    let dns = Dns::of(World::alone());
    dns.world.app.dns.settings.write().namespaces = vec!["public".into()];
    (0..100).for_each(|number| dns.add("public", ORDERS, &format!("10.0.0.{number}")));
    let sound = query("orders.nacos", RecordType::SRV, Some(4_096)).to_vec().unwrap();
    let mut random = fastrand::Rng::with_seed(184);
    let mut codes = BTreeSet::new();
    for _ in 0..5_000 {
        let mut bytes = sound.clone();
        for _ in 0..random.usize(..3) {
            bytes[random.usize(..sound.len())] = random.choice([0, 1, 0xc0, 0xff, b'.', 63]).unwrap();
        }
        bytes.truncate(random.usize(..4 * sound.len()));
        let to_stranger = dns.send(&bytes, [192, 0, 2, 7].into(), Carrier::Udp);
        assert!(to_stranger.len() <= bytes.len(), "{bytes:?}");
        let answer = dns.send(&bytes, OWN, Carrier::Udp);
        assert!(answer.len() <= 1_232, "{bytes:?}");
        if !answer.is_empty() {
            codes.insert(u16::from(Message::from_vec(&answer).unwrap().response_code));
        }
    }
    assert_eq!(codes, [0, 1, 3, 4, 5, 16].into());
}

#[test]
fn a_node_that_serves_no_lists_stays_silent() {
    let bytes = query("orders.nacos", RecordType::A, None).to_vec().unwrap();
    let is_silent = |dns: &Dns| [Carrier::Udp, Carrier::Tcp].map(|carrier| dns.send(&bytes, OWN, carrier).is_empty());
    assert_eq!(is_silent(&Dns::of(World::without_data(["10.0.0.2"]))), [true; 2]);
    let dns = Dns::new();
    for (status, expected) in [("DOWN", true), ("WRITE_ONLY", true), ("READ_ONLY", false), ("UP", false)] {
        dns.world.set_switches(Switches { overridden_server_status: Some(status.into()), ..Switches::default() });
        assert_eq!(is_silent(&dns), [expected; 2], "{status}");
    }
    for (fault, expected) in [(Fault::Hang, true), (Fault::Cut, true), (Fault::None, false)] {
        dns.world.app.faults.set(fault);
        assert_eq!(is_silent(&dns), [expected; 2], "{fault:?}");
    }
}

#[test]
fn after_a_start_without_instances_only_a_heard_service_has_no_srv_records() {
    let dns = Dns::new();
    let registry = &dns.world.app.registry;
    dns.world.app.dns.unsure_until_ms.store(u64::MAX, Relaxed);
    let both = |name| [RecordType::SRV, RecordType::A].map(|kind| dns.resolve(name, kind));
    assert_eq!(both("orders.nacos"), ["silence", "NXDomain"]);
    registry.apply(Row::Service(fixtures::service(ORDERS), Some(Arc::default())), 1, true);
    assert_eq!(both("orders.nacos"), ["silence", ""]);
    dns.put(fixtures::key(ORDERS, "10.0.0.1"), Instance { enabled: false, ..Instance::default() });
    assert_eq!(both("orders.nacos"), ["", ""]);
    registry.apply(Row::Instance(fixtures::key(ORDERS, "10.0.0.1"), None), 1, true);
    assert_eq!(both("orders.nacos"), ["", ""]);
    registry.apply(Row::Service(fixtures::service(ORDERS), None), 1, true);
    assert_eq!([both("orders.nacos"), both("cart.nacos")], [["NXDomain", "NXDomain"], ["silence", "NXDomain"]]);
}

#[test]
fn a_member_that_is_not_ready_only_answers_if_no_other_one_may_be() {
    let dns = Dns::of(World::of_three());
    let app = &dns.world.app;
    dns.add("public", ORDERS, "10.0.0.1");
    let peer = |trouble: Option<&str>| Link::Answers(Pulse { trouble: trouble.map(Into::into), ..Pulse::default() });
    for (trouble, links, expected) in [
        (None, [Link::Silent, Link::Silent], "10.0.0.1"),
        (Some(Trouble::CutOff), [Link::Silent, Link::Silent], "silence"),
        (Some(Trouble::CutOff), [Link::Silent, Link::Absent], "silence"),
        (Some(Trouble::Store("full".into())), [peer(None), Link::Absent], "silence"),
        (Some(Trouble::Store("full".into())), [peer(Some("full")), Link::Absent], "10.0.0.1"),
        (Some(Trouble::Refused), [Link::Refuses { is_ready: false }, Link::Absent], "10.0.0.1"),
    ] {
        *app.unfit.write() = trouble.map(|trouble| Unfit { trouble, has_better: false });
        for (address, link) in ["10.0.0.2:8848", "10.0.0.3:8848"].into_iter().zip(links.clone()) {
            app.cluster.as_ref().unwrap().peers().links.set(address, Some(link));
        }
        assert_eq!(dns.resolve("orders.nacos", RecordType::A), expected, "{links:?}");
    }
}
