"""Fills a node with every kind of data, and lists the requests that read these data again.

All data exist twice, in two namespaces. So each kind can lie both before and after a compaction, and a member can both
have and miss it. Nothing here changes by itself: ephemeral instances have very long timeouts, and health checks are
switched off in the end.
"""

import hashlib
import json
from functools import partial

import overrides
from nodes import eventually, target, that

EARLY, LATE = NAMESPACES = ("public", "late")
ADMIN_PASSWORD = "correct-horse-battery"
USER_PASSWORD = "second-password-of-a-user"
ODD_TEXT = 'Grüße, 你好 🦪 & a=b "c" {d}\\\n'
DAY_MS = "86400000"
LASTING = {"preserved.heart.beat.timeout": DAY_MS, "preserved.ip.delete.timeout": DAY_MS}
BRIEF = {
    "preserved.heart.beat.interval": "100",
    "preserved.heart.beat.timeout": "200",
    "preserved.ip.delete.timeout": "300",
}

EPHEMERAL = "DEFAULT_GROUP@@orders"
PERSISTENT = "ODD_GROUP@@providers:stock.Api:1.0"
CHECKED = "DEFAULT_GROUP@@checked"
DELETED = "DEFAULT_GROUP@@deleted"
CONNECTED = "connected"
# This namespace has the changes that are Raft entries of format level 7.
GUARDED = "guarded"

CONFIG_GROUP = "ODD_GROUP"
SMALL, LARGE, CHANGED, WITH_BETA, REMOVED = "配置.yaml", "large.txt", "changed:1.0", "beta.json", "removed"
# This text needs several pieces, but little room in an archive.
BUSY = "busy.txt"
LARGE_TEXT = "".join(f"key-{line % 7} = a value that repeats itself\r\n" for line in range(4000))

CHECKERS = {
    "tcp": {"type": "TCP"},
    "http": {"type": "HTTP", "path": "/health?full=1", "headers": "A:b|C:d", "expectedResponseCode": 204},
    "mysql": {"type": "MYSQL", "user": "probe", "pwd": "probe-password", "cmd": "select 1"},
    "bare-mysql": {"type": "MYSQL"},
    "none": {"type": "NONE"},
}
SWITCHES = {
    "distroThreshold": "0.25",
    "clientBeatInterval": "4000",
    "pushVersion": "python:0.5.1",
    "defaultCacheMillis": "4321",
    "masters": "127.0.0.1:1,127.0.0.1:2",
    "distro": "true",
    "pushEnabled": "true",
    "serviceStatusSynchronizationPeriodMillis": "6000",
    "serverStatusSynchronizationPeriodMillis": "16000",
    "healthCheckTimes": "4",
    "disableAddIP": "false",
    "sendBeatOnly": "true",
    "limitedUrlMap": "/nacos/v1/ns/limited:503",
    "overriddenServerStatus": "null",
    "defaultInstanceEphemeral": "true",
    "distroServerExpiredMillis": "12000",
    "lightBeatEnabled": "false",
    "autoChangeHealthCheckEnabled": "false",
}


def instance_calls(node, namespace, service):
    """Returns `node.call` with the parameters that most instances of this service share."""
    shared = {"namespaceId": namespace, "serviceName": service, "clusterName": "c-1", "ip": "127.0.0.1"}
    return partial(node.call, ephemeral=service == EPHEMERAL, **shared)


def set_checker(node, namespace, service, cluster, checker):
    place = {"namespaceId": namespace, "serviceName": service, "clusterName": cluster}
    settings = {"checkPort": 1, "useInstancePort4Check": cluster == "tcp", "metadata": {"cluster": cluster}}
    node.call("PUT", "ns/cluster", healthChecker=CHECKERS[checker], **place, **settings)


