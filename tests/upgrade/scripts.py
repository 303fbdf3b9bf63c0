"""Runs the scripts that users have with a release and with the current program, and compares what they observe.

A script returns its exit codes and results. Messages for people are no part of that. Where two releases contradict each
other, the script names a *remedy* for the one that has given way. It gets that flag or property only with the current
program, and the upgrade steps in the changelog must name it.
"""

import base64
import contextlib
import http.client
import http.server
import json
import os
import signal
import socket
import sqlite3
import subprocess
import tempfile
import threading
from pathlib import Path
from urllib.parse import urlencode

from cluster import repeating
from content import LASTING
from nodes import LIMIT_S, Failure, Node, eventually, free_ports, start, target, temporary_nodes, that, wait_up
from programs import ROOT, releases

OF_0_2, OF_0_3, OF_0_4, OF_0_5, OF_0_6 = "136ca71", "506a8ca", "70c3d18", "b7c709f", "474a746"
OF_0_7, OF_0_8 = "59e1c34", "9293003"
UP_TO_0_7 = [OF_0_2, OF_0_3, OF_0_4, OF_0_5, OF_0_6, OF_0_7]
SCRIPTS = []


def script(since=OF_0_2, remedies=None):
    """Adds a script that works from the release `since` on. `remedies` has a text for each release that needs one."""

    def add(function):
        SCRIPTS.append((function, since, remedies or {}))
        return function

    return add


class Desk:
    """One run of a script: its program, its working folder and its nodes."""

    def __init__(self, stack, program, release, remedy):
        self.stack = stack
        self.program = program
        # A user may keep this program on another machine when the nodes are upgraded.
        self.released_program = release.program()
        self.commit = release.commit
        self.remedy = remedy.split()
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))

    def is_release(self, commit):
        """Whether the program is that release. A script excuses the known faults of a release by this."""
        return self.commit == commit and self.program == self.released_program

    def nodes(self, count, properties=""):
        nodes = self.stack.enter_context(temporary_nodes(free_ports(count), properties))
        start(nodes, self.program)
        return nodes

    def node(self, properties=""):
        return self.nodes(1, properties)[0]

    def released_node(self):
        [node] = self.stack.enter_context(temporary_nodes(free_ports(1), ""))
        start([node], self.released_program)
        return node

    def write(self, files):
        for name, text in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)

    def run(self, *words, program=None, variables=None):
        """Runs a command unattended, and without the variables of this process."""
        return subprocess.run(
            [program or self.program, *words],
            cwd=self.folder,
            env=variables or {},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=LIMIT_S,
            check=False,
        )

    def configs(self, node, *words, program=None):
        return self.run("configs", *words, "--server", f"127.0.0.1:{node.port}", program=program).returncode


def publish(node, name, agent="curl", **more):
    node.send("POST", target("cs/configs", **{"dataId": name, "group": "G", "content": "a: 1", **more}), agent)


def create_namespace(node, name, own_id=None):
    node.call("POST", "console/namespaces", customNamespaceId=own_id or name, namespaceName=name)


def texts(node, tenant=""):
    page = node.get("cs/configs", search="accurate", dataId="", group="", tenant=tenant, pageNo=1, pageSize=100)
    return {f"{item['group']}/{item['dataId']}": item["content"] for item in page["pageItems"]}


@script()
def check_apply_and_undo(desk):
    node = desk.node()
    desk.write({"shop/G/a.yaml": "a: 2", "shop/G/b.json": "{}", "wrong/G/c.json": "{"})
    publish(node, "a.yaml")
    publish(node, "stray")
    seen = []
    for words in ["check shop", "check wrong", "diff shop", "apply shop", "apply wrong -y", "apply shop --prune -y"]:
        seen += [words, desk.configs(node, *words.split()), texts(node)]
    return [*seen, desk.configs(node, "diff", "shop"), desk.configs(node, "undo", "1", "--yes"), texts(node)]


@script()
def pull_after_a_type_has_changed(desk):
    node = desk.node()
    publish(node, "a")
    first = desk.configs(node, "pull", "shop")
    publish(node, "a", type="yaml", desc="new")
    # Release 0.3.0 asks here, so its scripts have this flag.
    second = desk.configs(node, "pull", "shop", *(["--yes"] if desk.commit == OF_0_3 else []))
    return [first, second, "type: yaml" in (desk.folder / "shop/.metadata.yml").read_text()]


