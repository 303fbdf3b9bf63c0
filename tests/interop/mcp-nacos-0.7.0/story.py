"""An assistant manages configurations and namespaces through mcp-nacos: story.py PORT MCP_SERVER

The client of the MCP SDK starts MCP_SERVER, and calls each of its tools over standard input and output. The tools use
the console API of Nacos 3, which has no context path. After the first changes, the node is killed and started again.
MCP_SERVER keeps running with its old access token, and must then read the same answers and make further changes.

mcp-nacos reports a failed request as a successful call without structured content, so `call` treats that as a failure.
"""

import asyncio
import hashlib
import json
import sys
import time
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import urlopen

import server
from checks import Checks, Failure, that
from mcp import Client, StdioServerParameters
from mcp.types import ElicitResult

NAMESPACE = "interop"
ORDERS = {"data_id": "orders.yaml", "group_name": "INTEROP_GROUP", "namespace_id": NAMESPACE}
USERS = {"data_id": "users.json", "group_name": "DEFAULT_GROUP", "namespace_id": NAMESPACE}
# Without a group and a namespace, the tools use their defaults.
PUBLIC = {"data_id": "public.yaml"}

# The messages of mcp-nacos for the status 403, a missing configuration and a refused connection begin like this.
FORBIDDEN = "错误：权限不足"
NOT_FOUND = "配置不存在"
UNREACHABLE = "错误：无法连接"

# The first call includes the start of the MCP server, which is slow on a busy machine.
CALL_LIMIT_S = 120
START_LIMIT_S = 30


def text(version):
    return f"# Grüße, 你好 & a=b 50% + %41\r\nversion: {version}\n"


def same(found, wanted):
    that(found == wanted, f"{found!r}, not {wanted!r}")


def has(answer, **wanted):
    same({key: answer.get(key) for key in wanted}, wanted)


async def confirm(_context, _question):
    """Answers the question that mcp-nacos asks the user before each change."""
    return ElicitResult(action="accept", content={"confirm": True})