def create_instances(node, namespace, service):
    register = partial(instance_calls(node, namespace, service), "POST", "ns/instance", metadata=LASTING)
    for port in range(1, 9):
        register(port=port, weight=port / 10, metadata={**LASTING, "zone": "a", "dropped": "yes"})
    register(port=0, weight=0, app="shop")
    register(port=65535, weight=10000, metadata={**LASTING, ODD_TEXT: ODD_TEXT, "empty": "", "long": "x" * 3000})
    register(port=9, enabled=False)
    register(port=10, ip="localhost")
    register(port=11, ip="[::1]")
    register(port=12, metadata={**LASTING, "preserved.instance.id.generator": "snowflake"})
    if service == EPHEMERAL:
        register(port=1, clusterName="DEFAULT")
    else:
        register(port=13, healthy=False, metadata="")
        register(port=14, metadata="null")


def beat(node, namespace):
    """Without a beat, a restored instance turns unhealthy when the other namespace registers its address."""
    service = {"namespaceId": namespace, "serviceName": EPHEMERAL}
    for cluster in ("c-1", "DEFAULT"):
        for host in node.get("ns/catalog/instances", **service, clusterName=cluster, pageNo=1, pageSize=100)["list"]:
            node.call("PUT", "ns/instance/beat", **service, clusterName=cluster, ip=host["ip"], port=host["port"])


def change_instances(node, namespace, service):
    call = instance_calls(node, namespace, service)
    call("DELETE", "ns/instance", port=2)
    call("DELETE", "ns/instance", port=3)
    call("POST", "ns/instance", port=3, weight=33, metadata=LASTING)
    call("PUT", "ns/instance", port=4, weight=44, metadata={**LASTING, "replaced": "yes"})
    call("PATCH", "ns/instance", port=5, weight=55, app="patched")
    one = [{"ip": "127.0.0.1", "port": 6, "clusterName": "c-1", "ephemeral": service == EPHEMERAL}]
    call("PUT", "ns/instance/metadata/batch", instances=one, metadata={"merged": "yes"})
    call("DELETE", "ns/instance/metadata/batch", instances=one, metadata={"dropped": ""})


def let_an_instance_expire(node):
    instance_calls(node, EARLY, EPHEMERAL)("POST", "ns/instance", port=20, metadata=BRIEF)
    eventually(lambda: that(all(host["port"] != 20 for host in node.hosts(EPHEMERAL)), "the instance does not expire"))


def stop_health_checks(node):
    """Instances of gRPC clients ignore the timeouts in their metadata, so they would expire during a slow test."""
    node.call("PUT", "ns/operator/switches", entry="check", value=False)


def set_health(nodes):
    """Raft doesn't replicate health, so a member can't catch up on it. This waits until all members have it."""

    def check(node):
        that(any(host["port"] == 7 and not host["healthy"] for host in node.hosts(PERSISTENT)), "it is still healthy")

    instance_calls(nodes[0], EARLY, PERSISTENT)("PUT", "ns/health/instance", port=7, healthy=False)
    for node in nodes:
        eventually(check, node)


def subscribe(node, namespace):
    # A subscription lasts as long as its client may cache a list.
    node.call("PUT", "ns/operator/switches", entry="pushCacheMillis", value=DAY_MS)
    ask = partial(node.get, "ns/instance/list", namespaceId=namespace, serviceName=EPHEMERAL, clientIP="127.0.0.1")
    ask(udpPort=9, app="shop")
    ask(udpPort=10, clusters="c-1,DEFAULT")


def connect(clients):
    instance = {"ip": "127.0.0.1", "weight": 2.5, "clusterName": "c-1", "metadata": {**LASTING, "text": ODD_TEXT}}
    clients.ask("single", "register", {**instance, "port": 1})
    clients.ask("batch", "register", [{**instance, "port": 2}, {**instance, "port": 3}])
    clients.ask("gone", "register", {**instance, "port": 4})
    clients.ask("gone", "deregister", {**instance, "port": 4})