@script(remedies={OF_0_2: "--yes"})
def pull_over_a_comment(desk):
    node = desk.node()
    publish(node, "a")
    desk.configs(node, "pull", "shop")
    manifest = desk.folder / "shop/.metadata.yml"
    manifest.write_text(manifest.read_text() + "# ours\n")
    publish(node, "b")
    return [desk.configs(node, "pull", "shop", *desk.remedy), "# ours" in manifest.read_text()]


@script()
def copy_a_server(desk):
    """The folder is from the release. Release 0.3.0 leaves the key of a library behind, which is a fault."""
    old, new = desk.released_node(), desk.node()
    publish(old, "a")
    publish(old, "rules", agent="Nacos-Java-Client:v1.4.8")
    codes = [desk.configs(old, "pull", "shop", program=desk.released_program), desk.configs(new, "apply", "shop", "-y")]
    return [codes, texts(new) == texts(old) or desk.is_release(OF_0_3)]


@script()
def prune_from_a_generated_folder(desk):
    """Release 0.3.0 removes nothing here, which is a fault."""
    node = desk.node()
    publish(node, "old")
    desk.write({".git/HEAD": "", ".gitignore": "out/*\n", "out/G/a": "1"})
    code = desk.configs(node, "apply", "out", "--prune", "--yes")
    return [code, texts(node) == {"G/a": "1"} or desk.is_release(OF_0_3)]


@script(remedies={OF_0_2: "--no-gitignore"})
def prune_what_git_ignores(desk):
    node = desk.node()
    publish(node, "secret")
    desk.write({".git/HEAD": "", ".gitignore": "secret\n", "shop/G/a": "1"})
    return [desk.configs(node, "apply", "shop", "--prune", "--yes", *desk.remedy), texts(node)]


@script(remedies={OF_0_2: "--namespace public"})
def apply_after_pulling_a_namespace(desk):
    node = desk.node()
    create_namespace(node, "dev")
    publish(node, "a", tenant="dev")
    pulled = desk.configs(node, "pull", "shop", "-n", "dev")
    desk.write({"shop/G/a": "a: 2"})
    return [pulled, desk.configs(node, "apply", "shop", "--yes", *desk.remedy), texts(node), texts(node, "dev")]


@script(since=OF_0_3)
def the_released_command_applies_to_the_node(desk):
    node = desk.node()
    publish(node, "a")
    publish(node, "stray")
    codes = [desk.configs(node, "pull", "shop", "--only", "a", program=desk.released_program)]
    desk.write({"shop/G/a": "a: 2"})
    codes.append(desk.configs(node, "apply", "shop", "--prune", "--yes", program=desk.released_program))
    return [codes, texts(node)]


@script(since=OF_0_8)
def the_command_applies_to_a_released_node(desk):
    node = desk.released_node()
    publish(node, "a", tenant="dev")
    publish(node, "rules", agent="Nacos-Java-Client:v1.4.8", tenant="dev")
    pulled = desk.configs(node, "pull", "shop", "-n", "dev")
    desk.write({"shop/G/a": "a: 2", "shop/G/rules": "old"})
    return [pulled, desk.configs(node, "apply", "shop", "--prune", "--yes"), texts(node, "dev")]


def preloaded(desk, files, flags=()):
    desk.write(files)
    [node] = desk.stack.enter_context(temporary_nodes(free_ports(1), ""))
    place = ["--home", ".", "--port", str(node.port), "--bind", node.address]
    node.run([desk.program, *place, "--preload", desk.folder, *flags], {})
    eventually(node.check_ready)
    return texts(node)


@script()
def preload_loose_files(desk):
    return preloaded(desk, {"a.yaml": "a: 1", "README.md": "#"})


@script(since=OF_0_3)
def preload_loose_files_beside_a_group(desk):
    # Release 0.4.0 doesn't start without this flag, so its scripts have it.
    flags = ["--preload-group", "DEFAULT_GROUP"] if desk.commit == OF_0_4 else []
    return preloaded(desk, {"a.yaml": "a: 1", "G/b": "1"}, flags)


def pull_a_group(desk, group):
    node = desk.released_node()
    publish(node, "a", group=group)
    that(desk.configs(node, "pull", ".", program=desk.released_program) == 0, "the pull fails")


