"""The story of configuration clients, which shares its server and its kill with another story:

    python3 -B tests/interop/witness/configs.py [FLAG...] PORT PROGRAM... --beside STORY...

The clients read, publish, remove and listen, in a named namespace and in the default one. Then STORY runs, and its
lines are passed on. When it has had the server killed and started again, the texts must still be there, and the
listeners must hear of later changes and of nothing else.

    --cas            The client has compare-and-set.
    --changes        The client can tell a listener which properties of a text have changed.
    --only-updates   The client tells its listeners neither of a creation nor of a removal.
    --short-texts    Some versions of the client label their UTF-8 as GBK, so it also publishes SHORT_TEXTS.

PROGRAM contains the real clients, and gets the port and a group as its last arguments. It reads one command a line: a
namespace, a word and a JSON object. It has one client for each namespace. If the line begins with a blank, the client
has no namespace in its settings.

    interop read {"dataId": "a"}                               returns the text; null or "" if there is none
    interop publish {"dataId": "a", "text": "b"}               returns true, like the following ones
    interop cas {"dataId": "a", "text": "c", "md5": "92e.."}   returns false if the MD5 is not that of the present text
    interop remove {"dataId": "a"}
    interop listen {"dataId": "a"}
    interop changes {"dataId": "a"}                            listens too, and gets the changed properties as its TEXT

It prints `{"result": ...}` or `{"error": "..."}` for each command, and `{"notified": [NAMESPACE, DATA_ID, TEXT]}`
for each call of a listener. It ends when its input ends.
"""

import argparse
import asyncio
import hashlib
import os
import re
import sys
import time
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import urlopen

import server
from checks import Checks, Failure, that
from program import MAX_LINE_BYTES, Program

# The client for Java 3 sends `public` for the default namespace, and the requests of this script send an empty name.
NAMESPACES = ("interop", "")
GROUP = "INTEROP_GROUP"
# The clients listen to the first three. Clients keep a copy of what they have read, so they read LARGE only after the
# restart, when it can only come from the server.
CHANGING, CREATED, ABSENT, PLAIN, LARGE = "changing.yaml", "created.json", "absent", "plain:1.0", "large.txt"
TYPED = "typed"
# The npm package nacos 2.6.0 writes its forms in UTF-8, but labels them `charset=GBK`. The UTF-8 of the first and the
# last two texts is valid GBK too, so a server that follows the label stores other characters without an error. The
# UTF-8 of the second text is not valid GBK.
SHORT_TEXTS = {
    "two_chinese_characters": "title=订单",
    "three_chinese_characters": "title=订单表",
    "umlaut": "city=Zürich",
    "rare_letter": "city=București",
}

REQUEST_LIMIT_S = 30
# A long poll ends after 29.5 s, and clients over gRPC compare their texts once a minute or less often. So only a
# notification arrives within this time.
TOLD_LIMIT_S = 20
# After a restart, the client for Rust listens again at its next comparison.
RETURN_LIMIT_S = 75
# The client for Go 2 loses a notification that arrives while it handles the one before.
PAUSE_S = 1


def text(namespace, version):
    return f' version {version} in "{namespace}"\r\nGrüße, 你好 🦪 & a=b {{c}} 50% + %41\\\r\n\tlast\n\r\n'


def large_text(namespace):
    """Returns about 100 KiB. The client for Python 0.1 sends them in the query, where they take twice as much."""
    return "".join(text(namespace, line) for line in range(1400))


def short(value):
    return repr(value)[:300]


