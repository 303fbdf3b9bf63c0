"""Uses the commands, the console and the backups as a user of Windows does, and checks what must be refused."""

import contextlib
import html
import json
import re
import subprocess
import time

from content import ODD_TEXT, stop_health_checks
from load import filled
from nodes import LIMIT_S, eventually, free_ports, start, target, that
from wine import plain_variables, windows_path

PROGRAMS = ["windows"]
IN_USE = "is in use by another process"
DUMP = """\
INSERT INTO `config_info` (`data_id`, `group_id`, `content`, `tenant_id`, `type`) VALUES\r
('orders.yaml', 'SHOP', 'currency: 人民币\\n', '', 'yaml'),\r
('stock.properties', 'SHOP', 'path=C:\\\\stock', '', 'properties');\r
"""
DUMPED = {"orders.yaml": "currency: 人民币\n", "stock.properties": "path=C:\\stock"}
# Each row has keys that can't all be files on Windows, and a name that the refusal must contain.
UNSTORABLE = [
    (["SHOP/App.yaml", "SHOP/app.yaml"], "App.yaml"),
    (["SHOP/a.yaml", "shop/b.yaml"], "shop"),
    (["SHOP/orders:1.0"], "orders:1.0"),
    (["SHOP:EU/a.yaml"], "SHOP:EU"),
    (["SHOP/NUL"], "NUL"),
    (["SHOP/com1.yaml"], "com1.yaml"),
    (["SHOP/orders."], "orders."),
]
PAGES = ["services", "clients", "configurations", "journal", "restart", "access", "cluster", "namespaces", "switches"]


def with_data(place, properties=""):
    """Returns a running node, and the writer that has filled it."""
    node = place.started(properties=properties)
    stop_health_checks(node)
    return node, filled(node)


def server(node):
    return f"--server=http://127.0.0.1:{node.port}"


def publish(node, path, text, namespace=""):
    """Publishes as a person does. A plan would ignore the texts of an application."""
    group, data_id = path.split("/")
    node.send("POST", target("cs/configs", tenant=namespace, group=group, dataId=data_id, content=text), agent="curl")


def texts(node, group="SHOP"):
    page = node.get("cs/configs", search="accurate", group=group, dataId="", pageNo=1, pageSize=100)
    return {item["dataId"]: item["content"] for item in page["pageItems"]}


def check_opens(place, node, *writers):
    start([node], place.windows)
    node.check_undamaged()
    for writer in writers:
        writer.check(node)
    node.stop()
    node.check_log()


def check_imports(place, name, backup, writer):
    copy = place.node(name)
    place.run("store", "import", windows_path(copy.data), windows_path(backup))
    check_opens(place, copy, writer)


def inspect(place, node):
    return json.loads(place.run("store", "inspect", windows_path(node.data), "--json").stdout)


def check_no_copies_are_left(place):
    left = [path.name for path in place.wine.drive_c.glob("users/*/**/Temp/*")]
    that(not left, f"the folder for temporary files still has {left}")


