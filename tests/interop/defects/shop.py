"""The shop with nacos-sdk-python. See recipes.py."""

import asyncio
import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from v2.nacos import (
    ClientConfigBuilder,
    NacosConfigService,
    NacosNamingService,
    RegisterInstanceParam,
    SubscribeServiceParam,
)


async def take_config(_namespace, _group, _data_id, content):
    print(content)


async def main(address, defect, port_file):
    settings = ClientConfigBuilder().server_address(address).build()
    settings.set_update_cache_when_empty(defect == "drops-its-list")
    provider = await NacosNamingService.create_naming_service(settings)
    consumer = await NacosNamingService.create_naming_service(settings)
    configs = await NacosConfigService.create_config_service(settings)
    loop, prices = asyncio.get_running_loop(), []

    async def take_list(instances):
        prices[:] = [instance.port for instance in instances]

    async def lose_registry():
        if defect == "dies":
            os._exit(1)
        elif defect == "registers-once":
            await provider.shutdown()
        elif defect == "stops-listening":
            await configs.shutdown()

    class Page(BaseHTTPRequestHandler):
        def do_GET(self):
            if self.path == "/lost":
                asyncio.run_coroutine_threadsafe(lose_registry(), loop).result()
            self.send_response(200)
            self.end_headers()
            self.wfile.write(str(prices).encode())

    server = HTTPServer(("127.0.0.1", 0), Page)
    Path(port_file).write_text(str(server.server_port))
    await consumer.subscribe(SubscribeServiceParam(service_name="prices", subscribe_callback=take_list))
    await configs.add_listener("shop.yaml", "DEFAULT_GROUP", take_config)
    instance = RegisterInstanceParam(service_name="shop", ip="127.0.0.1", port=server.server_port)
    await provider.register_instance(instance)
    await asyncio.to_thread(server.serve_forever)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
