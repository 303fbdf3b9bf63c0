"""The story of proxies and resolvers that find a service by DNS: python3 -B tests/interop/witness/dns.py WORK BUILD

Their settings are the code blocks of the guide. The resolvers ask first, and then the proxies show that they follow the
weights. From then on, requests flow through nginx and HAProxy all the time. The service gets an instance and loses one
to a maintenance. The node is killed and started again, first with its data and then without. No request may fail.

BUILD has the programs `glibc` and `musl`, see tests/interop/dns/look_up.c. $NGINX_WITH_SRV is an nginx from 1.27.3 on,
$INTEROP_NACRE is the server, and PYTHONPATH must contain tests/upgrade.
"""

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import nodes
import proxies
from checks import Checks
from nodes import eventually, that
from proxies import INSTANCE_PORT, SILENCE, Instance, block, check_no_records, launch

WORK, BUILD = Path(sys.argv[1]), Path(sys.argv[2])
NACRE = os.path.abspath(os.environ["INTEROP_NACRE"])
LASTING = {"preserved.heart.beat.timeout": "900000", "preserved.ip.delete.timeout": "900000"}
PAUSE_S = 0.02
# The node stays down for longer than the TTL, so every cache runs out.
DOWN_S = 8
# HAProxy would drop its list after 32 s of NXDOMAIN, and sooner after any other answer.
EMPTY_S = 40
# nginx leaves a failed server out for 10 to 11 s. It then has only the requests of one sample to catch up.
RECOVERY_S = 12
SAMPLE = 200
LARGE = 1000

UNBOUND = """
server:
    interface: 127.0.0.1@5301
    username: ""
    chroot: ""
    pidfile: ""
    use-syslog: no
    module-config: iterator
    do-not-query-localhost: no
    qname-minimisation: yes
    qname-minimisation-strict: yes
    use-caps-for-id: yes
stub-zone:
    name: nacos
    stub-addr: 127.0.0.1@5353
"""
# The C libraries only ask on port 53. dnsmasq also has the names of a second domain for their search list.
DNSMASQ = """
port=53
no-resolv
no-hosts
bind-interfaces
local=/test/
host-record=billing.office.test,127.0.0.20
host-record=www.partner.test,127.0.0.21
"""
# With this option, which Kubernetes sets, a name with dots goes through the search list too.
RESOLV_CONF = """
nameserver 127.0.0.1
search nacos office.test
options ndots:5
"""


def dig(*question, port=5353, server="127.0.0.1"):
    done = subprocess.run(["dig", f"@{server}", "-p", str(port), "+short", *question], capture_output=True, text=True)
    that(done.returncode == 0, f"dig {question}: {done.stdout}")
    return sorted(done.stdout.splitlines())


def register(node, service, ip, **more):
    node.call("POST", "ns/instance", serviceName=service, ip=ip, port=INSTANCE_PORT, metadata=LASTING, **more)


def start_instance(node, ip):
    instance = Instance(ip)
    register(node, "orders", ip)
    return instance


def start(node):
    node.run([NACRE, "--home", ".", "--dns"])
    eventually(node.check_ready)


def command(*words):
    done = subprocess.run([NACRE, *words, "--server", "127.0.0.1:8848"], capture_output=True, text=True)
    that(done.returncode == 0, f"nacre {words}: {done.stdout} {done.stderr}")


def srv(weight, last_byte):
    """Returns the SRV record of an instance on loopback, as dig prints it."""
    return f"0 {weight} {INSTANCE_PORT} 7f0000{last_byte:02x}.addr.nacos."


def check_commands_of_the_guide():
    printed = subprocess.run(["sh", "-c", block("sh")], capture_output=True, text=True).stdout
    that(sorted(printed.splitlines()) == [srv(1, 2), srv(1, 3), "127.0.0.2", "127.0.0.3"], printed)


def check_records(port, table):
    for question, expected in table:
        # A resolver may show the targets in the letter case that it has asked for.
        that((got := [line.lower() for line in dig(*question, port=port)]) == expected, f"{question}: {got}")