@script(since=OF_0_3)
def preload_a_loose_file_of_a_pulled_folder(desk):
    """Release 0.4.0 starts without the file, which is a fault."""
    pull_a_group(desk, "G")
    return set(preloaded(desk, {"shop.yaml": "a: 1"})) == {"G/a", "DEFAULT_GROUP/shop.yaml"} or desk.is_release(OF_0_4)


@script()
def preload_a_pulled_folder_within_a_project(desk):
    """Releases 0.3.0 and 0.4.0 don't start because of the picture, which is a fault."""
    pull_a_group(desk, "DEFAULT_GROUP")
    files = {"prod.env": "A=1", "pom.xml": "<project/>", "docs/img/plan.png": "\0"}
    return desk.is_release(OF_0_3) or desk.is_release(OF_0_4) or set(preloaded(desk, files)) == {"DEFAULT_GROUP/a"}


@script(since=OF_0_3)
def ignore_files_that_come_and_go(desk):
    """Release 0.4.0 refuses each pattern while no file matches it, which is a fault."""
    node = desk.node()
    publish(node, "stray.yaml")
    patterns = ["*~", "*.yaml~", "* copy.yaml", "G/my notes.txt", "* (1).*", "#*#"]
    desk.write({"shop/G/a.yaml": "a: 1", "shop/.metadata.yml": f"ignore: {json.dumps(patterns)}"})
    codes = [desk.configs(node, "check", "shop"), desk.configs(node, "apply", "shop", "--prune", "--yes")]
    return [codes, texts(node)] == [[0, 0], {"G/a.yaml": "a: 1"}] or desk.is_release(OF_0_4)


def is_stored(node, text, encoding, agent, label="charset=GBK"):
    form = urlencode({"dataId": "a", "group": "G", "content": text}, encoding=encoding)
    headers = {"Content-Type": f"application/x-www-form-urlencoded; {label}", "User-Agent": agent}
    with contextlib.closing(http.client.HTTPConnection(node.address, node.port, timeout=LIMIT_S)) as connection:
        connection.request("POST", target("cs/configs"), form, headers)
        connection.getresponse().read()
    return texts(node) == {"G/a": text}


@script(remedies=dict.fromkeys(UP_TO_0_7, "charset=UTF-8"))
def publish_in_gbk(desk):
    """Release 0.4.0 reads the first two texts as UTF-8, which is a fault."""
    node, encoding = desk.node(), "utf-8" if desk.remedy else "gbk"
    stored = [is_stored(node, text, encoding, "curl", *desk.remedy) for text in ["a=系统", "a=元", "a=订单"]]
    return all(stored) or desk.is_release(OF_0_4)


@script(since=OF_0_4, remedies=dict.fromkeys(UP_TO_0_7, "charset=UTF-8"))
def publish_utf8_under_the_label_gbk(desk):
    node = desk.node()
    by_script = [is_stored(node, text, "utf-8", "curl", *desk.remedy) for text in ["a=Zürich", "a=订单"]]
    return [by_script, is_stored(node, "a=București", "utf-8", "node-urllib/2.44.1")]


class Peer(http.server.BaseHTTPRequestHandler):
    """A receiver of notifications. As a proxy, it answers in place of the receiver, also in a tunnel."""

    def do_CONNECT(self):
        self.send_response(200)
        self.end_headers()
        self.close_connection = False

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.messages += 1
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def peer(desk):
    server = desk.stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Peer))
    server.messages = 0
    threading.Thread(target=server.serve_forever, daemon=True).start()
    desk.stack.callback(server.shutdown)
    return server


def notify(desk, port, variables):
    # This address leads to the loopback interface, but is not exempt from proxies.
    desk.write({"conf/application.properties": f"nacre.notify.url=http://0.0.0.0:{port}/hook\n"})
    return desk.run("notify", "test", variables=variables).returncode


@script(remedies=dict.fromkeys(UP_TO_0_7, "http_proxy"))
def notify_where_only_the_proxy_leads(desk):
    """Release 0.3.0 overlooks the variables in capitals, which is a fault."""
    proxy, [closed] = f"http://127.0.0.1:{peer(desk).server_port}", free_ports(1)
    cases = [["http_proxy"], ["HTTP_PROXY"], ["HTTPS_PROXY", *desk.remedy]]
    codes = [notify(desk, closed, dict.fromkeys(names, proxy)) for names in cases]
    return [codes[0], set(codes) == {0} or desk.is_release(OF_0_3)]


