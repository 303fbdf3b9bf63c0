"""Real Nacos clients that carry out commands from standard input. See tests/interop/witness/program.py."""

import asyncio
import json
import os
import random
import sys

from settings import settings_for
from v2.nacos import (DeregisterInstanceParam, ListInstanceParam, NacosNamingService, RegisterInstanceParam,
                      SubscribeServiceParam)


class Clients:
    def __init__(self, port, namespace, group, service):
        self.port, self.namespace = port, namespace
        self.names = {"group_name": group, "service_name": service}
        self.clients = {}

    async def run(self):
        while line := await asyncio.get_running_loop().run_in_executor(None, sys.stdin.readline):
            try:
                hosts = await self.obey(*line.split(" ", 2))
            except Exception as error:
                show("error", repr(error))
            else:
                show("hosts", hosts)

    async def obey(self, name, command, instance="{}"):
        client = await self.client(name)
        instance = json.loads(instance)
        instance["cluster_name"] = instance.pop("clusterName", "")
        if command == "register":
            await client.register_instance(RegisterInstanceParam(**self.names, **instance))
        elif command == "deregister":
            await client.deregister_instance(DeregisterInstanceParam(**self.names, **instance))
        elif command.strip() == "subscribe":
            await client.subscribe(SubscribeServiceParam(**self.names, subscribe_callback=notified))
        elif command.strip() == "choose":
            # This library leaves the choice among the healthy instances to the application.
            hosts = await client.list_instances(ListInstanceParam(**self.names, healthy_only=True))
            return plain([random.choice(hosts)])
        else:
            hosts = await client.list_instances(ListInstanceParam(**self.names, subscribe=False, healthy_only=None))
            return plain(hosts)
        return []

    async def client(self, name):
        """Returns the client with this name. Creates it at the first call."""
        if name not in self.clients:
            home = os.path.expanduser(f"~/{name}")
            config = settings_for(self.port, home).namespace_id(self.namespace).build()
            if name == "accepts-empty":
                config.set_update_cache_when_empty(True)
            self.clients[name] = await NacosNamingService.create_naming_service(config)
        return self.clients[name]


async def notified(hosts):
    show("notified", plain(hosts))


def plain(hosts):
    return [host.model_dump() for host in hosts]


def show(key, value):
    print(json.dumps({key: value}), flush=True)


if __name__ == "__main__":
    asyncio.run(Clients(*sys.argv[1:]).run())
    # The tasks of the clients would keep the process alive.
    os._exit(0)