class Story:
    def __init__(self, flags):
        self.flags = flags
        self.checks = Checks()
        self.program = Program()
        self.killed_at = None

    async def run(self, beside):
        await self.program.start([*self.flags.program, str(self.flags.port), GROUP])
        await self.before_kill()
        await self.follow(beside)
        status = await self.program.end()
        self.checks.check("config_program_runs_to_its_end", lambda: that(status == 0, f"its status is {status}"))
        self.checks.totals()
        return self.checks.failed == 0

    async def follow(self, command):
        """Runs the other story, and goes on with this one when the server is started again."""
        pipe = asyncio.subprocess.PIPE
        other = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, limit=MAX_LINE_BYTES)
        afterwards = None
        while raw := await other.stdout.readline():
            line = raw.decode("utf-8", "replace").rstrip()
            if line == "@kill":
                self.killed_at = time.monotonic()
                await server.kill()
                other.stdin.write(b"done\n")
            elif line == "@start":
                await server.start()
                other.stdin.write(b"done\n")
                afterwards = asyncio.ensure_future(self.after_restart())
            elif not re.fullmatch(r"\d+ passed, \d+ failed", line):
                self.checks.line(line)
        status = await other.wait()
        reason = f"its status is {status}, server restarted: {afterwards is not None}"
        self.checks.check("other_story_succeeds", lambda: that(status == 0 and afterwards, reason))
        if afterwards:
            await afterwards
            self.checks.check("config_listeners_hear_of_nothing_else_since_the_kill", self.heard_only_changes)

    async def before_kill(self):
        await self.step("config_client_listens", self.listen)
        await self.step("config_client_finds_no_text_before_the_first", self.client_reads, PLAIN, None)
        await self.step("config_client_publishes_and_reads_each_byte", self.publish_and_read)
        if self.flags.short_texts:
            for name, content in SHORT_TEXTS.items():
                await self.step(f"config_client_publishes_and_reads_{name}", self.round_trip, name, content)
        if self.flags.cas:
            await self.step("config_client_compares_and_sets", self.compare_and_set)
        await self.step("config_client_removes", self.remove)
        await self.step("config_client_publishes_a_large_text", self.publish_large)
        await self.step("config_change_reaches_the_listener", self.change, CHANGING, 2)
        await self.step("config_is_created_under_a_listener", self.create)
        await self.step("config_change_of_the_new_text_reaches_the_listener", self.change, CREATED, 2)
        if self.flags.changes:
            await self.step("config_event_names_the_changed_properties", self.change_property)

    async def after_restart(self):
        await self.step("config_is_there_at_the_first_answer_after_restart", self.first_answer)
        await self.step("config_change_right_after_restart_reaches_the_listener", self.change_unseen)
        await self.step("config_client_reads_the_texts_after_restart", self.read_all)
        await self.step("config_change_after_restart_reaches_the_listener", self.change, CHANGING, 4)
        if not self.flags.only_updates:
            await self.step("config_removal_reaches_the_listener", self.remove_changing)

    async def step(self, name, body, *arguments):
        """Runs one check in all namespaces. They have the same keys with different texts."""

        async def in_each():
            for namespace in NAMESPACES:
                await body(namespace, *arguments)

        await self.checks.wait_for(name, in_each())

    async def listen(self, namespace):
        await self.operator_publishes(namespace, CHANGING, text(namespace, 1))
        # Some clients only add keys to their long poll when it ends. So the first key is the one that changes first.
        for data_id in (CHANGING, CREATED, ABSENT):
            await self.succeed(namespace, "listen", data_id)
        if self.flags.changes:
            await self.succeed(namespace, "changes", TYPED)

    async def publish_and_read(self, namespace):
        for version in (1, 2):
            await self.round_trip(namespace, PLAIN, text(namespace, version))

    async def round_trip(self, namespace, data_id, content):
        """Publishes a text with the client, and reads it back with the client and by plain HTTP."""
        await self.succeed(namespace, "publish", data_id, text=content)
        await self.client_reads(namespace, data_id, content)
        await self.operator_reads(namespace, data_id, content)

    async def compare_and_set(self, namespace):
        md5 = hashlib.md5(text(namespace, 2).encode()).hexdigest()
        await self.succeed(namespace, "cas", PLAIN, text=text(namespace, 3), md5=md5)
        result = await self.ask(namespace, "cas", PLAIN, text=text(namespace, 4), md5=md5)
        that(result is False, f"an old MD5 gives {result}")
        await self.operator_reads(namespace, PLAIN, text(namespace, 3))

    async def remove(self, namespace):
        await self.succeed(namespace, "remove", PLAIN)
        await self.client_reads(namespace, PLAIN, None)
        await self.operator_reads(namespace, PLAIN, None)

    async def publish_large(self, namespace):
        await self.succeed(namespace, "publish", LARGE, text=large_text(namespace))
        await self.operator_reads(namespace, LARGE, large_text(namespace))

    async def change(self, namespace, data_id, version):
        await self.succeed(namespace, "publish", data_id, text=text(namespace, version))
        await self.hears(namespace, data_id, text(namespace, version), TOLD_LIMIT_S)

    async def create(self, namespace):
        await self.operator_publishes(namespace, CREATED, text(namespace, 1))
        if self.flags.only_updates:
            # The client handles notifications in order. After this one, it has fetched the new text as well.
            await self.change(namespace, CHANGING, "2.1")
        else:
            await self.hears(namespace, CREATED, text(namespace, 1), TOLD_LIMIT_S)

    async def change_property(self, namespace: str) -> None:
        """The client chooses its parser by the type in the answer. Up to 1.4.1, that header must be spelled exactly."""
        for content, changed in (("a=1\nb=1", {"a": "1", "b": "1"}), ("a=1\nb=2", {"b": "2"})):
            await self.operator_publishes(namespace, TYPED, content, type="properties")
            await self.hears(namespace, TYPED, changed, TOLD_LIMIT_S)

    async def first_answer(self, namespace):
        end = time.monotonic() + REQUEST_LIMIT_S
        while True:
            try:
                return await self.operator_reads(namespace, CREATED, text(namespace, 2))
            except (OSError, HTTPException) as error:
                # The server may refuse connections or be unavailable, but it must not deny the text.
                that(time.monotonic() < end, repr(error))
                await asyncio.sleep(0.01)

    async def change_unseen(self, namespace):
        """Changes a text without the client, which may not have connected again yet."""
        await self.operator_publishes(namespace, CHANGING, text(namespace, 3))
        if namespace == NAMESPACES[-1]:
            for each in NAMESPACES:
                await self.hears(each, CHANGING, text(each, 3), RETURN_LIMIT_S)

    async def read_all(self, namespace):
        await self.client_reads(namespace, LARGE, large_text(namespace))
        await self.client_reads(namespace, CREATED, text(namespace, 2))
        await self.client_reads(namespace, PLAIN, None)

    async def remove_changing(self, namespace):
        await self.succeed(namespace, "remove", CHANGING)
        await self.hears(namespace, CHANGING, None, TOLD_LIMIT_S)

    def heard_only_changes(self):
        for namespace in NAMESPACES:
            wanted = [(CHANGING, text(namespace, 3)), (CHANGING, text(namespace, 4))]
            if not self.flags.only_updates:
                wanted.append((CHANGING, None))
            heard = self.heard(namespace, self.killed_at)
            that(heard == wanted, f"the listeners in {namespace!r} heard {heard}")

    def heard(self, namespace, since):
        events = self.program.notified_since(since)
        return [(data_id, told or None) for place, data_id, told in events if place == namespace]

    async def hears(self, namespace, data_id, wanted, limit_s):
        end = time.monotonic() + limit_s
        while dict(heard := self.heard(namespace, 0)).get(data_id, "nothing") != wanted:
            that(time.monotonic() < end, f"the listeners in {namespace!r} heard {heard} (waited {limit_s} s)")
            await asyncio.sleep(0.02)
        # The next change in this namespace comes after those in all others.
        if namespace == NAMESPACES[-1]:
            await asyncio.sleep(PAUSE_S)

    async def ask(self, namespace, command, data_id, **more):
        answer = self.program.send(namespace, command, {"dataId": data_id, **more})
        return (await asyncio.wait_for(answer, REQUEST_LIMIT_S))["result"]

    async def succeed(self, namespace, command, data_id, **more):
        result = await self.ask(namespace, command, data_id, **more)
        that(result is True, f"{command} of {data_id} in {namespace!r} gives {result}")

    async def client_reads(self, namespace, data_id, wanted):
        got = await self.ask(namespace, "read", data_id) or None
        that(got == wanted, f"the client reads {short(got)} for {data_id}, not {short(wanted)}")

    async def operator_reads(self, namespace, data_id, wanted):
        got = await asyncio.to_thread(self.request, namespace, data_id)
        that(got == wanted, f"the server has {short(got)} for {data_id}, not {short(wanted)}")

    async def operator_publishes(self, namespace, data_id, content, **more):
        form = urlencode({"content": content, **more}).encode()
        answer = await asyncio.to_thread(self.request, namespace, data_id, form)
        that(answer == "true", f"the publication of {data_id} is answered {answer}")

    def request(self, namespace, data_id, form=None):
        """Sends a GET, or a POST if there is a form. Returns the answer's text, or None for the status 404."""
        query = urlencode({"tenant": namespace, "group": GROUP, "dataId": data_id, **server.login()})
        url = f"http://127.0.0.1:{self.flags.port}/nacos/v1/cs/configs?{query}"
        try:
            with urlopen(url, form, REQUEST_LIMIT_S) as answer:
                return answer.read().decode()
        except HTTPError as error:
            if error.code == 404:
                return None
            if error.code == 503:
                raise
            raise Failure(f"{data_id} in {namespace!r}: {error.code} {error.read()}") from error


def main():
    split = sys.argv.index("--beside")
    beside = sys.argv[split + 1 :]
    # The earlier release that serves before an upgrade stores no configurations.
    if os.environ.get("INTEROP_FIRST_SERVER_BIN"):
        os.execvp(beside[0], beside)
    parser = argparse.ArgumentParser()
    parser.add_argument("--cas", action="store_true")
    parser.add_argument("--changes", action="store_true")
    parser.add_argument("--only-updates", action="store_true")
    parser.add_argument("--short-texts", action="store_true")
    parser.add_argument("port", type=int)
    parser.add_argument("program", nargs=argparse.REMAINDER)

    async def tell():
        return await Story(parser.parse_args(sys.argv[1:split])).run(beside)

    return 0 if asyncio.run(tell()) else 1


if __name__ == "__main__":
    sys.exit(main())