@script(since=OF_0_3, remedies=dict.fromkeys(UP_TO_0_7, "no_proxy"))
def notify_where_the_proxy_is_down(desk):
    receiver, [closed] = peer(desk), free_ports(1)
    proxy, exempt = f"http://127.0.0.1:{closed}", dict.fromkeys(desk.remedy, "0.0.0.0")
    cases = [{"http_proxy": proxy}, {"HTTP_PROXY": proxy, **exempt}, {"HTTPS_PROXY": proxy}]
    return [notify(desk, receiver.server_port, variables) for variables in cases]


@script(remedies=dict.fromkeys(UP_TO_0_7, "no_proxy"))
def notify_past_the_proxy(desk):
    """Release 0.3.0 doesn't know these patterns, which is a fault."""
    receiver, proxy = peer(desk), f"http://127.0.0.1:{peer(desk).server_port}"
    lists = ["0.0.0.0", "other,0.0.0.0/16"] if desk.remedy else ["*.0.0", "other,0.0.*", "0.0."]
    codes = [notify(desk, receiver.server_port, {"http_proxy": proxy, "no_proxy": one}) for one in lists]
    return [set(codes), receiver.messages == len(lists) or desk.is_release(OF_0_3)]


@script()
def register_while_the_only_peer_hangs(desk):
    """Each member owns some of the services. Release 0.3.0 answers with 503, which is a fault."""
    node, other = desk.nodes(2)
    instances = [{"serviceName": f"orders-{number}", "ip": "127.0.0.1", "port": 1} for number in range(4)]
    for instance in instances:
        node.call("POST", "ns/instance", metadata="preserved.ip.delete.timeout=600000", **instance)
    os.kill(other.process.pid, signal.SIGSTOP)
    os.waitpid(other.process.pid, os.WUNTRACED)
    refusals = []
    for instance in instances:
        try:
            node.call("POST", "ns/instance", weight=2, metadata="preserved.ip.delete.timeout=600000", **instance)
        except Failure as failure:
            refusals.append(str(failure))
    weights = [node.get("ns/instance", **instance)["weight"] for instance in instances]
    return [weights, [] if desk.is_release(OF_0_3) else refusals]


def cause_a_miss(node):
    node.call("POST", "ns/instance", serviceName="orders", ip="127.0.0.1", port=1)
    node.hosts("SHOP@@orders")
    eventually(lambda: that(node.get("journal", kind="miss")["entries"], "the journal has no miss"))


@script(since=OF_0_3)
def the_released_command_reads_a_journal_with_a_miss(desk):
    node = desk.node()
    cause_a_miss(node)
    done = desk.run("journal", "--server", f"127.0.0.1:{node.port}", program=desk.released_program)
    has_miss = "miss public/SHOP/orders requested" in done.stdout
    return [done.returncode, "orders registered" in done.stdout, has_miss]


@script(since=OF_0_3)
def the_command_prints_a_miss_as_json(desk):
    node = desk.node()
    cause_a_miss(node)
    lines = desk.run("journal", "--server", f"127.0.0.1:{node.port}", "--json").stdout.splitlines()
    return [entry["near"] for entry in map(json.loads, lines) if entry["kind"] == "miss"]


@script(since=OF_0_3)
def the_released_command_reads_the_file_of_the_journal(desk):
    node = desk.node()
    cause_a_miss(node)
    node.stop()
    done = desk.run("journal", "--data-dir", node.data, program=desk.released_program)
    with contextlib.closing(sqlite3.connect(node.data / "journal.db")) as file:
        return [done.returncode, "orders registered" in done.stdout, file.execute("PRAGMA user_version").fetchone()]


@script(remedies=dict.fromkeys([OF_0_2, OF_0_3], "nacre.journal.max-delay-ms=0"))
def query_the_file_of_the_journal_after_a_deploy(desk):
    node = desk.node("".join(desk.remedy))
    ports = range(1, 13)
    for port in ports:
        node.call("POST", "ns/instance", serviceName="orders", ip="127.0.0.1", port=port)
        # A query ends the journal's transaction, so each entry would need a commit of its own.
        node.get("journal")
    with contextlib.closing(sqlite3.connect(f"file:{node.data}/journal.db?mode=ro", uri=True)) as file:
        return file.execute("SELECT count(*) FROM journal WHERE kind = 'instance'").fetchone() == (len(ports),)