def the_store_commands_work_on_a_stopped_node(place):
    node, writer = with_data(place)
    node.stop()
    data, backup = windows_path(node.data), place.folder / "backup.jsonl"
    before = inspect(place, node)
    configurations = sum(kind == "configuration" for kind, _ in writer.wanted)
    that(not before["inUse"] and before["kinds"]["configurations"] == configurations, f"inspect says {before}")
    place.run("store", "verify", data, words=["sound"])
    # The second export replaces the file of the first.
    for _ in range(2):
        place.run("store", "export", data, windows_path(backup))
    place.run("store", "verify", windows_path(backup))
    check_imports(place, "from-file", backup, writer)

    piped = place.node("from-pipe")
    exported = place.run("store", "export", data, "-").stdout.encode()
    place.run("store", "verify", "-", given=exported[: len(exported) // 2], code=1)
    place.run("store", "import", windows_path(piped.data), "-", given=exported)
    check_opens(place, piped, writer)

    place.run("store", "compact", data)
    after = inspect(place, node)
    ((old,), (new,)) = (before["generations"], after["generations"])
    that(new["name"] > old["name"] and after["kinds"] == before["kinds"], f"{before} has become {after}")
    check_opens(place, node, writer)
    check_no_copies_are_left(place)


def an_import_adds_to_data_only_with_merge(place):
    node, writer = with_data(place)
    other = place.started("other")
    own = filled(other, "own")
    node.stop()
    other.stop()
    place.run("store", "export", windows_path(node.data), "backup.jsonl")
    place.run("store", "import", windows_path(other.data), "backup.jsonl", code=1, words=["--merge"])
    place.run("store", "import", "--merge", windows_path(other.data), "backup.jsonl")
    check_opens(place, other, writer, own)


def the_store_commands_read_beside_a_running_node(place):
    node, writer = with_data(place)
    data, backup = windows_path(node.data), place.folder / "backup.jsonl"
    that(inspect(place, node)["inUse"], "inspect doesn't notice the node")
    place.run("store", "verify", data, words=["sound"])
    place.run("store", "export", data, windows_path(backup))
    place.run("store", "compact", data, code=1, words=[IN_USE])
    place.run("store", "import", "--merge", data, windows_path(backup), code=1, words=[IN_USE])
    check_imports(place, "copy", backup, writer)
    later = filled(node, "later")
    node.kill()
    check_opens(place, node, writer, later)
    check_no_copies_are_left(place)


def an_sql_dump_is_preloaded_and_applied(place):
    dump = place.folder / "dump.sql"
    dump.write_bytes(DUMP.encode())
    preloaded = place.node("preloaded")
    address = ["--bind=127.0.0.1", f"--port={preloaded.port}"]
    preloaded.run([place.windows, *address, "--preload", windows_path(dump)], plain_variables())
    eventually(preloaded.check_ready)
    preloaded.kill()
    start([preloaded], place.windows)
    that(texts(preloaded) == DUMPED, f"the preloaded node has {texts(preloaded)}")

    # Editors on Windows often begin a file with a byte order mark.
    dump.write_bytes(DUMP.encode("utf-8-sig"))
    node = place.started()
    place.run("configs", "apply", windows_path(dump), server(node), "--yes")
    that(texts(node) == DUMPED, f"the node has {texts(node)}")


def configurations_are_pulled_planned_and_applied(place):
    node = place.started()
    wanted = {"orders.yaml": "currency: EUR\n", "配置.txt": ODD_TEXT, "lines.txt": "one\r\ntwo\n", "old.txt": "old"}
    for name, text in wanted.items():
        publish(node, f"SHOP/{name}", text)
    folder = place.folder / "configs"
    both = [windows_path(folder), server(node)]
    place.run("configs", "pull", *both, words=["4 new"])
    pulled = {file.name: file.read_bytes().decode() for file in (folder / "SHOP").iterdir()}
    that(pulled == wanted, f"the folder has {pulled}")
    place.run("configs", "check", windows_path(folder))
    place.run("configs", "diff", *both, words=["4 unchanged"])

    changes = {"orders.yaml": "currency: CNY\n", "new.json": "{}"}
    for name, text in changes.items():
        (folder / "SHOP" / name).write_text(text)
    (folder / "SHOP/old.txt").unlink()
    place.run("configs", "diff", *both, "--prune", code=1, words=["1 new, 1 changed, 1 removed", "SHOP/new.json"])
    that(texts(node) == wanted, "a plan has changed the node")
    place.run("configs", "apply", *both, "--prune", "--yes")
    del wanted["old.txt"]
    that(texts(node) == {**wanted, **changes}, f"the node has {texts(node)}")

    # This pull replaces a text and the manifest, and removes a file.
    publish(node, "SHOP/orders.yaml", "currency: USD\n")
    node.call("DELETE", "cs/configs", group="SHOP", dataId="lines.txt")
    place.run("configs", "pull", *both, "--prune", "--yes", words=["1 changed, 1 removed"])
    place.run("configs", "diff", *both, "--prune", words=["3 unchanged"])
    files = {file.relative_to(folder).as_posix() for file in folder.rglob("*") if file.is_file()}
    that(files == {".metadata.yml", *(f"SHOP/{name}" for name in texts(node))}, f"the folder has {files}")


def a_pull_refuses_keys_that_windows_cannot_store(place):
    node = place.started()
    for number, (paths, name) in enumerate(UNSTORABLE):
        namespace = f"case{number}"
        node.call("POST", "console/namespaces", customNamespaceId=namespace, namespaceName=namespace)
        for path in ("A/plain.txt", *paths):
            publish(node, path, f"text: {path}", namespace)
        pull = ["configs", "pull", namespace, server(node), f"--namespace={namespace}"]
        place.run(*pull, code=2, words=[name])
        written = list((place.folder / namespace).rglob("*"))
        that(not written, f"the refused pull of {paths} has written {written}")
        place.run(*pull, "--only=A/plain.txt", words=["1 new"])


def the_journal_is_read_from_the_node_and_from_its_file(place):
    node = place.started()
    publish(node, "SHOP/配置.txt", "text")
    node.call("POST", "ns/instance", serviceName="orders", ip="127.0.0.1", port=1)
    words = ["node started", "SHOP/配置.txt created", "orders registered: 127.0.0.1:1"]
    home = f"--home={windows_path(node.home)}"
    eventually(lambda: place.run("journal", server(node), words=words))
    eventually(lambda: place.run("journal", home, words=words))
    # The file follows the node with a delay, so it may not reach up to this moment yet.
    at = f"--at={time.time_ns() // 1_000_000}"
    eventually(lambda: place.run("journal", home, "--service=orders", at, words=["127.0.0.1:1"]))
    node.stop()
    place.run("journal", home, words=[*words, "node stopped"])
    node.check_log()


def a_node_is_migrated_to_another(place):
    old, writer = with_data(place)
    new = place.node("new")
    migrate = ["migrate", f"--from=http://127.0.0.1:{old.port}", f"--home={windows_path(new.home)}"]
    place.run(*migrate, words=["Copied"])
    place.run(*migrate, code=3)
    start([new], place.windows)
    new.check_undamaged()
    writer.check(new)
    place.run(*migrate, "--verify")
    publish(old, "SHOP/late.txt", "text")
    place.run(*migrate, "--verify", code=1, words=["late.txt"])


def the_pages_of_the_console_answer(place):
    node = place.started()
    publish(node, "SHOP/orders.yaml", "currency: EUR")
    node.call("POST", "ns/instance", serviceName="payments", ip="127.0.0.1", port=4321)
    shows = {
        "": "Overview",
        **dict.fromkeys(PAGES, "</html>"),
        "services": "payments",
        "configurations": "orders.yaml",
        "service?serviceName=payments": "4321",
        "configuration?dataId=orders.yaml&group=SHOP": "orders.yaml",
        "configuration?dataId=orders.yaml&group=SHOP&part=history": "orders.yaml",
    }
    files = set()
    for address, text in shows.items():
        page = node.send("GET", f"/nacos/{address}")
        that(text in page, f"the page `{address}` doesn't show {text}")
        files.update(re.findall(r'(?:href|src)="([\w./]+\.(?:css|js|svg)\b[^"]*)"', page))
    that(len(files) >= 3, f"the pages only use {files}")
    for file in files:
        that(node.send("GET", f"/nacos/{html.unescape(file)}"), f"{file} is empty")
    node.check_log()


def backups_are_written_verified_and_removed(place):
    folder = place.folder / "备份 of nacre"
    # A backslash begins an escape in a file of properties.
    setting = windows_path(folder).replace("\\", "\\\\")
    node, writer = with_data(place, f"nacre.backup.dir={setting}\nnacre.backup.every-ms=200\nnacre.backup.keep=2\n")
    seen = set()

    def check_latest_has(text):
        latest = max(folder.glob("*.jsonl"), key=lambda file: file.stem[-6:], default=None)
        that(latest and text in latest.read_text(), f"no backup has {text}")
        seen.add(latest)
        return latest

    for number in range(5):
        publish(node, f"SHOP/number{number}.txt", "text")
        latest = eventually(check_latest_has, f"number{number}.txt")
    # The last backup before midnight stays too.
    days = len({file.name.partition("T")[0] for file in seen})
    eventually(lambda: that(len(list(folder.iterdir())) <= 1 + days, f"the backups are {list(folder.iterdir())}"))
    that(node.metric("nacre_backup_failures_total") == 0, "a backup has failed")
    that(node.metric("nacre_backup_verified_timestamp_seconds") > 0, "no backup is verified")
    check_imports(place, "restored", latest, writer)
    node.stop()
    node.check_log("nacre.backup.dir is on the same disk")


@contextlib.contextmanager
def owned(place, name):
    """Yields a node that runs with `--owned`, and what it has printed about itself."""
    node = place.node(name)
    printed = node.home / "printed.json"
    with printed.open("w") as output, node.log.open("w") as log:
        streams = {"stdin": subprocess.PIPE, "stdout": output, "stderr": log}
        node.process = subprocess.Popen([place.windows, "--owned"], cwd=node.home, env=plain_variables(), **streams)
    with node.process.stdin:
        eventually(lambda: that(printed.read_text().endswith("\n"), "the node has printed no line"))
        about = json.loads(printed.read_text())
        node.port = about["port"]
        yield node, about


def an_owned_node_ends_with_its_input(place):
    with owned(place, "node") as (node, _):
        node.check_ready()
        stop_health_checks(node)
        writer = filled(node)
        that(node.process.poll() is None, "the node has ended while its input was open")
    node.wait_stopped()
    (node.port,) = free_ports(1)
    start([node], place.windows)
    node.check_undamaged()
    writer.check(node)


def a_second_node_on_the_same_folder_is_refused(place):
    with owned(place, "first") as (node, about):
        stop_health_checks(node)
        writer = filled(node)
        second = ["--bind=127.0.0.1", f"--port={free_ports(1)[0]}"]
        # Windows takes both names for the same folder.
        for data in (windows_path(node.data), windows_path(node.home / "DATA")):
            place.run(*second, f"--data-dir={data}", code=1, words=[f"{IN_USE} (process {about['pid']})"])
        writer.check(node)
        filled(node, "later").check(node)
        node.check_log()


def a_second_node_on_the_same_port_is_refused(place):
    node, writer = with_data(place)
    second = place.node("second")
    flags = ["--bind=127.0.0.1", f"--port={node.port}"]
    place.run(*flags, cwd=second.home, code=1, words=[f"127.0.0.1:{node.port} {IN_USE}"])
    writer.check(node)


def drill_and_bench_refuse_clearly(place):
    drill = ["drill", server(place.node()), "--start=echo started > started.txt"]
    for arguments in (drill, ["bench"]):
        done = subprocess.run(
            [place.windows, *arguments], cwd=place.folder, capture_output=True, text=True, timeout=LIMIT_S, check=False
        )
        is_clear = len(done.stderr.splitlines()) == 1 and re.search("Windows|Linux", done.stderr)
        that(done.returncode != 0 and not done.stdout and is_clear, f"{arguments[0]} has ended with {done}")
    that(not (place.folder / "started.txt").exists(), "the drill has run its command")


def paths_may_have_a_drive_spaces_and_chinese_letters(place):
    home = "C:\\Program Files\\注册 中心 #1 100%"
    node = place.node(place.wine.drive_c / "Program Files/注册 中心 #1 100%", "nacre.data-dir=数据 store\n")
    node.data = node.home / "数据 store"
    # The working directory is on another drive.
    with node.log.open("w") as log:
        command = [place.windows, f"--home={home}", "--bind=127.0.0.1", f"--port={node.port}"]
        node.process = subprocess.Popen(command, cwd=place.folder, env=plain_variables(), stdout=log, stderr=log)
    eventually(node.check_ready)
    stop_health_checks(node)
    writer = filled(node)
    publish(node, "商店/配置.txt", "text")
    place.run("configs", "pull", f"{home}\\配置 files", server(node), "--only=商店/*")
    that((node.home / "配置 files/商店/配置.txt").exists(), "the pull has written its file elsewhere")
    place.run("configs", "diff", f"{home}/配置 files/", server(node), words=["1 unchanged"])
    node.stop()
    that((node.data / "CURRENT").exists() and (node.home / "logs/nacos.log").exists(), "the files lie elsewhere")
    that(not list(place.folder.iterdir()), "the node has written to its working directory")

    place.run("journal", f"--home={home}", "--kind=configuration", words=["public/writer/"])
    for data in (f"{home}\\数据 store\\", f"{home}\\数据 store".replace("\\", "/"), f"\\\\?\\{home}\\数据 store"):
        place.run("store", "verify", data, words=["sound"])
    place.run("store", "compact", f"--home={home}")
    place.run("store", "export", f"{home}\\数据 store", f"{home}\\备份 1.jsonl")
    check_imports(place, "副本 2", node.home / "备份 1.jsonl", writer)
    check_opens(place, node, writer)


STORIES = [
    the_store_commands_work_on_a_stopped_node,
    an_import_adds_to_data_only_with_merge,
    the_store_commands_read_beside_a_running_node,
    an_sql_dump_is_preloaded_and_applied,
    configurations_are_pulled_planned_and_applied,
    a_pull_refuses_keys_that_windows_cannot_store,
    the_journal_is_read_from_the_node_and_from_its_file,
    a_node_is_migrated_to_another,
    the_pages_of_the_console_answer,
    backups_are_written_verified_and_removed,
    an_owned_node_ends_with_its_input,
    a_second_node_on_the_same_folder_is_refused,
    a_second_node_on_the_same_port_is_refused,
    drill_and_bench_refuse_clearly,
    paths_may_have_a_drive_spaces_and_chinese_letters,
]