def create_agreed(node, namespace):
    """Creates the data that a cluster agrees on with Raft."""
    create = partial(node.call, "POST", "ns/service", namespaceId=namespace)
    selector = {"type": "label", "expression": "CONSUMER.label.zone = PROVIDER.label.zone"}
    create(serviceName=CHECKED, protectThreshold=0.75, selector=selector, metadata={"owner": ODD_TEXT})
    create(serviceName=PERSISTENT)
    create(serviceName=DELETED)
    for name in CHECKERS:
        set_checker(node, namespace, CHECKED, name, name)
    instance_calls(node, namespace, CHECKED)("POST", "ns/instance", clusterName="tcp", port=1, healthy=False)
    set_checker(node, namespace, PERSISTENT, "c-1", "none")
    create_instances(node, namespace, PERSISTENT)
    for name in (f"{namespace}-kept", f"{namespace}-changed", f"{namespace}-gone"):
        node.call("POST", "console/namespaces", customNamespaceId=name, namespaceName=name)
        node.call("POST", "auth/users", username=name, password="first-password-of-a-user")
        node.call("POST", "auth/roles", username=name, role=name)
        for resource, action in ((f"{namespace}:*:*", "r"), (f"{name}:*:*", "rw")):
            node.call("POST", "auth/permissions", role=name, resource=resource, action=action)


def change_agreed(node, namespace):
    change_instances(node, namespace, PERSISTENT)
    call = instance_calls(node, namespace, PERSISTENT)
    call("PUT", "ns/service", protectThreshold=0.125, selector={"type": "none"}, metadata={"changed": "yes"})
    call("DELETE", "ns/service", serviceName=DELETED)
    changed, gone = f"{namespace}-changed", f"{namespace}-gone"
    node.call("PUT", "console/namespaces", namespace=changed, namespaceShowName="生产", namespaceDesc=ODD_TEXT)
    node.call("DELETE", "console/namespaces", namespaceId=gone)
    node.call("PUT", "auth/users", username=changed, newPassword=USER_PASSWORD)
    node.call("DELETE", "auth/permissions", role=changed, resource=f"{changed}:*:*", action="rw")
    node.call("DELETE", "auth/roles", role=gone, username=gone)
    node.call("DELETE", "auth/users", username=gone)


def config_key(namespace, data_id):
    return {"tenant": "" if namespace == EARLY else namespace, "group": CONFIG_GROUP, "dataId": data_id}


def publish(node, namespace, data_id, text, **details):
    node.call("POST", "cs/configs", **config_key(namespace, data_id), content=text, **details)


def create_configurations(node, namespace):
    details = {"type": "yaml", "appName": "shop", "desc": "说明", "config_tags": "a,b"}
    details.update(use="for tests", effect="none", schema="a schema", encryptedDataKey="a-key")
    publish(node, namespace, SMALL, f" {ODD_TEXT}\r\n", **details)
    # Both namespaces have the same large text, so two keys point at its pieces.
    publish(node, namespace, LARGE, LARGE_TEXT)
    publish(node, namespace, CHANGED, f"{namespace}\n{LARGE_TEXT}")
    publish(node, namespace, WITH_BETA, '{"for": "all"}', type="json")
    publish(node, namespace, REMOVED, f"Only the history of {namespace} has this text.")


def change_configurations(node, namespace):
    for version in ("second", "third"):
        publish(node, namespace, CHANGED, f"the {version} text of {namespace}")
    beta = target("cs/configs", **config_key(namespace, WITH_BETA), content='{"for": "some"}', type="json")
    node.send("POST", beta, betaIps="127.0.0.1,127.0.0.2")
    node.call("DELETE", "cs/configs", **config_key(namespace, REMOVED))


def exceed_quota(node):
    """Publishes one key until its history has given way. Returns the request that shows what is left."""
    for version in range(40):
        publish(node, LATE, BUSY, str(version), schema="x" * 10_000)
    question = target("cs/history", **config_key(LATE, BUSY), search="accurate", pageNo=1, pageSize=100)
    left = json.loads(node.send("GET", question))["totalCount"]
    that(10 <= left < 40, f"the busy key has {left} entries")
    return question


def amend(node):
    """Adds a key to the metadata of a persistent instance. Returns the request that shows both keys."""
    at = {"namespaceId": "amended", "serviceName": PERSISTENT, "ip": "127.0.0.1", "port": 1}
    node.call("POST", "ns/instance", **at, ephemeral=False, healthy=False, metadata={"kept": "yes"})
    node.call("PUT", "ns/instance", **at, weight=2, metadata={"added": "yes"})
    return target("ns/instance", **at)


