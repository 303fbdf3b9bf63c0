"""Real configuration clients that carry out commands from standard input. See tests/interop/witness/configs.py."""

import asyncio
import json
import os
import sys

from settings import settings_for
from v2.nacos import ConfigParam, NacosConfigService, NacosException
from v2.nacos.common.constants import Constants

# A health check that falls into the downtime makes the client connect a second time, and then it can forget a key
# (spec/grpc.md, section 11). No server can prevent that. The clients of clients.py keep their health checks.
Constants.KEEP_ALIVE_TIME_MILLS = 3_600_000


class Clients:
    def __init__(self, port, group):
        self.port, self.group = port, group
        self.clients = {}

    async def run(self):
        while line := await asyncio.to_thread(sys.stdin.readline):
            namespace, command, argument = line.split(" ", 2)
            try:
                show("result", await self.obey(namespace, command, json.loads(argument)))
            except Exception as error:
                show("error", repr(error))

    async def obey(self, namespace, command, argument):
        client, data_id = await self.client(namespace), argument["dataId"]
        config = ConfigParam(
            data_id=data_id, group=self.group, content=argument.get("text", ""), cas_md5=argument.get("md5", "")
        )
        if command == "read":
            return await client.get_config(config)
        if command == "remove":
            return await client.remove_config(config)
        if command == "listen":

            async def notified(_namespace, _group, _data_id, text):
                show("notified", [namespace, data_id, text])

            await client.add_listener(data_id, self.group, notified)
            return True
        try:
            return await client.publish_config(config)
        except NacosException as error:
            if "Cas publish fail" in str(error):
                return False
            raise

    async def client(self, namespace):
        """Returns the client of this namespace. Creates it at the first call."""
        if namespace not in self.clients:
            home = os.path.expanduser(f"~/configs-{namespace}")
            settings = settings_for(self.port, home)
            if namespace:
                settings.namespace_id(namespace)
            self.clients[namespace] = await NacosConfigService.create_config_service(settings.build())
        return self.clients[namespace]


def show(key, value):
    print(json.dumps({key: value}), flush=True)


async def main():
    await Clients(*sys.argv[1:]).run()
    # The tasks of the clients would keep the process alive.
    os._exit(0)


if __name__ == "__main__":
    asyncio.run(main())
