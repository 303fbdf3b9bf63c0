// Tests logins through a real identity provider.
import assert from "node:assert/strict";
import { createHmac, createPublicKey, sign } from "node:crypto";
import { test } from "node:test";
import { assertUsable, openBrowser, openTab } from "../console/browser.mjs";
import { startProxy } from "../console/proxy.mjs";
import { becomes } from "../console/until.mjs";
import { asAdmin, logIn, logs, permit, reads, restart, rolesOf, startMembers, startNode, user } from "./nodes.mjs";
import { Visitor, startProvider } from "./provider.mjs";
import { certified } from "./slapd.mjs";

const CONSOLE_URL = "nacre.auth.oidc.console-url";
const begin = (node) => `${node.url}v1/auth/oidc/login`;
const decoded = (part) => JSON.parse(Buffer.from(part, "base64url"));
const encoded = (json) => Buffer.from(JSON.stringify(json)).toString("base64url");

async function start(t, more) {
  const provider = await startProvider(t);
  const node = await startNode(t, { ...provider.properties, ...more });
  provider.serve(node.url);
  assert.equal((await permit(node, "shop")).status, 200);
  return { provider, node };
}

/** Logs in, and returns the answer to the callback with the session's token and user. */
async function enter(node, account) {
  const visitor = new Visitor();
  const answer = await visitor.get(await visitor.authorize(begin(node), account));
  const accessToken = visitor.cookies[`nacre-${node.port}`];
  return { ...answer, accessToken, name: accessToken && decoded(accessToken.split(".")[1]).sub };
}

for (const hasProxy of [false, true]) {
  test(`a browser logs in, arrives at its page and logs out${hasProxy ? ", behind a proxy with another path" : ""}`, async (t) => {
    const { node, provider } = await start(t);
    const proxy = await startProxy(node.url);
    t.after(proxy.close);
    const root = hasProxy ? proxy.url : node.url;
    if (hasProxy) await restart(node, { ...provider.properties, [CONSOLE_URL]: root });
    provider.serve(root);
    const browser = await openBrowser();
    t.after(() => browser.close());
    const tab = await openTab(browser);
    await tab.goto(`${root}v1/auth/oidc/callback?code=1&state=2`);
    await assertUsable(tab);
    await tab.getByRole("link", { name: "Back to the login" }).click();
    await assertUsable(tab);
    await tab.goto(`${root}services?q=a%26b`);
    await tab.getByRole("link", { name: "Single sign-on" }).click();
    await tab.locator("[name=login]").fill("bob");
    await tab.locator("[name=password]").fill("x");
    await tab.keyboard.press("Enter");
    await tab.getByRole("button", { name: "Continue" }).click();
    await tab.waitForURL(`${root}services?q=a%26b`);
    await tab.getByRole("button", { name: "OIDC_bob" }).click();
    await tab.getByRole("button", { name: "Log out" }).click();
    await tab.getByRole("link", { name: "Single sign-on" }).waitFor();
    assert.deepEqual(tab.complaints.filter((text) => text.startsWith("404") && text.includes(root)), []);
  });
}

test("the headers of a proxy give the address of the callback", async (t) => {
  const { node } = await start(t);
  const headers = { "x-forwarded-proto": "https", "x-forwarded-host": "ops.example, inner", "x-forwarded-prefix": "/tools/" };
  const { next } = await new Visitor().get(begin(node), { headers });
  assert.equal(new URL(next).searchParams.get("redirect_uri"), "https://ops.example/tools/nacos/v1/auth/oidc/callback");
});

test("another member takes the callback, after the first one has died", async (t) => {
  const provider = await startProvider(t);
  const [first, second, third] = await startMembers(t, provider.properties);
  provider.serve(first.url);
  const visitor = new Visitor();
  const callback = await visitor.authorize(begin(first), "ann");
  const cookies = { ...visitor.cookies };
  await first.kill();
  await becomes(async () => (await permit(second, "shop")).status, 200);
  assert.equal((await visitor.get(callback.replace(first.url, second.url))).next, second.url);
  assert.equal(await reads(third, { accessToken: visitor.cookies[`nacre-${second.port}`] }), 200);
  visitor.cookies = cookies;
  assert.match((await visitor.get(callback.replace(first.url, third.url))).text, /code: .*invalid_grant/);
});

