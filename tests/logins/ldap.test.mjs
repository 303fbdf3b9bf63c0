// Tests logins through a real directory.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { test } from "node:test";
import { assertUsable, openBrowser, openTab } from "../console/browser.mjs";
import { becomes } from "../console/until.mjs";
import { ADMIN_PASSWORD, TTL, asAdmin, logIn, logs, permit, reads, restart, rolesOf, send, startMembers, startNode, user } from "./nodes.mjs";
import { BASE, dnOf, groupOf, startDirectory } from "./slapd.mjs";

const URL_KEY = "nacos.core.auth.ldap.url";

async function start(t, more, options) {
  const directory = await startDirectory(t, options);
  const node = await startNode(t, { ...directory.properties, ...more });
  assert.equal((await permit(node, "shop")).status, 200, "a role of a group gets permissions before anybody has it");
  return { directory, node };
}

const status = async (...login) => (await logIn(...login)).status;

test("groups give roles, and a person never becomes the local user of that name", async (t) => {
  const { node } = await start(t);
  for (const [name, isAdmin, reading] of [
    ["ann", true, 200], ["bob", false, 200], ["joe", false, 200], ["o(b)*", false, 200], ["张三", false, 200], ["eve", false, 403], ["nacos", false, 403],
  ]) {
    const login = await logIn(node, name);
    assert.deepEqual([login.username, login.globalAdmin, await reads(node, login)], [`LDAP_${name}`, isAdmin, reading]);
    assert.equal((await send(node, "GET ../v2/console/namespace/list", { username: name, password: `secret-of-${name}` })).status, reading);
  }
  await becomes(async () => JSON.stringify(await asAdmin(node, "GET journal", { kind: "account" })).includes("[ROLE_ADMIN shop]"), true);
  assert.equal((await logIn(node, "ANN ", "secret-of-ann")).username, "LDAP_ann");
  assert.equal((await logIn(node, "nacos", ADMIN_PASSWORD)).username, "nacos");
});

test("an empty password, a filter in a name and an ambiguous name are refused, and no secret is logged", async (t) => {
  const { node } = await start(t, { "nacre.log.level": "trace" });
  assert.equal(await status(node, "ann"), 200);
  for (const password of ["", " ", "\0", "secret-of-ann\0", "secret-of-bob"]) assert.equal(await status(node, "ann", password), 403);
  for (const name of ["", "*", "an*", "ann)(uid=*", "\\61nn", "ann\0", "ａnn", "LDAP_ann", "a".repeat(999)]) {
    assert.equal(await status(node, name, "secret-of-ann"), 403, name);
  }
  assert.equal(await status(node, "twin"), 403);
  await becomes(async () => (await logs(node)).includes("several entries match (uid=twin)"), true);
  assert.doesNotMatch(await logs(node), /secret-of/);
});

test("guesses are limited, however they are spelled and however many come at once", async (t) => {
  const { node } = await start(t);
  const answers = await Promise.all(Array.from({ length: 40 }, (_, n) => status(node, ["bob", "BOB", " Bob"][n % 3], `guess-${n}`)));
  assert.deepEqual(answers.sort(), [...Array(10).fill(403), ...Array(30).fill(429)]);
  assert.deepEqual(new Set(await Promise.all(Array.from({ length: 200 }, () => status(node, "ann")))), new Set([200]));
});

test("a change of groups ends no token, and leaves permissions and granted roles alone", async (t) => {
  const { node, directory } = await start(t);
  const first = await logIn(node, "eve");
  const after = async (verb) => {
    directory.change(groupOf("shop"), verb, "member", dnOf("eve"));
    await logIn(node, "eve");
    return reads(node, first);
  };
  assert.deepEqual([await after("add"), await after("delete"), await after("add")], [200, 403, 200]);
  const holding = { role: "shop", username: "LDAP_eve" };
  assert.match((await asAdmin(node, "DELETE auth/roles", holding)).text, /from a group/);
  await asAdmin(node, "POST auth/roles", holding);
  assert.equal(await after("delete"), 200);
  await asAdmin(node, "DELETE auth/users", { username: "(groups)" });
  await asAdmin(node, "DELETE auth/users", { username: "LDAP_eve" });
  assert.equal(await after("add"), 403, "the token of a deleted user stays void");
  assert.equal(await reads(node, await logIn(node, "eve")), 200, "the permission outlasts its last holder");
});