class Story:
    def __init__(self, port, program):
        self.url = f"http://127.0.0.1:{port}"
        self.program = program
        self.client = None
        self.called = set()
        self.before_kill = None

    def connect(self, password):
        environment = {
            "NACOS_BASE_URL": self.url,
            "NACOS_VERSION": "3",
            "NACOS_USERNAME": server.login()["username"],
            "NACOS_PASSWORD": password,
            "NACOS_READ_ONLY": "false",
        }
        process = StdioServerParameters(command=self.program, env=environment)
        return Client(process, elicitation_callback=confirm, read_timeout_seconds=CALL_LIMIT_S)

    async def tell(self, checks):
        password = server.login()["password"]
        async with self.connect(password) as self.client:
            await self.run(
                checks,
                self.namespace_is_created,
                self.namespace_is_updated,
                self.configurations_are_published,
                self.namespaces_are_listed,
                self.configurations_are_listed,
                self.history_has_each_version,
                self.previous_version_is_found,
                self.everything_is_read_before_the_kill,
            )
            await server.kill()
            await self.run(checks, self.outage_is_reported)
            await server.start()
            await self.run(
                checks,
                self.answers_are_the_same_after_restart,
                self.configuration_is_changed_after_restart,
                self.configurations_are_deleted,
                self.namespace_is_deleted,
                self.all_tools_were_called,
            )
        async with self.connect("wrong") as self.client:
            await self.run(checks, self.wrong_password_is_refused)

    @staticmethod
    async def run(checks, *steps):
        for step in steps:
            await checks.wait_for(step.__name__, step())

    async def call(self, tool, **arguments):
        """Returns the structured content of the tool's answer."""
        self.called.add(f"nacos_{tool}")
        result = await self.client.call_tool(f"nacos_{tool}", arguments)
        that(result.structured_content and not result.is_error, f"{tool}: {result.content[0].text}")
        return result.structured_content

    async def change(self, tool, **arguments):
        has(await self.call(tool, **arguments), success=True)

    async def fails(self, message, tool, **arguments):
        result = await self.client.call_tool(f"nacos_{tool}", arguments)
        that(result.content[0].text.startswith(message), f"{tool}: {result.content[0].text}, not {message}")

    def read_directly(self, data_id, group_name="DEFAULT_GROUP", namespace_id=""):
        """Returns the content that an application gets from the node, or None."""
        query = urlencode({"dataId": data_id, "group": group_name, "tenant": namespace_id, **server.login()})
        try:
            with urlopen(f"{self.url}/nacos/v1/cs/configs?{query}", timeout=CALL_LIMIT_S) as answer:
                return answer.read().decode()
        except HTTPError as error:
            if error.code == 404:
                return None
            raise

    async def listed(self, **filters):
        """Returns the total number of matching configurations, and the sorted data IDs of the page."""
        page = await self.call("list_configs", **filters)
        return page["total_count"], sorted(config["data_id"] for config in page["configs"])

    async def history(self):
        """Returns the history of ORDERS with the content of each entry, beginning with the newest one."""
        page = await self.call("list_config_history", **ORDERS)
        same(page["totalCount"], len(page["pageItems"]))
        return [await self.call("get_config_history", nid=int(entry["id"]), **ORDERS) for entry in page["pageItems"]]

    async def everything(self):
        return [
            await self.call("list_namespaces"),
            await self.call("list_configs", namespace_id=NAMESPACE),
            *[await self.call("get_config", **config) for config in (ORDERS, USERS, PUBLIC)],
            await self.history(),
        ]

    async def namespace_is_created(self):
        await self.change("create_namespace", namespace_id=NAMESPACE, namespace_name="测试", namespace_desc="a & b")
        found = await self.call("get_namespace", namespace_id=NAMESPACE)
        has(found, namespace=NAMESPACE, namespaceShowName="测试", namespaceDesc="a & b", configCount=0)

    async def namespace_is_updated(self):
        await self.change("update_namespace", namespace_id=NAMESPACE, namespace_name="生产", namespace_desc="c")
        has(await self.call("get_namespace", namespace_id=NAMESPACE), namespaceShowName="生产", namespaceDesc="c")

    async def configurations_are_published(self):
        for config, content, kind in (
            (ORDERS, text(1), "yaml"),
            (ORDERS, text(2), "yaml"),
            (ORDERS, text(3), "yaml"),
            (USERS, "{}", "json"),
            (PUBLIC, text(0), "yaml"),
        ):
            await self.change("publish_config", content=content, config_type=kind, desc="from a tool", **config)
            md5 = hashlib.md5(content.encode()).hexdigest()
            has(await self.call("get_config", **config), content=content, type=kind, md5=md5, **config)
            same(self.read_directly(**config), content)

    async def namespaces_are_listed(self):
        namespaces = (await self.call("list_namespaces"))["namespaces"]
        same({each["namespace"]: each["configCount"] for each in namespaces}, {"public": 1, NAMESPACE: 2})
        has(await self.call("get_namespace", namespace_id="public"), namespace="public", configCount=1)
        resource = await self.client.read_resource("nacos://namespaces")
        same(json.loads(resource.contents[0].text), namespaces)

    async def configurations_are_listed(self):
        same(await self.listed(), (1, ["public.yaml"]))
        same(await self.listed(namespace_id=NAMESPACE), (2, ["orders.yaml", "users.json"]))
        same(await self.listed(namespace_id=NAMESPACE, data_id="*der*"), (1, ["orders.yaml"]))
        same(await self.listed(namespace_id=NAMESPACE, data_id="*der*", search="accurate"), (0, []))
        same(await self.listed(namespace_id=NAMESPACE, group_name="DEFAULT_GROUP"), (1, ["users.json"]))
        pages = [await self.listed(namespace_id=NAMESPACE, page_no=number, page_size=1) for number in (1, 2)]
        same(sorted(pages), [(2, ["orders.yaml"]), (2, ["users.json"])])
        page = await self.call("list_configs", search="accurate", **ORDERS)
        has(page["configs"][0], type="yaml", **ORDERS)

    async def history_has_each_version(self):
        # As in Nacos, the entry of an update has the content that was replaced.
        found = [(entry["opType"].strip(), entry["content"]) for entry in await self.history()]
        same(found, [("U", text(2)), ("U", text(1)), ("I", text(1))])

    async def previous_version_is_found(self):
        # No tool returns the ID of a configuration, so it comes from the API.
        query = {"dataId": ORDERS["data_id"], "groupName": ORDERS["group_name"], "namespaceId": NAMESPACE}
        url = f"{self.url}/v3/console/cs/config?{urlencode({**query, **server.login()})}"
        with urlopen(url, timeout=CALL_LIMIT_S) as answer:
            config_id = int(json.load(answer)["data"]["id"])
        has(await self.call("get_config_previous", config_id=config_id, **ORDERS), content=text(2))

    async def everything_is_read_before_the_kill(self):
        self.before_kill = await self.everything()

    async def outage_is_reported(self):
        await self.fails(UNREACHABLE, "get_config", **ORDERS)

    async def answers_are_the_same_after_restart(self):
        end = time.monotonic() + START_LIMIT_S
        while True:
            try:
                await self.call("list_namespaces")
                break
            except Failure:
                if time.monotonic() > end:
                    raise
                await asyncio.sleep(0.1)
        same(await self.everything(), self.before_kill)

    async def configuration_is_changed_after_restart(self):
        await self.change("publish_config", content=text(4), **ORDERS)
        same(self.read_directly(**ORDERS), text(4))
        same([entry["content"] for entry in await self.history()], [text(3), text(2), text(1), text(1)])

    async def configurations_are_deleted(self):
        for config in (ORDERS, USERS, PUBLIC):
            await self.change("delete_config", **config)
            await self.fails(NOT_FOUND, "get_config", **config)
            same(self.read_directly(**config), None)

    async def namespace_is_deleted(self):
        await self.change("delete_namespace", namespace_id=NAMESPACE)
        same([each["namespace"] for each in (await self.call("list_namespaces"))["namespaces"]], ["public"])

    async def all_tools_were_called(self):
        same(self.called, {tool.name for tool in (await self.client.list_tools()).tools})

    async def wrong_password_is_refused(self):
        await self.fails(FORBIDDEN, "publish_config", content=text(5), **PUBLIC)
        same(self.read_directly(**PUBLIC), None)


def main():
    checks = Checks()
    asyncio.run(checks.wait_for("story_reaches_its_end", Story(*sys.argv[1:]).tell(checks)))
    checks.totals()


if __name__ == "__main__":
    main()
