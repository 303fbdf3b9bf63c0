"""The kit with nacos-sdk-python 3, which uses gRPC."""

import asyncio
import json
import os
import re
import time
from http.client import HTTPConnection
from pathlib import Path

import pytest
from v2.nacos import ClientConfigBuilder, NacosNamingService, RegisterInstanceParam


def ports(nacre):
    connection = HTTPConnection(nacre.address)
    connection.request("GET", "/nacos/v1/ns/instance/list?serviceName=orders")
    return [host["port"] for host in json.load(connection.getresponse())["hosts"]]


def test_a_real_client_is_kept_or_forgotten_and_returns(nacre, tmp_path):
    async def story():
        config = ClientConfigBuilder().server_address(nacre.address).cache_dir(str(tmp_path)).log_dir(str(tmp_path))
        client = await NacosNamingService.create_naming_service(config.build())
        await client.register_instance(RegisterInstanceParam(service_name="orders", ip="127.0.0.1", port=1))
        # The client can't register again before the next `await`.
        nacre.restart()
        assert ports(nacre) == [1]
        nacre.restart(forget=True)
        assert ports(nacre) == []
        end = time.monotonic() + 60
        while ports(nacre) != [1]:
            assert time.monotonic() < end
            await asyncio.sleep(0.1)
        await client.shutdown()

    asyncio.run(story())


def test_the_examples_of_the_guide_pass(pytester: pytest.Pytester) -> None:
    guide = Path(os.environ["REPOSITORY"], "src/guide/kits.md").read_text()
    first, application, *further = re.findall(r"^```python\n(.*?)^```", guide, re.MULTILINE | re.DOTALL)
    examples = "\n".join([first, *further])
    pytester.makepyfile(shop=application)
    pytester.makepyfile(examples)
    pytester.runpytest_subprocess().assert_outcomes(passed=examples.count("def test_"))