test("a leaver loses all rights without logging in again", async (t) => {
  const { node, directory } = await start(t);
  const logins = await Promise.all(["bob", "joe", "ann"].map((name) => logIn(node, name)));
  await asAdmin(node, "POST auth/roles", { role: "shop", username: "LDAP_joe" });
  // The tokens stay valid for hours, while the node now looks every 5 s.
  await restart(node, { ...directory.properties, [TTL]: 10 });
  directory.change(groupOf("shop"), "delete", "member", dnOf("bob"));
  directory.remove("joe");
  await becomes(() => Promise.all(logins.map((login) => reads(node, login))), [403, 403, 200]);
  assert.equal(await status(node, "joe"), 403);
  directory.add("joe");
  await becomes(() => reads(node, logins[1]), 200);
});

test("memberUid names people by their uid, whatever they log in with", async (t) => {
  const { node, directory } = await start(t, { "nacos.core.auth.ldap.filter.prefix": "commonName" });
  directory.change(dnOf("joe"), "replace", "cn", "Joseph");
  directory.apply(`dn: cn=joe,${BASE}\nobjectClass: person\nsn: x\nuserPassword: other`);
  const logins = [await logIn(node, "joseph", "secret-of-joe"), await logIn(node, "joe", "other")];
  assert.deepEqual(logins.map(({ username }) => username), ["LDAP_Joseph", "LDAP_joe"]);
  assert.deepEqual(await Promise.all(logins.map((login) => reads(node, login))), [200, 403]);
  const properties = { ...directory.properties, "nacos.core.auth.ldap.filter.prefix": "cn" };
  assert.match((await user(node, ["try", "joe"], properties)).text, /memberUid +the entry shows no uid/);
  assert.doesNotMatch((await user(node, ["try", "joseph"], properties)).text, /no uid/);
});

test("a token follows its entry, gains nothing from the next holder of its name, and ends with that login", async (t) => {
  const { node, directory } = await start(t);
  const earlier = await logIn(node, "joe");
  directory.apply(`dn: ${dnOf("joe")}\nchangetype: moddn\nnewrdn: uid=joe\ndeleteoldrdn: 0\nnewsuperior: ou=guests,${BASE}`);
  assert.deepEqual([await status(node, "joe"), await reads(node, earlier)], [200, 200]);
  directory.apply(`dn: ${dnOf("joe", "guests")}\nchangetype: delete`);
  await restart(node, directory.properties);
  await becomes(() => reads(node, earlier), 403);
  directory.change(groupOf("admins"), "add", "member", dnOf("joe"));
  directory.add("joe");
  await becomes(() => rolesOf(node, "LDAP_joe"), ["shop"]);
  const later = await logIn(node, "joe");
  assert.deepEqual([later.globalAdmin, await reads(node, later), await reads(node, earlier)], [true, 200, 403]);
});

test("a directory that lets nobody search still checks passwords, unless a filter has to match", async (t) => {
  const pattern = { "nacos.core.auth.ldap.password": "", "nacos.core.auth.ldap.userdn": dnOf("{0}") };
  const { node, directory } = await start(t, pattern, { access: "access to * by anonymous auth by * none" });
  assert.deepEqual([await status(node, "bob"), await status(node, "bob", "wrong")], [200, 403]);
  const filtered = { ...directory.properties, ...pattern, "nacre.auth.ldap.user-filter": "(sn=x)" };
  assert.match((await user(node, ["try", "bob", "--stdin"], filtered, () => "secret-of-bob")).text, /FAILED.*\nremedy.*own entry/);
});

test("nacre user try explains the layout of FreeIPA, a certificate of version 1, and a trust file in DER", async (t) => {
  const { node, directory } = await start(t);
  const tried = async (more) => (await user(node, ["try", "bob"], { ...directory.properties, ...more })).text;
  directory.apply(`dn: cn=compat,${BASE}\nobjectClass: device\n\ndn: uid=bob,cn=compat,${BASE}\nobjectClass: account`);
  assert.match(await tried({}), /remedy.*basedc=cn=accounts,dc=example,dc=org/);
  const commands = "openssl req -x509v1 -key key -subj /CN=localhost -out pem || openssl x509 -new -key key -subj /CN=localhost -out pem";
  execFileSync("sh", ["-c", `${commands}; openssl x509 -in pem -outform DER -out der`], { cwd: directory.folder, stdio: "pipe" });
  await directory.stop();
  await directory.start();
  const trusting = (name) => tried({ [URL_KEY]: `ldaps://localhost:${directory.port + 1}`, "nacre.auth.tls.trust": `${directory.folder}/${name}` });
  assert.match(await trusting("pem"), /version 1.*\nremedy.*-extfile/);
  assert.match(await trusting("der"), /openssl x509 -inform DER/);
});