def check_addresses(port):
    check_records(port, [
        (["ORDERS.nacos"], ["127.0.0.2", "127.0.0.3"]),
        (["orders.SHOP.nacos"], ["127.0.0.6"]),
        (["pay.v2.shop.dev.ns.nacos"], ["127.0.0.5"]),
        (["pay.v2.SHOP.dev.ns.nacos", "AAAA"], ["::1"]),
        (["7f000002.addr.nacos"], ["127.0.0.2"]),
    ])
    for kind in ("A", "SRV"):
        that((count := len(set(dig("large.nacos", kind, port=port)))) == LARGE, f"{count} records of the type {kind}")


def check_weights(port):
    check_records(port, [
        (["_http._tcp.orders.nacos", "SRV"], [srv(1, 2), srv(1, 3)]),
        (["_haproxy._tcp.orders.nacos", "SRV"], [srv(256, 2), srv(256, 3)]),
        (["_http._tcp.orders.SHOP.nacos", "SRV"], [srv(1, 6)]),
    ])


def check_names_without_records(port):
    """A resolver that minimises its queries asks for each of these names on its way to a service."""
    for name in ("SHOP", "_tcp.orders", "addr", "ns", "dev.ns", "SHOP.dev.ns", "v2.SHOP.dev.ns"):
        check_no_records(f"{name}.nacos", "A", "NOERROR", port)
    check_no_records("orders.nacos", "AAAA", "NOERROR", port)


def check_unknown_names(port):
    for name in ("unknown", "unknown.SHOP", "orders.UNKNOWN", "unknown.dev.ns"):
        for kind in ("A", "AAAA"):
            check_no_records(f"{name}.nacos", kind, "NXDOMAIN", port)


def check_other_addresses():
    """dig drops an answer that comes from another address than it has asked."""
    for server in ("127.0.0.9", os.environ["NACRE_HOST"]):
        that((got := dig("-b", "127.0.0.1", "orders.nacos", server=server)) == ["127.0.0.2", "127.0.0.3"], got)


def check_search(library, table):
    """Looks up names in a mount namespace, in which only that program sees the search list."""
    script = 'mount --bind resolv.conf /etc/resolv.conf && exec "$0" "$1"'
    for name, expected in table.items():
        words = ["unshare", "--mount", "sh", "-c", script, BUILD / library, name]
        done = subprocess.run(words, cwd=WORK, capture_output=True, text=True)
        that(sorted(done.stdout.split()) == expected, f"{name}: {done.stdout} {done.stderr}")


def ask_resolvers(checks, node):
    # The node has just started without instances, so the clients of any service may still be on their way.
    checks.check("a_new_node_leaves_srv_of_an_unknown_name_open", lambda: check_no_records("x.nacos", "SRV", SILENCE))
    register(node, "SHOP@@orders", "127.0.0.6")
    for ip in ("127.0.0.5", "::1"):
        register(node, "SHOP@@pay.v2", ip, namespaceId="dev")
    for number in range(LARGE):
        register(node, "large", f"127.1.{number // 250}.{number % 250}")
    launch(WORK, "unbound", UNBOUND, "unbound", "-d", "-c")
    launch(WORK, "dnsmasq", DNSMASQ + block("dnsmasq"), "dnsmasq", "-d", "-C")
    checks.check("the_commands_of_the_guide_print_the_instances", check_commands_of_the_guide)
    checks.check("every_address_of_the_node_answers", check_other_addresses)
    for resolver, port in [("dig", 5353), ("unbound", 5301), ("dnsmasq", 53)]:
        for name, body in [
            ("gets_the_addresses", check_addresses),
            ("gets_the_smallest_weights", check_weights),
            ("finds_the_names_above_a_service", check_names_without_records),
            ("gets_nxdomain_for_unknown_names", check_unknown_names),
        ]:
            checks.check(f"{resolver}_{name}", lambda body=body, port=port: eventually(body, port, limit_s=10))


def search_with_libraries(checks):
    (WORK / "resolv.conf").write_text(RESOLV_CONF)
    for library in ("glibc", "musl"):
        for name, table in [
            ("finds_services", {"orders": ["127.0.0.2", "127.0.0.3"], "orders.SHOP": ["127.0.0.6"]}),
            ("goes_on_after_nacos", {"billing": ["127.0.0.20"], "www.partner.test": ["127.0.0.21"]}),
        ]:
            checks.check(f"{library}_{name}", lambda library=library, table=table: check_search(library, table))