@script(since=OF_0_4)
def keep_the_journal_off_the_disk(desk):
    node = desk.node("nacre.journal.on-disk=false")
    publish(node, "a")
    return [len(node.get("journal", kind="configuration")["entries"]), list(node.data.glob("journal*"))]


@script(since=OF_0_4)
def diff_and_prune_without_gitignore(desk):
    node = desk.node()
    publish(node, "a")
    publish(node, "secret")
    desk.write({".git/HEAD": "", ".gitignore": "secret\n", "shop/G/a": "a: 1"})
    lines = ["diff shop --prune", "diff shop --prune --no-gitignore", "apply shop --prune --no-gitignore --yes"]
    return [[desk.configs(node, *line.split()) for line in lines], texts(node)]


def owned(desk, *flags):
    """Returns the process of an owned node, the node, and a function that returns its answer to a line."""
    command = [desk.program, "--owned", *flags, "--home", desk.folder]
    streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
    process = desk.stack.enter_context(subprocess.Popen(command, env={}, text=True, **streams))
    # A node ignores a verb that it doesn't know, so the wait for its answer needs an end.
    limit = threading.Timer(LIMIT_S, process.kill)
    limit.start()
    desk.stack.callback(limit.cancel)
    node = Node(desk.folder, json.loads(process.stdout.readline())["port"], "")

    def ask(line):
        print(line, file=process.stdin, flush=True)
        return json.loads(process.stdout.readline())

    return process, node, ask


@script(since=OF_0_4)
def own_a_node(desk):
    """Writes each verb to a node that begins with a hold."""
    process, node, ask = owned(desk, "--hold-registrations")

    def tell(line):
        answer = ask(line)
        return [line, answer["ok"], [(one["ip"], one["port"]) for one in answer.get("instances", [])]]

    def register():
        with contextlib.suppress(Failure):
            return node.call("POST", "ns/instance", serviceName="stock", ip="127.0.0.1", port=2)

    seen = [register(), tell("hang")]
    for line in ["heal", "cut", "heal", "slow 10", "slow never", "hold", "heal"]:
        seen += [tell(line), register()]
    for verb in ["register", "deregister"]:
        seen.append(tell(verb + ' {"service":"orders","ip":"127.0.0.1","port":1}'))
        seen += [tell('instances {"service":"orders"}'), tell('expect {"service":"orders","count":1}')]
    seen += [tell('publish {"dataId":"a","content":"1"}'), texts(node)]
    return [*seen, tell("settled"), tell("flush"), tell("stop"), process.wait()]


@script(since=OF_0_4)
def let_a_cluster_forget(desk):
    nodes = desk.nodes(2)
    nodes[0].call("POST", "ns/instance", serviceName="orders", ip="127.0.0.1", port=1)
    publish(nodes[0], "a")
    for node in nodes:
        node.stop()
    for node in nodes:
        node.run([*node.process.args, "--forget-instances", "--peers-forget-too"], {})
    wait_up(nodes)
    return [(node.hosts("orders"), texts(node)) for node in nodes]


@script(since=OF_0_5)
def wait_for_a_recovery(desk):
    _, node, ask = owned(desk)
    instance = {"serviceName": "orders", "ip": "127.0.0.1", "port": 1}
    node.call("POST", "ns/instance", **instance)
    recovered = f"recovered {json.dumps(ask('ties'))}"
    seen = [ask(line)["ok"] for line in ["fail", "heal", recovered]]
    node.call("PUT", "ns/instance/beat", **instance)
    eventually(lambda: that(ask(recovered)["ok"], "the client is not back"))
    return seen + [ask(line)["ok"] for line in ['connected {"role":"provider","name":"orders"}', "roll-call"]]


@script(since=OF_0_5)
def call_a_namespace_by_its_name(desk):
    node = desk.node()
    create_namespace(node, "dev", "7f")
    pulled = desk.configs(node, "pull", "shop", "-n", "dev")
    desk.write({"shop/G/a": "1"})
    applied = desk.configs(node, "apply", "shop", "-n", "dev", "--yes")
    done = desk.run("journal", "--server", f"127.0.0.1:{node.port}", "--namespace", "dev", "--json")
    return [pulled, applied, texts(node, "7f"), [json.loads(line)["kind"] for line in done.stdout.splitlines()]]