test("a user from Nacos keeps the roles, and has no local password while the directory is in use", async (t) => {
  const directory = await startDirectory(t);
  const node = await startNode(t, {});
  await asAdmin(node, "POST auth/users", { username: "LDAP_Eve", password: "chosen" });
  await asAdmin(node, "POST auth/roles", { username: "LDAP_Eve", role: "shop" });
  await permit(node, "shop");
  await mkdir(`${node.home}/conf`, { recursive: true });
  const reload = async (properties, type) => {
    await writeFile(`${node.home}/conf/application.properties`, Object.entries(properties).map((pair) => pair.join("=")).join("\n"));
    process.kill(Number(await readFile(`${node.home}/data/lock`, "utf8")), "SIGHUP");
    await becomes(async () => (await asAdmin(node, "GET ../v3/admin/core/state")).data.auth_system_type, type);
  };
  await reload(directory.properties, "ldap");
  assert.equal(await status(node, "LDAP_Eve", "chosen"), 403);
  const login = await logIn(node, "Eve", "secret-of-eve");
  assert.equal(await reads(node, login), 200);
  const renewal = { username: "LDAP_Eve", newPassword: "another" };
  assert.equal((await asAdmin(node, "PUT auth/users", renewal)).status, 400);
  assert.equal((await asAdmin(node, "POST auth/users", { username: "LDAP_bob", password: "another" })).status, 400);
  assert.match((await user(node, ["passwd", "LDAP_Eve"], {})).text, /has no password here/);
  await reload({}, "nacos");
  assert.equal((await send(node, "PUT auth/users", { ...renewal, accessToken: login.accessToken })).status, 400);
  await asAdmin(node, "PUT auth/users", renewal);
  assert.equal(await reads(node, await logIn(node, "LDAP_Eve", "another")), 200);
});

for (const fault of ["stop", "hang"]) {
  test(`after a ${fault} of the directory, only the last confirmed password gets a token`, async (t) => {
    const { node, directory } = await start(t, { "nacre.journal.outage-ms": 1_000 });
    const earlier = await logIn(node, "bob");
    directory.change(dnOf("bob"), "replace", "userPassword", "newer");
    assert.equal(await status(node, "bob", "newer"), 200);
    await directory[fault]();
    const short = await logIn(node, "bob", "newer");
    assert.deepEqual([short.tokenTtl, await reads(node, short), await reads(node, earlier)], [300, 200, 200]);
    assert.equal((await send(node, "GET ns/instance/list", { serviceName: "a", username: "bob", password: "newer" })).status, 200);
    const others = Promise.all([status(node, "bob"), ...Array.from({ length: 100 }, (_, n) => status(node, n % 2 ? "ann" : `u${n}`, `guess-${n}`))]);
    assert.deepEqual([await status(node, "nacos", ADMIN_PASSWORD), await status(node, "nacos", "typo")], [200, 403]);
    assert.deepEqual(new Set(await others), new Set([503]));
    await becomes(async () => JSON.stringify(await asAdmin(node, "GET journal", { kind: "trouble" })).includes("directory can't be asked"), true);
    await directory.stop();
    await directory.start();
    assert.deepEqual([await status(node, "ann"), (await logIn(node, "bob", "newer")).tokenTtl], [200, 18_000]);
  });
}

test("while only people need logins, the directory is asked and applications still start", async (t) => {
  const { node, directory } = await start(t, { "nacos.core.auth.enabled": false, "nacos.core.auth.admin.enabled": true });
  assert.equal((await logIn(node, "ann")).globalAdmin, true);
  assert.equal(await status(node, "ann", "wrong"), 403);
  assert.equal((await logIn(node, "unknown")).tokenTtl, 10);
  await logIn(node, "bob");
  const guesses = await Promise.all(Array.from({ length: 11 }, (_, n) => status(node, "bob", `guess-${n}`)));
  assert.deepEqual([guesses.sort(), await status(node, "bob")], [[...Array(10).fill(403), 429], 200]);
  directory.hang();
  const { tokenTtl, accessToken } = await logIn(node, "ann", "other");
  assert.deepEqual([tokenTtl, (await send(node, "GET auth/users/search", { accessToken, username: "a" })).status], [10, 403]);
});

test("a first login at all members at once makes one user, and a known one needs no majority", async (t) => {
  const directory = await startDirectory(t);
  const members = await startMembers(t, directory.properties);
  await permit(members[1], "shop");
  for (const login of await Promise.all(members.map((member) => logIn(member, "bob")))) {
    for (const member of members) assert.equal(await reads(member, login), 200);
  }
  await Promise.all(members.slice(1).map((member) => member.kill()));
  await becomes(() => status(members[0], "bob"), 200);
  assert.equal(await status(members[0], "ann"), 503);
});