def roll_back(node):
    """Makes a change set. Returns the request that lists it."""
    key = config_key(LATE, "rolled-back")
    for version in "12":
        publish(node, LATE, key["dataId"], version)
    newest = node.get("cs/history", **key, search="accurate", pageNo=1, pageSize=1)["pageItems"][0]
    node.call("POST", "cs/history/rollback", **key, nid=newest["id"])
    that(len(node.get("cs/change-sets")) > 0, "the rollback is no change set")
    return target("cs/change-sets")


def vary(node):
    """Promotes one variant and leaves two. Returns the requests that read them."""
    key = config_key(LATE, "varied")
    publish(node, LATE, key["dataId"], '{"for": "all"}')
    for tag in ("blue", "green"):
        publish(node, LATE, key["dataId"], json.dumps({"for": tag}), tag=tag)
    rule = {"grayName": "near", "grayRuleExp": "ClientIp=127.0.0.1", "grayPriority": 1}
    publish(node, LATE, key["dataId"], '{"for": "near"}', **rule)
    node.call("POST", "cs/variants/promote", **key, grayName="tag_green")
    return [target("cs/configs", **key, **more) for more in ({}, {"tag": "blue"}, {"show": "all"})]


def maintain(node):
    """Leaves maintenances of a host, of a port, and without an instance. Returns the requests that show them."""
    call = instance_calls(node, "maintained", PERSISTENT)
    for host, port in ((1, 1), (1, 2), (2, 1), (2, 2), (3, 1), (4, 1)):
        call("POST", "ns/instance", ip=f"127.0.0.{host}", port=port)
    call("POST", "maintenances", reason=ODD_TEXT)
    call("POST", "maintenances", ip="127.0.0.2")
    call("DELETE", "maintenances", ip="127.0.0.2", port=1)
    call("POST", "maintenances", ip="127.0.0.3", port=1)
    call("DELETE", "ns/instance", ip="127.0.0.3", port=1)
    call("POST", "maintenances", ip="127.0.0.4", keepLast=True)
    call("DELETE", "maintenances", ip="127.0.0.4")
    that(len(node.get("maintenances")) == 3, "the maintenances are not as planned")
    return [target("maintenances"), target("ns/instance/list", namespaceId="maintained", serviceName=PERSISTENT)]


def refer(node):
    """Leaves values of each kind, and texts that use them in each language. Returns the requests that read them."""
    node.set_value("shared", ODD_TEXT, namespaceId="*")
    node.set_value("port", "1", namespaceId="*")
    node.set_value("secret", "first", namespaceId=LATE, secret=True)
    for name in ("port", "gone"):
        node.set_value(name, "8080", namespaceId=LATE)
    node.call("DELETE", "cs/values", namespaceId=LATE, name="gone")
    both = "${nacre.value.shared} ${nacre.value.secret}"
    texts = {
        "filled.yaml": f'a: "{both}" # ${{nacre.value.gone}}\nb: ${{nacre.value.port}}',
        "filled.json": f'["{both}", ${{nacre.value.port}}]',
        "filled.toml": f'a = "{both}"',
        "filled.xml": f'<a b="{both}">{both}.<![CDATA[{both}.]]></a>',
        "filled.properties": f"a={both}",
        "filled.txt": both,
    }
    for data_id, text in texts.items():
        publish(node, LATE, data_id, text)
    publish(node, LATE, "filled.txt", "${nacre.value.secret}", tag="blue")
    node.set_value("secret", f" {ODD_TEXT}", namespaceId=LATE)
    keys = [config_key(LATE, data_id) for data_id in texts] + [{**config_key(LATE, "filled.txt"), "tag": "blue"}]
    # Unlike `/v1`, this route answers with JSON whatever the text is.
    reads = [target("cs/config", namespaceId=LATE, **key).replace("/v1/", "/v2/") for key in keys]
    return [target("cs/values", namespaceId=LATE), *reads]