test("claims give roles, and the next login takes them away", async (t) => {
  const { node, provider } = await start(t);
  const check = async (claims, roles, reading) => {
    provider.people.bob = claims;
    assert.deepEqual([await reads(node, await enter(node, "bob")), await rolesOf(node, "OIDC_bob")], [reading, roles]);
  };
  await check({ roles: ["nacos-admin"] }, ["ROLE_ADMIN"], 200);
  await check({ roles: ["ROLE_ADMIN", "a\tROLE_ADMIN", "other"], groups: ["shop"] }, ["other"], 403);
  await check({ realm_access: { roles: ["shop"] } }, ["shop"], 200);
  await check({ groups: "shop" }, [], 403);
  await check({}, [], 403);
  for (const more of [{ "nacos.plugin.auth.oidc.roles-claim": "groups" }, { "nacre.auth.oidc.roles": "shop:shop" }]) {
    await restart(node, { ...provider.properties, ...more });
    await check({ groups: "shop" }, ["shop"], 200);
  }
  await restart(node, { ...provider.properties, "nacos.plugin.auth.oidc.roles-claim": "groups", "nacre.auth.oidc.roles": "shop:/teams/a" });
  await check({ groups: ["/teams/a", "other"] }, ["shop"], 200);
  await check({ groups: ["shop"], roles: ["nacos-admin"] }, [], 403);
});

test("a name at the provider never leads to somebody else's user", async (t) => {
  const provider = await startProvider(t);
  const node = await startNode(t, {});
  provider.serve(node.url);
  await asAdmin(node, "POST auth/users", { username: "OIDC_joe", password: "local" });
  await restart(node, provider.properties);
  assert.equal((await enter(node, "ann")).name, "OIDC_ann");
  provider.people = { ann: { preferred_username: "renamed" }, eve: { preferred_username: "ann" } };
  assert.match((await enter(node, "eve")).name, /^OIDC_ann-.{8}$/);
  assert.equal((await enter(node, "ann")).name, "OIDC_ann");
  assert.match((await enter(node, "joe")).name, /^OIDC_joe-/);
  assert.ok((await enter(node, "x".repeat(99))).name.length <= 50);
  assert.equal((await logIn(node, "OIDC_joe", "local")).status, 200);
  assert.equal((await asAdmin(node, "PUT auth/users", { username: "OIDC_ann", newPassword: "local" })).status, 400);
  assert.match((await user(node, ["passwd", "OIDC_ann"], provider.properties)).text, /has no password here/);
});

test("a new key counts at once, also of another algorithm", async (t) => {
  const { node, provider } = await start(t);
  for (const algorithm of ["RS256", "RS256", "ES256", "PS384"]) {
    provider.serve(node.url, algorithm);
    assert.equal((await enter(node, "bob")).name, "OIDC_bob", algorithm);
  }
});

test("a code works once and only in its browser, even if the provider would take it again", async (t) => {
  const { node, provider } = await start(t, { "nacre.log.level": "trace", "server.tomcat.accesslog.enabled": true });
  const visitor = new Visitor();
  const callback = await visitor.authorize(begin(node), "bob");
  const ofOtherTab = await visitor.authorize(begin(node), "bob");
  const cookies = { ...visitor.cookies };
  assert.match((await new Visitor().get(callback)).text, /state: /);
  assert.equal((await visitor.get(ofOtherTab)).status, 302);
  let tokens;
  provider.tamper = (context) => Object.assign(context, { status: 200, body: (tokens ??= context.body) });
  assert.equal((await visitor.get(callback)).status, 302);
  assert.match((await visitor.get(callback)).text, /state: /);
  visitor.cookies = cookies;
  assert.match((await visitor.get(callback)).text, /used before/);
  await becomes(async () => (await logs(node)).includes("callback?code=***"), true);
  const logged = await logs(node);
  for (const secret of ["secret-of", tokens.id_token, tokens.access_token, new URL(callback).searchParams.get("code")]) assert.ok(!logged.includes(secret), secret);
});

test("a foreign address to return to is refused", async (t) => {
  const { node } = await start(t);
  for (const next of ["https://other.example/", "//other.example", "/\\other.example", "../../x"]) {
    assert.equal((await new Visitor().get(`${begin(node)}?${new URLSearchParams({ next })}`)).status, 400, next);
  }
});

test("a token of another issuer, audience, algorithm or login is refused", async (t) => {
  const { node, provider } = await start(t);
  const signers = {
    RS256: (message) => sign("sha256", Buffer.from(message), provider.key),
    RS512: (message) => sign("sha512", Buffer.from(message), provider.key),
    HS256: (message) => createHmac("sha256", createPublicKey(provider.key).export({ type: "spki", format: "pem" })).update(message).digest(),
    none: () => "",
  };
  for (const [alg, claims, step] of [
    ["RS256", {}, undefined], ["RS256", { iss: "http://localhost:1" }, "issuer"], ["RS256", { aud: "other" }, "audience"],
    ["RS256", { nonce: "other" }, "nonce"], ["RS256", { exp: 1 }, "time"], ["RS256", { sub: "ann" }, "user info"],
    ["RS512", {}, "algorithm"], ["HS256", {}, "algorithm"], ["none", {}, "algorithm"],
  ]) {
    provider.tamper = ({ body }) => {
      const message = `${encoded({ alg })}.${encoded({ ...decoded(body.id_token.split(".")[1]), ...claims })}`;
      body.id_token = `${message}.${signers[alg](message).toString("base64url")}`;
    };
    const { status, text, name } = await enter(node, "bob");
    assert.deepEqual([status, text.match(/<p lang="en">(.*?):/)?.[1], name], step ? [403, step, undefined] : [302, undefined, "OIDC_bob"]);
  }
});