@script(since=OF_0_5)
def try_a_login_without_a_directory(desk):
    unconfigured = desk.run("user", "try", "bob").returncode
    url = f"nacos.core.auth.ldap.url=ldap://127.0.0.1:{free_ports(1)[0]}"
    desk.write({"conf/application.properties": f"nacos.core.auth.system.type=ldap\n{url}"})
    done = desk.run("user", "try", "bob", "--home", ".")
    return [unconfigured, done.returncode, "FAILED" in done.stdout]


def stopped_node_at_the_desk(desk):
    """Leaves a data directory with one configuration in the working folder."""
    process, _, ask = owned(desk)
    ask('publish {"dataId":"a","content":"1"}')
    ask("stop")
    process.wait()


@script(since=OF_0_6)
def run_store_commands_without_a_directory(desk):
    stopped_node_at_the_desk(desk)
    lines = ["inspect", "verify", "export backup.jsonl", "export missing", "compact", "go-on-alone"]
    lines += ["import backup.jsonl", "import backup.jsonl --data-dir new", "verify --data-dir new"]
    lines += ["export second --home ."]
    codes = [desk.run("store", *line.split()).returncode for line in lines]
    return [codes, [(desk.folder / name).is_file() for name in ("backup.jsonl", "missing", "second")]]


@script(since=OF_0_6, remedies={OF_0_6: "--home ."})
def export_to_a_name_like_that_of_a_directory(desk):
    """Release 0.5.0 refuses this as a mistyped data directory."""
    stopped_node_at_the_desk(desk)
    return [desk.run("store", *words).returncode for words in (["export", "a.d", *desk.remedy], ["verify", "a.d"])]


@script(since=OF_0_6)
def wait_for_listeners_and_deliveries(desk):
    _, _, ask = owned(desk)
    ask('register {"service":"orders","ip":"127.0.0.1","port":1}')
    seen = [ask(f'listeners {{"dataId":"a","count":{count}}}')["ok"] for count in (0, 1)]
    answers = [ask(f"delivered {what}") for what in ('{"service":"orders","count":1}', '{"dataId":"a"}', "{}")]
    return seen + [(answer["ok"], answer["delivered"], answer["limitMs"]) for answer in answers]


def without_time(fields):
    """The beginning of a maintenance differs between two runs."""
    return {name: value for name, value in fields.items() if name != "sinceMs"}


def ask_as_json(desk, node, line):
    """Returns the exit code of a command about a running node, and its result if it has printed one."""
    done = desk.run(*line.split(), "--server", f"127.0.0.1:{node.port}", "--json")
    return done.returncode, json.loads(done.stdout or "null", object_hook=without_time)


def node_with_a_shop(desk):
    node = desk.node()
    create_namespace(node, "dev", "7f")
    lasting = {"ip": "127.0.0.1", "metadata": LASTING}
    node.call("POST", "ns/instance", serviceName="orders", port=1, **lasting)
    node.call("POST", "ns/instance", serviceName="orders", port=2, **lasting)
    node.call("POST", "ns/instance", serviceName="SHOP@@stock", port=1, **lasting)
    node.call("POST", "ns/instance", serviceName="orders", namespaceId="7f", port=1, **lasting)
    publish(node, "a.yaml", type="yaml")
    return node


@script(since=OF_0_7)
def wait_for_the_status_of_a_node(desk):
    node = node_with_a_shop(desk)
    seen = []
    for line in ["status", "status -n dev"]:
        code, status = ask_as_json(desk, node, line)
        seen += [code, [status[name] for name in ("ready", "serverStatus", "counts", "members", "incidents")]]
        seen.append(status["lastStart"]["newStore"])
    node.stop()
    return [*seen, ask_as_json(desk, node, "status")]


@script(since=OF_0_7)
def list_services_and_their_instances(desk):
    node = node_with_a_shop(desk)
    lines = ["", "--group SHOP", "--namespace dev", "orders", "stock --group SHOP", "stock", "SHOP@@stock --group G"]
    return [ask_as_json(desk, node, f"services {line}") for line in lines]