def merge_settings(node):
    """Changes some fields of a service, a cluster and the switches. Returns the requests that show all fields."""
    service = {"namespaceId": GUARDED, "serviceName": CHECKED}
    node.call("POST", "ns/service", **service, protectThreshold=0.25, metadata={"kept": "yes"})
    node.send("PUT", target("ns/service", **service, protectThreshold=0.5).replace("/v1/", "/v2/"))
    set_checker(node, GUARDED, CHECKED, "c-1", "http")
    check = {"healthChecker": CHECKERS["none"], "checkPort": 2, "useInstancePort4Check": False}
    node.call("PUT", "ns/cluster", **service, clusterName="c-1", **check)
    pauses = {"max": 4000, "min": 600, "factor": 0.5}
    node.call("PUT", "ns/operator/switches", entry="httpHealthParams", value=pauses)

    shown = node.get("ns/catalog/service", **service)
    [cluster] = shown["clusters"]
    that(shown["service"]["protectThreshold"] == 0.5 and shown["service"]["metadata"], f"the service is {shown}")
    that(cluster["defCkport"] == 2 and cluster["metadata"], f"the cluster is {cluster}")
    that(node.get("ns/operator/switches")["httpHealthParams"] == pauses, "the switch has not changed")
    return [target("ns/catalog/service", **service), target("ns/operator/switches")]


def guard_services(node):
    """Deletes a service, and begins a maintenance that must leave an instance. Returns the requests that show both."""
    call = instance_calls(node, GUARDED, PERSISTENT)
    call("POST", "ns/service", serviceName=DELETED)
    call("DELETE", "ns/service", serviceName=DELETED)
    for port in (1, 2):
        call("POST", "ns/instance", port=port)
    call("POST", "maintenances", port=1, keepLast=True)

    names = target("ns/service/list", namespaceId=GUARDED, pageNo=1, pageSize=100)
    that(json.loads(node.send("GET", names))["doms"] == ["checked"], "the service is not deleted")
    that([host["port"] for host in node.hosts(PERSISTENT, GUARDED)] == [2], "the maintenance has no effect")
    return [names, target("maintenances"), target("ns/instance/list", namespaceId=GUARDED, serviceName=PERSISTENT)]


def guard_configurations(node):
    """Makes each change of a configuration that depends on its state. Returns the requests that show the results."""
    first_md5 = hashlib.md5(b"1").hexdigest()
    for data_id in ("swapped", REMOVED, "promoted", "revived"):
        publish(node, GUARDED, data_id, "1", desc="kept")
    publish(node, GUARDED, "swapped", "2", casMd5=first_md5)
    node.call("DELETE", "cs/configs", **config_key(GUARDED, REMOVED), casMd5=first_md5)
    publish(node, GUARDED, "promoted", "3", tag="blue")
    node.call("POST", "cs/variants/promote", **config_key(GUARDED, "promoted"), grayName="tag_blue")
    revived = config_key(GUARDED, "revived")
    version = node.get("cs/history/versions", **revived)[0]["version"]
    publish(node, GUARDED, "revived", "4", tag="blue")
    node.call("DELETE", "cs/configs", **revived)
    node.call("POST", "cs/history/rollback", **revived, version=version)
    node.set_value("new", "5", namespaceId=GUARDED)

    listed = target("cs/configs", **config_key(GUARDED, ""), search="accurate", pageNo=1, pageSize=100)
    texts = {item["dataId"]: item["content"] for item in json.loads(node.send("GET", listed))["pageItems"]}
    that(texts == {"swapped": "2", "promoted": "3", "revived": "1"}, f"the configurations are {texts}")
    that(node.get("cs/configs", **revived, tag="blue") == 4, "the gray release is not restored")
    promoted = target("cs/configs", **config_key(GUARDED, "promoted"), show="all")
    return [listed, promoted, target("cs/configs", **revived, tag="blue"), target("cs/values", namespaceId=GUARDED)]