def check_share(caller, instance, percent):
    count = [caller.call() for _ in range(SAMPLE)].count(instance.ip)
    that(abs(100 * count / SAMPLE - percent) <= 3, f"{instance.ip} gets {count} of {SAMPLE} requests, not {percent} %")


def wait_for_share(caller, instance, percent):
    eventually(check_share, caller, instance, percent, limit_s=30)


def check_recovery(caller, instance):
    """nginx repeats the failed request at the other instance, so the caller doesn't notice it."""
    wait_for_share(caller, instance, 50)
    instance.drops_next_request = True
    check_share(caller, instance, 0)
    time.sleep(RECOVERY_S)
    check_share(caller, instance, 50)


def compare_shares(checks, node, nginx, haproxy, light, heavy):
    """Nobody else calls meanwhile, because a proxy takes turns across all of its callers."""
    checks.check(f"{nginx.name}_gives_a_share_back_after_a_failure", lambda: check_recovery(nginx, light))
    register(node, "orders", heavy.ip, weight=9)
    for caller in (nginx, haproxy):
        checks.check(f"{caller.name}_follows_weights_of_1_and_9", lambda one=caller: wait_for_share(one, light, 10))
    register(node, "orders", heavy.ip)


def take_offline(instance, *flags):
    command("offline", f"{instance.ip}:{INSTANCE_PORT}", "--wait", "--settle", "0s", *flags)
    # A proxy may repeat a failed request at another instance, so the instance itself counts.
    before = instance.requests
    time.sleep(2)
    that(instance.requests == before, f"{instance.requests - before} requests have come after the wait")
    instance.stop()


def tell():
    checks = Checks()
    node = nodes.Node(WORK / "node", 8848, "nacre.dns.namespaces=public,dev\n")
    node.log = WORK / "node.log"
    start(node)
    first, second = start_instance(node, "127.0.0.2"), start_instance(node, "127.0.0.3")
    ask_resolvers(checks, node)
    search_with_libraries(checks)
    with_variable = proxies.start_nginx(WORK)
    with_srv = [proxies.start_nginx_with_srv(WORK), proxies.start_haproxy(WORK)]
    callers = [with_variable, *with_srv]
    compare_shares(checks, node, *with_srv, first, second)

    def all_reach(name, *instances):
        for caller in callers:
            if caller.is_calling:
                checks.check(f"{caller.name}_{name}", lambda caller=caller: caller.reaches(*instances))

    for caller in callers:
        caller.start(PAUSE_S)
    all_reach("uses_both_instances", first, second)
    third = start_instance(node, "127.0.0.4")
    all_reach("finds_a_new_instance", first, second, third)
    checks.check("no_request_comes_after_offline_has_waited", lambda: take_offline(first))
    all_reach("follows_a_maintenance", second, third)

    node.kill()
    time.sleep(DOWN_S)
    start(node)
    all_reach("gets_through_a_kill_of_the_node", second, third)
    checks.check("a_node_with_data_denies_an_unknown_srv_name", lambda: check_no_records("x.nacos", "SRV", "NXDOMAIN"))
    first = start_instance(node, first.ip)
    command("online", f"{first.ip}:{INSTANCE_PORT}")
    all_reach("follows_the_node_after_its_restart", first, second, third)

    # This nginx keeps no list, so it can't serve while the node has none.
    with_variable.stop()
    node.kill()
    shutil.rmtree(node.data)
    start(node)
    time.sleep(EMPTY_S)
    all_reach("keeps_its_list_while_the_node_is_empty", first, second, third)
    register(node, "orders", third.ip)
    with_variable.start(PAUSE_S)
    all_reach("follows_the_first_registration_at_the_empty_node", third)

    for caller in callers:
        checks.line(caller.summary())
    checks.check("no_request_comes_to_the_last_instance", lambda: take_offline(third, "--force"))
    checks.check("an_offline_service_has_no_records", lambda: check_no_records("orders.nacos", "SRV", "NOERROR"))
    checks.totals()
    # tests/interop/stack ends the programs.
    os._exit(1 if checks.failed else 0)


if __name__ == "__main__":
    tell()