@script(since=OF_0_7, remedies={OF_0_7: "--until-restart --namespace public"})
def take_instances_offline_for_a_deploy(desk):
    node = node_with_a_shop(desk)
    lines = ["offline 127.0.0.1:1 --group SHOP", "offline 127.0.0.1:1", "offline 127.0.0.1 -n dev", "online 127.0.0.1"]
    seen = []
    for line in [*lines, "offline 127.0.0.1:3", "online 127.0.0.*"]:
        until_restart = desk.remedy[:1] if line.startswith("offline") else []
        public = [] if " -n " in line else desk.remedy[1:]
        result = ask_as_json(desk, node, " ".join([line, *until_restart, *public]))
        seen += [line, result, sorted(host["port"] for host in node.hosts("orders"))]
    return seen


@script(since=OF_0_7)
def print_a_configuration(desk):
    node = node_with_a_shop(desk)
    get = "configs get a.yaml --group G"
    plain = desk.run(*get.split(), variables={"NACRE_SERVER": f"127.0.0.1:{node.port}"})
    lines = [get, f"{get} -n dev", f"{get} --no-texts", "configs get a.yaml"]
    return [plain.returncode, plain.stdout, *(ask_as_json(desk, node, line) for line in lines)]


@script(since=OF_0_7)
def the_released_commands_take_an_instance_of_the_node_offline(desk):
    node = node_with_a_shop(desk)
    lines = ["status", "services", "services orders", "configs get a.yaml --group G", "offline 127.0.0.1:1"]
    server = ["--server", f"127.0.0.1:{node.port}"]
    codes = [desk.run(*line.split(), *server, program=desk.released_program).returncode for line in lines]
    return [codes, [host["port"] for host in node.hosts("orders")]]


def run_at(desk, node, line, program=None):
    return desk.run(*line.split(), "--server", f"127.0.0.1:{node.port}", program=program)


def listed_ports(node, namespace="public"):
    return sorted(host["port"] for host in node.hosts("orders", namespace))


@script(since=OF_0_8)
def keep_a_machine_offline_through_a_restart(desk):
    node = node_with_a_shop(desk)
    seen = [run_at(desk, node, "offline 127.0.0.1 --namespace * --reason kernel").returncode]
    node.call("DELETE", "ns/instance", serviceName="orders", ip="127.0.0.1", port=1)
    node.call("POST", "ns/instance", serviceName="orders", ip="127.0.0.1", port=1, metadata=LASTING)
    _, status = ask_as_json(desk, node, "status")
    seen.append([(one["ip"], one["port"], one["reason"]) for one in status["maintenances"]])
    for line in ["online 127.0.0.1 -n dev", "online 127.0.0.1 --namespace *", "offline 127.0.0.1:2 --until-restart"]:
        seen += [listed_ports(node), listed_ports(node, "7f"), line, ask_as_json(desk, node, line)]
    return [*seen, listed_ports(node)]


@script(since=OF_0_8)
def deploy_without_failed_calls(desk):
    node = desk.node()
    port = desk.stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
    instance = {"serviceName": "orders", "ip": "127.0.0.1", "metadata": LASTING}
    for one in (port, 1):
        node.call("POST", "ns/instance", **instance, port=one)

    def run(line):
        return [run_at(desk, node, line).returncode, len(node.hosts("orders"))]

    offline = "offline --wait --settle 0s 127.0.0.1"
    seen = [run(f"{offline}:{port}"), run(f"{offline}:1"), run(f"online 127.0.0.1:{port} --wait --timeout 1s")]
    with repeating(lambda: node.call("PUT", "ns/instance/beat", **instance, port=port)):
        seen.append(run(f"online 127.0.0.1:{port} --wait"))
    return [*seen, run(f"{offline} --force")]