test("nacre user try names the step that fails and its remedy, also for certificates", async (t) => {
  const { node, directory } = await start(t);
  const trust = { "nacre.auth.tls.trust": directory.certificate };
  const withTls = (host) => [
    { [URL_KEY]: `ldaps://${host}:${directory.port + 1}` },
    { [URL_KEY]: `ldap://${host}:${directory.port}`, "nacre.auth.ldap.starttls": true },
  ];
  const anonymous = { "nacos.core.auth.ldap.password": "" };
  for (const [more, code, expected, password = "secret-of-bob"] of [
    [{}, 0, /user +LDAP_bob\nroles +shop\n$/],
    [anonymous, 0, /anonymous.*roles +shop/s],
    [{ ...anonymous, "nacos.core.auth.ldap.userdn": dnOf("{0}") }, 0, /TLS\npassword +it is right.*roles +shop/s],
    [{ [URL_KEY]: `ldap://127.0.0.1:1,${directory.properties[URL_KEY]}` }, 0, /next server.*roles +shop/s],
    [{ "nacre.auth.ldap.roles": `shop:${groupOf("typo")}` }, 0, /check its DN.*roles +none\nremedy/s],
    ...withTls("localhost").map((tls) => [{ ...tls, ...trust }, 0, /valid certificate/]),
    ...withTls("localhost").map((tls) => [tls, 1, /connect +FAILED.*\nremedy.*tls.trust/]),
    ...withTls("127.0.0.1").map((tls) => [{ ...tls, ...trust }, 1, /connect +FAILED.*\nremedy.*host name/]),
    [{ [URL_KEY]: `ldap://127.0.0.1:${directory.port + 1}` }, 1, /FAILED.*\nremedy.*ldaps/],
    [{ [URL_KEY]: `ldap://${node.address}` }, 1, /FAILED/],
    [{ "nacos.core.auth.ldap.password": "secret-of-nobody" }, 1, /bind +FAILED.*\nremedy.*userDn/],
    [{ "nacos.core.auth.ldap.basedc": `ou=typo,${BASE}` }, 1, /search +FAILED.*\nremedy.*basedc/],
    [{ "nacos.core.auth.ldap.filter.prefix": "mail" }, 1, /search +FAILED.*\nremedy.*filter.prefix/],
    [{ "nacre.auth.ldap.user-filter": "(sn=y)" }, 1, /search +FAILED.*sn=y/],
    [{}, 1, /password +FAILED/, "secret-of-ann"],
    [{ "nacos.core.auth.system.type": "nacos" }, 2, /system.type to ldap/],
  ]) {
    const tried = await user(node, ["try", "bob", "--stdin"], { ...directory.properties, ...more }, () => password);
    assert.match(tried.text, expected);
    assert.doesNotMatch(tried.text, /secret-of/);
    assert.equal(tried.code, code, tried.text);
  }
  await restart(node, { ...directory.properties, ...withTls("localhost")[0], ...trust });
  assert.equal(await status(node, "bob"), 200);
});

test("StartTLS never falls back to plain text", async (t) => {
  const { node } = await start(t, { "nacre.auth.ldap.starttls": true }, { hasTls: false });
  assert.equal(await status(node, "bob"), 503);
  await becomes(async () => (await logs(node)).includes("refuses StartTLS"), true);
});

test("a browser logs in, sees nothing without a role, and its session is not renewed", async (t) => {
  const { node, directory } = await start(t);
  const browser = await openBrowser();
  t.after(() => browser.close());
  const tab = await openTab(browser);
  const enter = async (name) => {
    await tab.getByLabel("User").fill(name);
    await tab.getByLabel("Password").fill(`secret-of-${name}`);
    await tab.keyboard.press("Enter");
  };
  await tab.goto(node.url);
  await enter("eve");
  await tab.getByText("LDAP_eve, but have no role").waitFor();
  await assertUsable(tab);
  await tab.getByRole("button", { name: "Log out" }).click();
  await enter("ann");
  await tab.getByRole("button", { name: "LDAP_ann" }).waitFor();
  // With a longer life of tokens, this session is in its second half.
  await restart(node, { ...directory.properties, [TTL]: 99_000 });
  const page = await tab.goto(`${node.url}access`);
  await tab.getByRole("link", { name: /^Roles/ }).click();
  assert.equal(await page.headerValue("set-cookie"), null);
  await tab.getByRole("row", { name: "ROLE_ADMIN LDAP_ann From a group" }).waitFor();
});
