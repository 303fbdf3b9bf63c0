"""Real configuration clients that carry out commands from standard input. See tests/interop/witness/configs.py."""

import functools
import json
import os
import sys

from nacos import NacosClient


@functools.cache
def client_of(port, namespace):
    home = os.path.expanduser("~/configs")
    host = os.environ.get("INTEROP_SERVER_HOST", "127.0.0.1")
    client = NacosClient(f"{host}:{port}", namespace=namespace or None, logDir=home)
    # The default folders lie below the working directory.
    client.set_options(snapshot_base=f"{home}/snapshot", failover_base=f"{home}/failover", default_timeout=10)
    return client


def obey(port, group, line):
    namespace, command, argument = line.split(" ", 2)
    argument = json.loads(argument)
    client, data_id = client_of(port, namespace), argument["dataId"]
    if command == "read":
        return client.get_config(data_id, group)
    if command == "publish":
        return client.publish_config(data_id, group, argument["text"])
    if command == "remove":
        return client.remove_config(data_id, group)
    client.add_config_watcher(data_id, group, lambda event: show("notified", [namespace, data_id, event["content"]]))
    return True


def show(key, value):
    # Several threads print, so each line is one write.
    sys.stdout.write(json.dumps({key: value}) + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    for line in sys.stdin:
        try:
            show("result", obey(*sys.argv[1:], line))
        except Exception as error:
            show("error", repr(error))