test("without the provider, a node starts, and sessions and local users go on", async (t) => {
  const { node, provider } = await start(t);
  const session = await enter(node, "bob");
  provider.stop();
  await restart(node, provider.properties);
  assert.deepEqual([await reads(node, session), await rolesOf(node, "OIDC_bob")], [200, ["shop"]]);
  assert.equal((await new Visitor().get(begin(node))).status, 503);
});

test("nacre user try goes up to the roles, or names the step that fails", async (t) => {
  const { node, provider } = await start(t);
  const properties = { ...provider.properties, [CONSOLE_URL]: node.url };
  const paste = (printed) => (printed.endsWith("Enter\n") ? new Visitor().authorize(printed.match(/^open +(.*)/m)[1], "bob") : undefined);
  assert.match((await user(node, ["try", "--browser"], properties, paste)).text, /user +OIDC_bob\nroles +shop\n$/);
  const tls = certified();
  const secure = await startProvider(t, tls);
  secure.serve(node.url);
  const issuer = "nacos.plugin.auth.oidc.issuer-uri";
  for (const [more, code, expected] of [
    [{}, 0, /client +nacre is not refused/],
    [{ "nacos.plugin.auth.oidc.client-secret": "secret-of-another" }, 1, /client +FAILED.*\nremedy.*client-secret/],
    [{ [issuer]: `${properties[issuer]}/typo` }, 1, /discovery +FAILED.*404/],
    [{ [issuer]: properties[issuer].replace("localhost", "127.0.0.1") }, 1, /calls itself/],
    [secure.properties, 1, /discovery +FAILED.*\nremedy.*tls.trust/],
    [{ ...secure.properties, "nacre.auth.tls.trust": tls.certificate }, 0, /keys +1 at https/],
  ]) {
    const tried = await user(node, ["try", "bob"], { ...properties, ...more });
    assert.match(tried.text, expected);
    assert.doesNotMatch(tried.text, /secret-of/);
    assert.equal(tried.code, code);
  }
});

test("the claims of other providers give their roles, or the log says what to do", async (t) => {
  const { node, provider } = await start(t);
  const byEmail = { "nacos.plugin.auth.oidc.roles-claim": "email", "nacre.auth.oidc.roles": "shop:joe@example.org" };
  for (const [more, claims, roles, logged] of [
    [{}, { roles: [{ name: "shop" }, { name: "old", isEnabled: false }] }, ["shop"], /logged in/],
    [{}, { hasgroups: true }, [], /in Entra ID, use app roles/],
    [{}, {}, [], /Dex needs the scope groups/],
    [{}, { groups: ["shop"] }, [], /WARN.*these groups give no roles/],
    [{}, { groups: ["nacos-admin"] }, [], /WARN.*only makes this person an admin if/],
    [{ "nacre.auth.oidc.roles": "shop:a" }, { roles: ["a", "nacos-admin"] }, ["shop"], /WARN.*only makes this person an admin if/],
    [{ "nacos.plugin.auth.oidc.admin-role": "nacos-admin" }, { groups: ["nacos-admin"] }, ["ROLE_ADMIN"], /logged in/],
    [{ "nacos.plugin.auth.oidc.roles-claim": "groups" }, { groups: ["nacos-admin"] }, ["ROLE_ADMIN"], /logged in/],
    [byEmail, { email: "joe@example.org", email_verified: true }, ["shop"], /logged in/],
    [byEmail, { email: "joe@example.org", email_verified: false }, [], /email_verified is false/],
  ]) {
    await restart(node, { ...provider.properties, ...more });
    provider.people.joe = claims;
    assert.deepEqual(await rolesOf(node, (await enter(node, "joe")).name), roles);
    await becomes(async () => logged.test(await logs(node)), true);
  }
});

test("the secret goes where the provider wants it, and nacre user try says if it isn't checked", async (t) => {
  const { node, provider } = await start(t);
  provider.refusesBasic = true;
  assert.equal((await enter(node, "bob")).name, "OIDC_bob");
  provider.refusesBasic = false;
  provider.tamper = (context) => Object.assign(context, { status: 400, body: { error: "invalid_grant" } });
  assert.match((await user(node, ["try"], provider.properties)).text, /client +the secret is not checked.*--browser/);
});