def keep_previous_texts(node):
    """Leaves previous texts, and references that need format level 7. Returns the requests that show them."""
    node.set_value("rotated", "p+1", secret=True, namespaceId=GUARDED)
    node.set_value("rotated", "p&2", namespaceId=GUARDED)
    node.set_value("gone", "plain", namespaceId=GUARDED)
    node.call("DELETE", "cs/values", namespaceId=GUARDED, name="gone")
    sources = {
        "encoded.json": '["amqp://shop:${nacre.value.rotated|url}@queue"]',
        "commented.json": '["${nacre.value.rotated}"] // ${nacre.value.gone}',
    }
    for data_id, source in sources.items():
        publish(node, GUARDED, data_id, source)
    # Unlike `/v1`, this route answers with JSON whatever the text is.
    reads = [target("cs/config", namespaceId=GUARDED, **config_key(GUARDED, data_id)) for data_id in sources]
    return [read.replace("/v1/", "/v2/") for read in reads]


def guard(node):
    """Causes each kind of Raft entry of format level 7. Returns the requests that show their effects."""
    return [*merge_settings(node), *guard_services(node), *guard_configurations(node), *keep_previous_texts(node)]


def change_switches(node):
    switches = {**node.get("ns/operator/switches"), "adWeightMap": {"a": 3}, "healthCheckWhiteList": ["b"]}
    for entry, value in {"batch": switches, **SWITCHES}.items():
        node.call("PUT", "ns/operator/switches", entry=entry, value=value)


def write_last(node):
    """Makes some writes that change no answer to `questions`, and returns the request that shows them."""
    for port in range(1, 6):
        instance_calls(node, "last", PERSISTENT)("POST", "ns/instance", port=port, healthy=False)
    instance_calls(node, "last", PERSISTENT)("DELETE", "ns/instance", port=1)
    return target("ns/instance/list", namespaceId="last", serviceName=PERSISTENT)


def logins():
    return {"nacos": ADMIN_PASSWORD, **{f"{namespace}-changed": USER_PASSWORD for namespace in NAMESPACES}}


def questions():
    """Yields the requests that all members answer alike."""
    page = {"pageNo": 1, "pageSize": 100}
    yield target("ns/instance/list", serviceName=CONNECTED)
    yield target("ns/instance/list", serviceName=overrides.SERVICE)
    yield target("ns/operator/switches")
    yield target("console/namespaces")
    for kind in ("users", "roles", "permissions"):
        yield target(f"auth/{kind}", **page)
    for namespace in NAMESPACES:
        yield target("ns/service/list", namespaceId=namespace, **page)
        for service in (EPHEMERAL, PERSISTENT, CHECKED):
            for path in ("ns/instance/list", "ns/service", "ns/catalog/service"):
                yield target(path, namespaceId=namespace, serviceName=service)
        for service in (EPHEMERAL, PERSISTENT):
            yield target("ns/catalog/instances", namespaceId=namespace, serviceName=service, clusterName="c-1", **page)


def questions_about_configurations(node):
    """Yields more requests that all members answer alike. The node tells the numbers of its history's entries."""
    page = {"search": "accurate", "pageNo": 1, "pageSize": 100}
    for namespace in NAMESPACES:
        yield target("cs/configs", **config_key(namespace, ""), **page)
        for data_id in (SMALL, CHANGED, WITH_BETA):
            yield target("cs/configs", **config_key(namespace, data_id), show="all")
        yield target("cs/configs", **config_key(namespace, WITH_BETA), beta=True)
        # A client at this address gets the beta text.
        yield target("cs/configs", **config_key(namespace, WITH_BETA))
        for data_id, count in ((CHANGED, 3), (REMOVED, 2)):
            key = config_key(namespace, data_id)
            yield target("cs/history", **key, **page)
            entries = node.get("cs/history", **key, **page)["pageItems"]
            that(len(entries) == count, f"the history of {data_id} is {entries}")
            for entry in entries:
                yield target("cs/history", **key, nid=entry["id"])


def questions_about_subscribers():
    for namespace in NAMESPACES:
        page = {"pageNo": 1, "pageSize": 100, "aggregation": False}
        yield target("ns/service/subscribers", namespaceId=namespace, serviceName=EPHEMERAL, **page)
