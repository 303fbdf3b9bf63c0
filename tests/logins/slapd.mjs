// Runs OpenLDAP with a few people and groups. Each password is `secret-of-NAME`.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Transform } from "node:stream";
import { becomes } from "../console/until.mjs";

export const BASE = "dc=example,dc=org";
const ROOT = ["-x", "-D", `cn=admin,${BASE}`, "-w", "secret-of-admin"];
export const dnOf = (name, unit = "people") => `uid=${name},ou=${unit},${BASE}`;
export const groupOf = (name) => `cn=${name},ou=groups,${BASE}`;

const unit = (name) => `dn: ou=${name},${BASE}\nobjectClass: organizationalUnit`;
const person = (name, place) => `dn: ${dnOf(name, place)}\nobjectClass: inetOrgPerson\ncn: x\nsn: x\nuserPassword: secret-of-${name}`;
const group = (name, members) => [`dn: ${groupOf(name)}\nobjectClass: groupOfNames`, ...members.map((one) => `member: ${dnOf(one)}`)].join("\n");
export const ENTRIES = [
  `dn: ${BASE}\nobjectClass: domain`,
  ...["people", "guests", "groups"].map(unit),
  ...["ann", "bob", "eve", "joe", "nacos", "twin", "o(b)*", "张三"].map((name) => person(name)),
  person("twin", "guests"),
  group("admins", ["ann"]),
  group("shop", ["ann", "bob", "o(b)*", "张三"]),
  `dn: ${groupOf("unix")}\nobjectClass: posixGroup\ngidNumber: 1\nmemberUid: joe`,
];

/** Makes a folder with a self-signed certificate for `localhost`. */
export function certified() {
  const folder = mkdtempSync(join(tmpdir(), "nacre-logins-"));
  const request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout key -out pem";
  execFileSync("openssl", request.split(" "), { cwd: folder, stdio: "pipe" });
  return { folder, certificate: join(folder, "pem"), key: join(folder, "key") };
}

/**
 * Starts a directory that ends with the test. Like many others, it takes an empty password for an anonymous bind.
 * `rules` hold for the whole server. A second one that runs at the same time needs another `host`.
 */
export async function startDirectory(t, { hasTls = true, entries = ENTRIES, access = "", rules = "", host = "127.0.0.1" } = {}) {
  const { folder, certificate, key } = certified();
  writeFileSync(join(folder, "conf"), [
    ...["core", "cosine", "nis", "inetorgperson"].map((schema) => `include /etc/ldap/schema/${schema}.schema`),
    "modulepath /usr/lib/ldap", "moduleload back_mdb", "moduleload memberof", "allow bind_anon_dn", rules,
    ...(hasTls ? [`TLSCertificateFile ${certificate}`, `TLSCertificateKeyFile ${key}`] : []),
    "database mdb", `suffix ${BASE}`, `rootdn ${ROOT[2]}`, `rootpw ${ROOT[4]}`, `directory ${folder}`, access, "overlay memberof", "",
  ].join("\n"));
  // Neither nodes nor outgoing connections take these ports, and files of tests that run at once get different ones.
  const port = 30_000 + (process.pid % 1_300) * 2;
  const url = `ldap://${host}:${port}`;
  let slapd;
  const directory = {
    port,
    folder,
    certificate,
    properties: {
      "nacos.core.auth.system.type": "ldap",
      "nacos.core.auth.ldap.url": url,
      "nacos.core.auth.ldap.password": ROOT[4],
      "nacre.auth.ldap.roles": `ROLE_ADMIN:${groupOf("admins")}; shop:${groupOf("shop")}; shop:${groupOf("unix")}`,
    },
    async start() {
      const addresses = hasTls ? `${url} ldaps://${host}:${port + 1}` : url;
      slapd = spawn("/usr/sbin/slapd", ["-d", "0", "-f", join(folder, "conf"), "-h", addresses], { stdio: "ignore" });
      await becomes(() => spawnSync("ldapwhoami", [...ROOT, "-H", url]).status, 0);
    },
    hang: () => slapd.kill("SIGSTOP"),
    stop: async () => slapd.kill("SIGKILL") && once(slapd, "exit"),
    apply: (input) => execFileSync("ldapmodify", ["-a", ...ROOT, "-H", url], { input }),
    add: (name) => directory.apply(person(name)),
    remove: (name) => directory.apply(`dn: ${dnOf(name)}\nchangetype: delete`),
    change: (dn, verb, attribute, value) => directory.apply(`dn: ${dn}\nchangetype: modify\n${verb}: ${attribute}\n${attribute}: ${value}`),
  };
  t.after(directory.stop);
  await directory.start();
  directory.apply(entries.join("\n\n"));
  return directory;
}

/**
 * Starts a relay to a directory, and returns its URL. `alter` gets each piece of an answer, may change it or take its
 * time, and returns it.
 */
export async function startRelay(t, directory, alter) {
  const relay = net.createServer((near) => {
    const altered = new Transform({ transform: async (piece, _, done) => done(null, await alter(piece)) });
    near.on("error", () => {}).pipe(net.connect(directory.port, "127.0.0.1").on("error", () => {})).pipe(altered).pipe(near);
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  t.after(() => relay.close());
  return `ldap://127.0.0.1:${relay.address().port}`;
}
