// Test data as in the registry of a small company: services in all states, and clients that keep them alive.
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { gunzipSync } from "node:zlib";

/** Clients can send this text in many places. The console must show it as text and never run it. */
export const HOSTILE = `"><img src=x onerror=alert(1)>`;

const BEAT_MS = 5_000;
const DEPLOY_PAUSE_MS = 3_000;
/** Without this, instances that get no beats would expire after 30 s. */
export const STAYS_WITHOUT_BEATS = { "preserved.ip.delete.timeout": "86400000" };

const DUBBO_PORT = 20880;
/** A provider of Dubbo 3 registers many pairs, and some values are long. */
const DUBBO_METADATA = {
  application: "order-provider",
  deprecated: "false",
  dubbo: "2.0.2",
  "dubbo.endpoints": JSON.stringify([{ port: DUBBO_PORT, protocol: "dubbo" }]),
  "dubbo.metadata-service.url-params": JSON.stringify({ connections: "1", version: "1.0.0", dubbo: "2.0.2", release: "3.2.16", side: "provider" }),
  "dubbo.metadata.revision": "5d2f0c8e7b1a49e6a3c4d9f8e0b7a612",
  interface: "com.acme.order.api.OrderWriteService",
  methods: "cancelOrder,createOrder,confirmDelivery,refundOrder,splitOrder,updateAddress",
  release: "3.2.16",
  side: "provider",
};

/**
 * `healthy`, `unhealthy` and `offline` are numbers of instances, spread over `clusters`. Addresses are 10.0.NET.1 and so on.
 * nacre never connects to them, because instances that beat are not checked.
 */
const SERVICES = [
  { name: "providers:com.acme.stock.api.StockQueryService:2.1.0:", net: 1, port: DUBBO_PORT, unhealthy: 4 },
  { name: "inventory", net: 2, port: 9001, healthy: 5, unhealthy: 4, clusters: ["DEFAULT", "canary"] },
  {
    name: "payment-gateway",
    group: "PAY",
    net: 3,
    healthy: 7,
    unhealthy: 2,
    offline: 1,
    threshold: 0.8,
    clusters: ["DEFAULT", "canary"],
  },
  { name: "order-service", net: 4, healthy: 18, clusters: ["hangzhou", "shanghai"] },
  { name: "providers:com.acme.order.api.OrderWriteService:1.0.0:", net: 4, port: DUBBO_PORT, healthy: 18 },
  { name: "search-api", net: 5, port: 7100, healthy: 12, clusters: ["hangzhou", "shanghai"] },
  { name: "api-edge", net: 6, port: 443, healthy: 24, clusters: ["beijing", "hangzhou", "shanghai"] },
  { name: "auth-center", net: 7, healthy: 6 },
  { name: "cart-service", net: 8, healthy: 8 },
  { name: "coupon-service", group: "PROMOTION", net: 9, healthy: 4 },
  { name: "shipping-quote", group: "LOGISTICS", net: 10, healthy: 3 },
  { name: "sms-sender", net: 11, healthy: 2, offline: 1 },
  { name: "user-profile", net: 12, healthy: 10 },
  { name: "price-engine", net: 13, healthy: 6 },
  { name: "recommendation", group: "PROMOTION", net: 14, healthy: 5 },
  { name: "invoice-service", group: "PAY", net: 15, healthy: 3 },
  { name: "retired-report", net: 16 },
];

/** The applications that subscribe to services, each with its client library. */
const SUBSCRIBERS = [
  {
    app: "web-shop",
    agent: "Nacos-Java-Client:v1.4.2",
    services: ["order-service", "cart-service", "user-profile", "search-api", "inventory"],
  },
  {
    app: "订单中心",
    agent: "Nacos-Java-Client:v1.4.1",
    services: ["payment-gateway", "inventory", "user-profile", "price-engine"],
  },
  { app: "warehouse", agent: "Nacos-Go-Client:v1.1.6", services: ["inventory", "order-service", "shipping-quote"] },
  { app: HOSTILE, agent: "Nacos-Java-Client:v1.3.2", services: ["payment-gateway", "auth-center"] },
];

const NAMESPACES = [
  { customNamespaceId: "dev", namespaceName: "Development", namespaceDesc: "For trying things out" },
  { customNamespaceId: "staging", namespaceName: "预发布环境", namespaceDesc: "上线前的最后一步" },
  { customNamespaceId: "hostile", namespaceName: HOSTILE, namespaceDesc: HOSTILE },
];

