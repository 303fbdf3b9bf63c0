// Runs the identity provider `oidc-provider`. Its login page takes any password.
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { createRequire } from "node:module";

const { default: Provider } = await import(createRequire(process.env.CONSOLE_PACKAGES).resolve("oidc-provider"));
const SECRET = "secret-of the+client:%";
const KEYS = { RS256: ["rsa", { modulusLength: 2048 }], PS384: ["rsa", { modulusLength: 2048 }], ES256: ["ec", { namedCurve: "P-256" }] };

/** Starts a provider that ends with the test. It is on another site than the nodes, as a real one is. */
export async function startProvider(t, tls) {
  let handler;
  const server = tls ? https.createServer({ cert: readFileSync(tls.certificate), key: readFileSync(tls.key) }) : http.createServer();
  await once(server.on("request", (...exchange) => handler(...exchange)).listen(0, "127.0.0.1"), "listening");
  const issuer = `${tls ? "https" : "http"}://localhost:${server.address().port}`;
  const provider = {
    properties: {
      "nacos.core.auth.system.type": "oidc",
      "nacos.plugin.auth.oidc.issuer-uri": issuer,
      "nacos.plugin.auth.oidc.client-id": "nacre",
      "nacos.plugin.auth.oidc.client-secret": SECRET,
    },
    /** The claims of each account, besides its name. */
    people: { ann: { roles: ["nacos-admin"] }, bob: { roles: ["shop"] } },
    /** Can change the answer to a code. */
    tamper: () => {},
    /** Whether the client is registered for `client_secret_post` only. */
    refusesBasic: false,
    stop: () => server.close().closeAllConnections(),
    /** Registers the console at this address, and signs with a new key from now on. */
    serve(console, algorithm = "RS256") {
      provider.key = generateKeyPairSync(...KEYS[algorithm]).privateKey;
      const real = new Provider(issuer, {
        clients: [{ client_id: "nacre", client_secret: SECRET, redirect_uris: [`${console}v1/auth/oidc/callback`], id_token_signed_response_alg: algorithm }],
        enabledJWA: { idTokenSigningAlgValues: [algorithm] },
        jwks: { keys: [{ ...provider.key.export({ format: "jwk" }), kid: randomUUID() }] },
        pkce: { required: () => true },
        claims: { profile: ["preferred_username", "roles", "groups", "hasgroups", "realm_access"], email: ["email", "email_verified"] },
        findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, preferred_username: sub, ...provider.people[sub] }) }),
      });
      real.use(async (context, next) => {
        if (provider.refusesBasic && context.get("authorization").startsWith("Basic")) {
          Object.assign(context, { status: 401, body: { error: "invalid_client" } });
          return;
        }
        await next();
        if (context.path === "/token") provider.tamper(context);
      });
      handler = real.callback();
    },
  };
  t.after(provider.stop);
  return provider;
}

/** Sends requests like a browser, but follows no redirect by itself. */
export class Visitor {
  cookies = {};

  async get(url, options) {
    const cookie = Object.entries(this.cookies).filter(([, value]) => value).map((pair) => pair.join("=")).join("; ");
    const answer = await fetch(url, { redirect: "manual", headers: { cookie }, ...options });
    Object.assign(this.cookies, Object.fromEntries(answer.headers.getSetCookie().map((line) => line.split(/[=;]/))));
    const next = answer.headers.get("location");
    return { status: answer.status, text: await answer.text(), next: next && new URL(next, url).href };
  }

  /** Logs in at the provider, and returns the address of the callback without opening it. */
  async authorize(url, login) {
    while (!url.includes("/oidc/callback?")) {
      const page = await this.get(url);
      const prompt = page.text.match(/name="prompt" value="(\w+)"/)?.[1];
      if (!page.next && !prompt) throw new Error(page.text);
      url = page.next ?? (await this.get(url, { method: "POST", body: new URLSearchParams({ prompt, login, password: "x" }) })).next;
    }
    return url;
  }
}
