// Runs Samba as a domain controller, with the certificate that it makes itself. Each password is `secret-of-NAME`.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

export const HOST = "dc.example.org";
export const dnOf = (name) => `CN=${name},CN=Users,DC=example,DC=org`;
const NAMESPACES = ["--net", "--mount"];
const ADMIN = ["-x", "-H", "ldaps://127.0.0.1", "-D", dnOf("Administrator"), "-w", "Secret-of-admin"];
const UNVERIFIED = { ...process.env, LDAPTLS_REQCERT: "never" };

const secret = (name) => Buffer.from(`"secret-of-${name}"`, "utf16le").toString("base64");
const person = (name, short = name, principal = name) => [
  `dn: ${dnOf(name)}`, "objectClass: user", `sAMAccountName: ${short}`, `userPrincipalName: ${principal}@corp.example`,
  `unicodePwd:: ${secret(name)}`, "userAccountControl: 512",
].join("\n");
const group = (name, member) => `dn: ${dnOf(name)}\nobjectClass: group\nmember: ${dnOf(member)}`;
const ENTRIES = [
  ...["reader", "bob", "joe"].map((name) => person(name)),
  // The admin's short name is the first part of the intern's principal name.
  person("head", "ops", "head"), person("intern", "intern", "ops"),
  group("admins", "head"), group("team", "bob"), group("shop", "team"), group("company", "Domain Users"),
];

/**
 * Runs the calling file again with a network and an `/etc/hosts` of its own, because Samba needs its usual ports and its
 * host name. Returns there, or returns the reason why this machine can't do that.
 */
export function isolate() {
  if (process.env.IN_SAMBA_NETWORK) return undefined;
  if (spawnSync("unshare", [...NAMESPACES, "/usr/sbin/samba", "--version"]).status !== 0) return "needs root and Samba";
  const hosts = join(mkdtempSync(join(tmpdir(), "nacre-hosts-")), "hosts");
  writeFileSync(hosts, `127.0.0.1 localhost ${HOST}\n`);
  const setUp = 'ip link set lo up && mount --bind "$0" /etc/hosts && exec "$@"';
  const options = { stdio: "inherit", env: { ...process.env, IN_SAMBA_NETWORK: "1" } };
  process.exit(spawnSync("unshare", [...NAMESPACES, "sh", "-c", setUp, hosts, ...process.argv], options).status ?? 1);
}

/** Starts a domain controller that ends with the test. */
export async function startDomain(t) {
  const folder = mkdtempSync(join(tmpdir(), "nacre-samba-"));
  const conf = join(folder, "etc/smb.conf");
  const tool = (words, ...more) => execFileSync("samba-tool", [...words.split(" "), ...more, "-s", conf], { stdio: "pipe" });
  mkdirSync(join(folder, "etc"));
  writeFileSync(conf, "");
  const options = [
    "server services=ldap", "vfs objects=dfs_samba4 acl_xattr xattr_tdb", `xattr_tdb:file=${folder}/xattr.tdb`,
    `pid directory=${folder}`, `log file=${folder}/log`, `ncalrpc dir=${folder}/rpc`,
  ];
  tool("domain provision --realm EXAMPLE.ORG --domain EXAMPLE --host-name dc --host-ip 127.0.0.1 --dns-backend NONE",
    "--targetdir", folder, "--adminpass", ADMIN.at(-1), ...options.map((option) => `--option=${option}`));
  tool("domain passwordsettings set --complexity=off");
  const samba = spawn("/usr/sbin/samba", ["-i", "-M", "single", "-s", conf], { stdio: "ignore" });
  t.after(async () => samba.kill("SIGKILL") && once(samba, "exit"));
  // The first start searches for two large RSA keys, which takes a random time.
  const answers = () => spawnSync("ldapsearch", [...ADMIN, "-s", "base", "-b", ""], { env: UNVERIFIED }).status === 0;
  while (samba.exitCode === null && !answers()) await sleep(200, undefined, { signal: t.signal });
  execFileSync("ldapmodify", ["-a", ...ADMIN], { input: ENTRIES.join("\n\n"), env: UNVERIFIED });
  const roles = { ROLE_ADMIN: "admins", shop: "shop", staff: "Domain Users", company: "company" };
  return {
    tool,
    certificate: join(folder, "private/tls/cert.pem"),
    properties: {
      "nacos.core.auth.system.type": "ldap",
      "nacos.core.auth.ldap.url": `ldaps://${HOST}`,
      "nacos.core.auth.ldap.userDn": dnOf("reader"),
      "nacos.core.auth.ldap.password": "secret-of-reader",
      "nacos.core.auth.ldap.filter.prefix": "sAMAccountName",
      "nacre.auth.tls.trust": join(folder, "private/tls/ca.pem"),
      "nacre.auth.ldap.roles": Object.entries(roles).map(([role, name]) => `${role}:${dnOf(name)}`).join(";"),
    },
  };
}
