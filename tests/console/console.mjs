// What most tests need: a server with data, a browser, and tabs that must not report errors.
import assert from "node:assert/strict";
import { after, before } from "node:test";
import { openBrowser, openTab } from "./browser.mjs";
import { Configurations } from "./configurations.mjs";
import { fill } from "./data.mjs";
import { startProxy } from "./proxy.mjs";
import { startServer } from "./server.mjs";

export const PASSWORD = "a-Long-1-Password";

/** Sends the login form in `place`, and waits until it is gone. */
export async function logIn(place, user = "nacos") {
  const form = place.locator("form[action=login]");
  await form.locator("[name=username]").fill(user);
  await form.locator("[name=password]").fill(PASSWORD);
  await form.locator("button").click();
  await form.waitFor({ state: "detached" });
}

/** Starts a server and a browser for the tests of a file, and ends them afterwards. */
export function useConsole() {
  const console = new Console();
  before(() => console.start());
  after(() => console.end());
  return console;
}

class Console {
  #others = [];

  async start() {
    this.server = await startServer();
    this.clients = await fill(this.server);
    this.stopListening = await new Configurations(this.server).fill();
    this.proxy = await startProxy(this.server.url);
    this.browser = await openBrowser();
  }

  async end() {
    await this.browser?.close();
    this.proxy?.close();
    this.clients?.stop();
    this.stopListening?.();
    await this.server?.remove();
    for (const server of this.#others) await server.remove();
  }

  /**
   * Starts another server without data. It stops after the browser, because open tabs report an error when a server is
   * gone.
   */
  async startAnother(flags, variables) {
    const server = await startServer(flags, variables);
    this.#others.push(server);
    return server;
  }

  /** Starts another server that asks for logins. Its `call` and its `headers` are those of the admin. */
  async startProtected(variables = {}) {
    const server = await this.startAnother(["--auth"], { NACRE_AUTH_ADMIN_PASSWORD: PASSWORD, ...variables });
    const { accessToken } = JSON.parse(await server.call("POST", "auth/login", { username: "nacos", password: PASSWORD }));
    const call = server.call.bind(server);
    server.headers = { Authorization: `Bearer ${accessToken}` };
    server.call = (method, path, parameters, headers) => call(method, path, parameters, { ...server.headers, ...headers });
    return server;
  }

  /**
   * Opens an address, relative to the console's root, in a new tab. The tab is closed at the end of `test`. If the
   * browser has reported an error by then, such as a refused request or a violation of the security policy, the test
   * fails.
   */
  async open(test, address, preferences = {}) {
    const tab = await openTab(this.browser, preferences);
    test.after(async () => {
      await tab.context().close();
      assert.deepEqual(tab.complaints, []);
    });
    await tab.goto((preferences.root ?? this.server.url) + address);
    return tab;
  }
}