/** Fills a server with data and keeps its clients alive until `stop` is called. */
export async function fill(server) {
  for (const namespace of NAMESPACES) await server.call("POST", "console/namespaces", namespace);
  const clients = new Clients(server);
  for (const service of SERVICES) await makeService(server, clients, service);
  await makeCheckedService(server);
  await clients.register({ namespaceId: "dev", serviceName: "order-service", ip: "10.1.0.1", port: 8080 });
  for (const subscriber of SUBSCRIBERS) await clients.subscribe(subscriber);
  return clients;
}

async function makeService(server, clients, { name, group = "DEFAULT_GROUP", threshold = 0, ...rest }) {
  const service = { serviceName: name, groupName: group };
  const metadata = JSON.stringify({ owner: "支付团队", note: HOSTILE });
  await server.call("POST", "ns/service", { ...service, protectThreshold: threshold, metadata });
  await Promise.all(instancesOf(rest).map((instance) => clients.register({ ...service, ...instance })));
}

function instancesOf({ net, port = 8080, healthy = 0, unhealthy = 0, offline = 0, clusters = ["DEFAULT"] }) {
  const instances = [];
  for (let n = 0; n < healthy + unhealthy + offline; n++) {
    const beats = n < healthy || n >= healthy + unhealthy;
    const metadata = {
      version: n % 5 === 4 ? "2.15.0-rc1" : "2.14.0",
      zone: n % 2 ? "hz-b" : "hz-g",
      "preserved.register.source": "SPRING_CLOUD",
    };
    if (port === DUBBO_PORT) Object.assign(metadata, DUBBO_METADATA);
    if (n === 0) metadata.note = HOSTILE;
    instances.push({
      ip: `10.0.${net}.${n + 1}`,
      port,
      clusterName: clusters[n % clusters.length],
      healthy: beats,
      enabled: n < healthy + unhealthy,
      metadata: JSON.stringify(beats ? metadata : { ...metadata, ...STAYS_WITHOUT_BEATS }),
    });
  }
  return instances;
}

/** Persistent instances, which nacre checks by TCP. Its own port answers, and port 1 of this machine doesn't. */
async function makeCheckedService(server) {
  for (const port of [server.port, 1]) {
    await server.call("POST", "ns/instance", {
      serviceName: "legacy-erp",
      ip: "127.0.0.1",
      port,
      ephemeral: false,
      metadata: JSON.stringify({ owner: "财务" }),
    });
  }
}

/** All clients of the company. They send beats for their instances and renew their subscriptions. */
class Clients {
  #server;
  #sockets = [];
  #timers = new Set();

  constructor(server) {
    this.#server = server;
  }

  /**
   * Registers an instance. A healthy one gets beats. Returns a function that stops the client without deregistering the
   * instance.
   */
  async register(instance) {
    await this.#server.call("POST", "ns/instance", instance);
    if (instance.healthy === false) return () => {};
    return this.#repeat(() => this.#server.call("PUT", "ns/instance/beat", instance));
  }

  /** Replaces instances of a service by new ones for some time, as in a slow deployment. */
  async deploy(durationMs) {
    const end = Date.now() + durationMs;
    for (let n = 0; Date.now() < end; n++) {
      const instance = { serviceName: "order-service", ip: `10.0.20.${n % 250}`, port: 8080, clusterName: "hangzhou" };
      const stop = await this.register(instance);
      await sleep(Math.random() * DEPLOY_PAUSE_MS);
      stop();
      await this.#server.call("DELETE", "ns/instance", instance);
    }
  }

  /** An application that receives the pushes for all of its services at one UDP port. */
  async subscribe({ app, agent, services }) {
    const socket = createSocket("udp4", (push, from) => {
      const { lastRefTime } = JSON.parse(push[0] === 0x1f ? gunzipSync(push) : push);
      socket.send(JSON.stringify({ type: "push-ack", lastRefTime, data: "" }), from.port, from.address);
    });
    socket.bind(0, "127.0.0.1");
    await once(socket, "listening");
    this.#sockets.push(socket);
    const ask = () =>
      Promise.all(
        services.map((serviceName) =>
          this.#server.call(
            "GET",
            "ns/instance/list",
            {
              serviceName,
              groupName: groupOf(serviceName),
              clientIP: "127.0.0.1",
              udpPort: socket.address().port,
              app,
            },
            { "User-Agent": agent },
          ),
        ),
      );
    await ask();
    this.#repeat(ask);
  }

  /** Repeats a call at the interval of beats. If a test has stopped the server, the next call tries again. */
  #repeat(call) {
    const timer = setInterval(() => call().catch(() => {}), BEAT_MS);
    this.#timers.add(timer);
    return () => clearInterval(timer);
  }

  stop() {
    this.#timers.forEach(clearInterval);
    this.#sockets.forEach((socket) => socket.close());
  }
}

function groupOf(name) {
  return SERVICES.find((service) => service.name === name).group ?? "DEFAULT_GROUP";
}
