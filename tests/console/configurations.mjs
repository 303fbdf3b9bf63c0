// Configurations for tests: sample data, and what clients do with them over the API.
import { createHash } from "node:crypto";
import { HOSTILE } from "./data.mjs";

export const GROUP = "DEFAULT_GROUP";
export const md5 = (text) => createHash("md5").update(text).digest("hex");

const ORDERS = `# Settings of the order service
server:
  port: 8080
spring:
  datasource:
    url: "jdbc:mysql://db.internal:3306/orders"
    pool-size: 20
orders:
  timeout: 30s
  retries: 3
  greeting: 欢迎光临
  regions: [hangzhou, shanghai]
`;

const SAMPLES = [
  { dataId: "order-service.yaml", type: "yaml", content: ORDERS.replace("pool-size: 20", "pool-size: 10").replace("  retries: 3\n", "") },
  { dataId: "order-service.yaml", type: "yaml", content: ORDERS, appName: "订单中心", desc: "Pool and timeouts", config_tags: "shop,core" },
  { dataId: "payment-gateway.properties", group: "PAY", type: "properties", content: "# Limits\r\nlimit.daily=50000\r\ncurrency=CNY\r\n" },
  { dataId: "flow-rules.json", group: "SENTINEL_GROUP", type: "json", content: '[\n  { "resource": "/orders", "count": 200, "strict": true }\n]\n' },
  { dataId: "logback.xml", type: "xml", content: '<configuration>\n  <root level="INFO"/>\n</configuration>\n', appName: "web-shop" },
  { dataId: "edge.toml", type: "toml", content: '[listen]\nport = 443\nname = "edge"\n' },
  { dataId: "com.acme.order.api.OrderWriteService:1.0.0:.condition-router", group: "dubbo", content: "enabled: true\n" },
  { dataId: "banner.html", type: "html", content: `${HOSTILE}<script>alert(2)</script>`, desc: HOSTILE },
];

/** The configurations of one server, as its clients see them. A key is a data id, or an object with parameters. */
export class Configurations {
  constructor(server, headers = {}) {
    this.server = server;
    this.headers = headers;
  }

  #parameters(key) {
    return new URLSearchParams({ group: GROUP, ...(typeof key === "string" ? { dataId: key } : key) });
  }

  async publish(key, content, headers = {}) {
    const body = this.#parameters(key);
    body.set("content", content);
    const answer = await fetch(`${this.server.url}v1/cs/configs`, { method: "POST", body, headers: { ...this.headers, ...headers } });
    const text = await answer.text();
    if (text !== "true") throw new Error(`publishing: ${answer.status} ${text}`);
  }

  /** Returns the text with its byte order mark, or the status if there is none. */
  async read(key) {
    const answer = await fetch(`${this.server.url}v1/cs/configs?${this.#parameters(key)}`, { headers: this.headers });
    return answer.ok ? Buffer.from(await answer.arrayBuffer()).toString() : answer.status;
  }

  async details(dataId) {
    return JSON.parse(await this.read({ dataId, show: "all" }));
  }

  /** Sends one long poll of a client that has `text`. It ends when the text differs, or by `signal`. */
  async listen(dataId, text, signal) {
    const body = new URLSearchParams({ "Listening-Configs": `${dataId}\x02${GROUP}\x02${text && md5(text)}\x01` });
    const headers = { ...this.headers, "Long-Pulling-Timeout": "30000", "Client-AppName": "web-shop" };
    await fetch(`${this.server.url}v1/cs/configs/listener`, { method: "POST", body, headers, signal }).catch(() => {});
  }

  /** Publishes the samples, one of them with a history and a beta text. Returns a function that stops their listener. */
  async fill() {
    for (const { content, ...key } of SAMPLES) await this.publish(key, content);
    await this.publish({ dataId: "order-service.yaml", type: "yaml" }, ORDERS.replace("30s", "5s"), { betaIps: "10.0.4.1,10.0.4.2" });
    const stop = new AbortController();
    const listen = () => this.listen("order-service.yaml", ORDERS, stop.signal);
    const timer = setInterval(listen, 30_000);
    listen();
    return () => { clearInterval(timer); stop.abort(); };
  }
}

/**
 * Lets the tab be refused with this status. The browser reports each refusal as an error, possibly after the page has
 * shown it.
 */
export function expectRefusals(tab, status) {
  const { complaints } = tab, push = complaints.push.bind(complaints);
  const isExpected = (text) => text.startsWith(`${status} `) || text.includes(`status of ${status}`);
  Object.defineProperty(complaints, "push", { configurable: true, value: (text) => isExpected(text) || push(text) });
}

/** Lets requests of the tab fail without an answer. */
export function expectLosses(tab) {
  const { complaints } = tab, push = complaints.push.bind(complaints);
  Object.defineProperty(complaints, "push", { configurable: true, value: (text) => text.includes("net::ERR_") || push(text) });
}

/** The changes of the format, the details and the rule that a dialog shows. */
export const changedFields = (tab) => tab.locator("dialog[open] .changed").allTextContents();

/** The rows of a table of differences that were added or removed, each as its sign and its text. */
export function changedLines(place) {
  return place.locator(".diff :is(tr.added, tr.removed)").evaluateAll((rows) => rows.map((row) => row.cells[2].textContent + row.cells[3].textContent));
}