@script(since=OF_0_8)
def move_a_password_out_of_git(desk):
    node = desk.node(f"nacre.secrets.key={base64.b64encode(bytes(range(32))).decode()}")
    desk.write({"shop/G/a.yaml": 'host: "${nacre.value.host}"\npassword: "${nacre.value.password}"'})
    seen = [desk.configs(node, "apply", "shop", "--yes")]
    for line in ["set host shared --shared", "set host own", "set password first --secret"]:
        seen += [line, run_at(desk, node, f"values {line}").returncode]
    seen.append(desk.configs(node, "apply", "shop", "--yes"))
    code, result = ask_as_json(desk, node, "values set password second")
    seen += [code, result["secret"], result["configurations"]]
    for line in ["remove host", "remove host --force", "remove unknown", "reseal"]:
        seen += [line, ask_as_json(desk, node, f"values {line}")]
    code, values = ask_as_json(desk, node, "values list")
    seen += [code, [[value[name] for name in ("name", "kind", "text", "usedBy")] for value in values]]
    masked = run_at(desk, node, "configs get G/a.yaml --filled").stdout
    return [*seen, masked, node.call("GET", "cs/configs", dataId="a.yaml", group="G")]


@script(since=OF_0_8)
def roll_a_configuration_back(desk):
    node = desk.node()
    for text in ("a: 1", "a: 2"):
        publish(node, "a", content=text)
    code, versions = ask_as_json(desk, node, "configs history G/a")
    seen = [code, [[one[name] for name in ("change", "size", "isCurrent")] for one in versions]]
    first = versions[-1]["version"]
    for line in [f"rollback G/a {first}", f"rollback G/a {first} --yes --wait", "rollback G/a 99 -y", "history G/b"]:
        seen += [desk.configs(node, *line.split()), texts(node)]
    return [*seen, ask_as_json(desk, node, "configs listeners a --group G")]


@script(since=OF_0_8)
def restore_a_backup(desk):
    stopped_node_at_the_desk(desk)
    lines = ["export backup.jsonl", "restore --empty --yes", "restore backup.jsonl", "restore missing.jsonl --yes"]
    codes = [desk.run("store", *line.split()).returncode for line in [*lines, "restore backup.jsonl --yes"]]
    [node] = desk.stack.enter_context(temporary_nodes(free_ports(1), f"nacre.data-dir={desk.folder / 'data'}"))
    start([node], desk.program)
    return [codes, texts(node), ask_as_json(desk, node, "status")[1]["lastRestore"]["action"]]


@script(since=OF_0_8)
def find_a_node_by_its_home(desk):
    node = node_with_a_shop(desk)
    desk.write({"home/conf/application.properties": f"server.port={node.port}"})
    lines = ["status", "services", "values list", "configs get G/a.yaml", "offline 127.0.0.1:2", "online 127.0.0.1:2"]
    return [desk.run(*line.split(), "--home", "home").returncode for line in lines]


def use_the_commands_of_0_8(desk, node, program):
    node.call("POST", "ns/instance", serviceName="orders", ip="127.0.0.1", port=1, metadata=LASTING)
    for text in ("a: 1", "a: 2"):
        publish(node, "a", content=text)
    first = node.get("cs/history/versions", dataId="a", group="G")[-1]["version"]
    lines = ["status", "values set host db", "values list", "values remove host", "configs history G/a"]
    lines += [f"configs rollback G/a {first} -y", "configs listeners G/a", "offline 127.0.0.1:1", "online 127.0.0.1:1"]
    return [(run_at(desk, node, line, program).returncode, listed_ports(node), texts(node)) for line in lines]


@script(since=OF_0_8)
def the_released_commands_change_the_node(desk):
    return use_the_commands_of_0_8(desk, desk.node(), desk.released_program)


@script(since=OF_0_8)
def the_commands_change_a_released_node(desk):
    return use_the_commands_of_0_8(desk, desk.released_node(), desk.program)


def scripts_of(release):
    """Returns the scripts that a release can run, each with its remedy."""
    commits = [one.commit for one in releases()]
    known = commits[: commits.index(release.commit) + 1]
    return [(function, remedies.get(release.commit, "")) for function, since, remedies in SCRIPTS if since in known]


def observe(function, program, release, remedy):
    with contextlib.ExitStack() as stack:
        return function(Desk(stack, program, release, remedy))


def compare(release, program):
    changelog, faults = (ROOT / "src/guide/changelog.md").read_text(), []
    for function, remedy in scripts_of(release):
        then, now = observe(function, release.program(), release, ""), observe(function, program, release, remedy)
        if then != now:
            faults.append(f"{function.__name__} has given {then}, and now gives {now}")
        if remedy and f"`{remedy}`" not in changelog:
            faults.append(f"the changelog doesn't name `{remedy}`")
    that(not faults, "\n".join(faults))
