// Tests logins through Active Directory, as Samba implements it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { becomes } from "../console/until.mjs";
import { TTL, asAdmin, logIn, permit, reads, restart, rolesOf, startNode, user } from "./nodes.mjs";
import { HOST, isolate, startDomain } from "./samba.mjs";

const URL_KEY = "nacos.core.auth.ldap.url";
const withPattern = (pattern) => ({ "nacos.core.auth.ldap.password": "", "nacos.core.auth.ldap.userDn": pattern });

test("a domain controller", { skip: isolate() }, async (t) => {
  const { properties, certificate, tool } = await startDomain(t);
  const node = await startNode(t, properties);
  await permit(node, "staff");

  await t.test("a short name and a principal name lead to the person whose password was checked", async () => {
    await logIn(node, "ops", "secret-of-head");
    assert.equal((await asAdmin(node, "POST auth/roles", { username: "LDAP_ops", role: "granted" })).status, 200);
    for (const [more, logins] of [
      [{}, [["OPS", "head", "LDAP_ops"], ["head@corp.example", "head", "LDAP_ops"], ["ops@corp.example", "intern", "LDAP_intern"], ["ops", "intern"]]],
      [withPattern("{0}@corp.example"), [["ops", "intern", "LDAP_intern"], ["head", "head", "LDAP_ops"], ["ops", "head"]]],
      [withPattern("{0}@example.org"), [["ops", "head", "LDAP_ops"], ["ops", "intern"]]],
      [withPattern("EXAMPLE\\{0}"), [["ops", "head", "LDAP_ops"], ["ops", "intern"]]],
      [{ "nacos.core.auth.ldap.filter.prefix": "userPrincipalName" }, [["ops@corp.example", "intern", "LDAP_ops@corp.example"]]],
    ]) {
      await restart(node, { ...properties, ...more });
      for (const [typed, person, stored] of logins) {
        const { status, username, globalAdmin } = await logIn(node, typed, `secret-of-${person}`);
        const expected = stored ? [200, stored, person === "head"] : [403, undefined, undefined];
        assert.deepEqual([status, username, globalAdmin], expected, `${typed} with ${JSON.stringify(more)}`);
      }
    }
  });

  await t.test("the primary group counts, and nested groups do with their filter", async () => {
    const nested = { "nacre.auth.ldap.group-filter": "(member:1.2.840.113556.1.4.1941:={dn})" };
    for (const [more, name, roles] of [[{}, "bob", ["staff"]], [nested, "bob", ["company", "shop", "staff"]], [nested, "joe", ["company", "staff"]]]) {
      await restart(node, { ...properties, ...more });
      await logIn(node, name);
      assert.deepEqual(await rolesOf(node, `LDAP_${name}`), roles);
    }
  });

  await t.test("a disabled account can't log in, and its token loses its rights", async () => {
    const login = await logIn(node, "joe");
    await restart(node, { ...properties, [TTL]: 10 });
    assert.equal(await reads(node, login), 200);
    tool("user disable joe");
    assert.equal((await logIn(node, "joe")).status, 403);
    await becomes(() => reads(node, login), 403);
    assert.match((await user(node, ["try", "joe"], properties)).text, /FAILED: it is disabled/);
    tool("user enable joe");
    await becomes(() => reads(node, login), 200);
  });

  await t.test("each remedy of nacre user try leads on", async () => {
    for (const [more, code, expected] of [
      [{ [URL_KEY]: `ldap://${HOST}` }, 1, /remedy.*starttls=true/],
      [{ [URL_KEY]: `ldap://${HOST}`, "nacre.auth.ldap.starttls": true }, 0, /valid certificate/],
      [{ [URL_KEY]: `ldap://${HOST}:636` }, 1, /remedy.*636 needs ldaps/],
      [{ "nacre.auth.tls.trust": "" }, 1, /remedy.*tls.trust/],
      [{ "nacre.auth.tls.trust": certificate }, 0, /valid certificate/],
      [{ [URL_KEY]: "ldaps://localhost" }, 1, /only valid for DC.example.org\nremedy.*host name/],
      [{ "nacos.core.auth.ldap.filter.prefix": "" }, 1, /remedy.*sAMAccountName/],
    ]) {
      const tried = await user(node, ["try", "bob"], { ...properties, ...more });
      assert.match(tried.text, expected);
      assert.equal(tried.code, code, tried.text);
    }
  });
});
