"""An application that uses nacos-sdk-python. See tests/interop/witness/probe.py."""

import asyncio
import os
import sys

from v2.nacos import (
    ClientConfigBuilder,
    ConfigParam,
    ListInstanceParam,
    NacosConfigService,
    NacosNamingService,
    RegisterInstanceParam,
    SubscribeServiceParam,
)

GROUP = "DEFAULT_GROUP"


def show(word, value):
    print("probe", word, value or "", flush=True)


def healthy(hosts):
    return ",".join(str(host.port) for host in hosts if host.healthy)


async def on_list(hosts):
    show("list", healthy(hosts))


async def on_text(_namespace, _group, _data_id, text):
    show("text", text)


async def answer(name, call):
    try:
        show(name, await call())
    # If the library closes a connection under a call, that call raises CancelledError.
    except (Exception, asyncio.CancelledError) as error:
        print(f"{name}: {error!r}", file=sys.stderr)
        show(name, "")


async def main(addresses, name, port):
    settings = ClientConfigBuilder().server_address(addresses).build()
    naming = await NacosNamingService.create_naming_service(settings)
    configs = await NacosConfigService.create_config_service(settings)

    async def look_up():
        return healthy(await naming.list_instances(ListInstanceParam(service_name=name, healthy_only=True)))

    async def read():
        return await configs.get_config(ConfigParam(data_id=name, group=GROUP))

    await naming.register_instance(RegisterInstanceParam(service_name=name, ip="127.0.0.1", port=int(port)))
    await naming.subscribe(SubscribeServiceParam(service_name=name, subscribe_callback=on_list))
    await read()
    await configs.add_listener(name, GROUP, on_text)
    show("ready", "")
    # The event loop keeps no task alive by itself.
    calls = []
    while line := await asyncio.to_thread(sys.stdin.readline):
        calls.append(asyncio.create_task(answer(line.strip(), read if line.startswith("read") else look_up)))
    # The tasks of the clients would keep the process alive.
    os._exit(0)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
