"""What the kit does differently on Windows, and what it does for the sake of Windows. These tests run on any system."""

import os
import shutil
import sys
import time
from pathlib import Path
from subprocess import PIPE, Popen

import pytest
from pytest_nacre import NacreError, Node, node


@pytest.mark.parametrize(
    ("platform", "passed"),
    [("linux", {"TZ"}), ("darwin", {"TZ"}), ("win32", {"TZ", "SYSTEMROOT", "TEMP", "TMP"})],
)
def test_a_node_gets_only_the_variables_of_its_system(
    platform: str, passed: set[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    variables = dict.fromkeys(["TZ", "SYSTEMROOT", "TEMP", "TMP", "SERVER_PORT"], "1")
    with monkeypatch.context() as patch:
        patch.setattr(os, "environ", variables)
        found = node._environment(platform)
    assert set(found) == passed


def test_the_program_for_windows_ends_in_exe(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    package, on_path = tmp_path / "package", tmp_path / "path"
    monkeypatch.setattr(node, "__file__", str(package / "node.py"))
    monkeypatch.setenv("PATH", str(on_path))
    monkeypatch.setenv("NACRE_PROGRAM", "")
    for folder in (package, on_path):
        folder.mkdir()
        (folder / "nacre").touch(0o755)
    with pytest.raises(NacreError, match="has the program nacre.exe; set NACRE_PROGRAM"):
        node._find_program("win32")
    for folder in (on_path, package):
        (folder / "nacre.exe").touch(0o755)
        assert node._find_program("win32") == str(folder / "nacre.exe")
    for given in ("nacre", "nacre.exe", on_path / "nacre", on_path / "nacre.exe"):
        monkeypatch.setenv("NACRE_PROGRAM", str(given))
        assert node._find_program("win32") == str(on_path / "nacre.exe")


def test_the_wait_for_a_silent_program_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(node, "START_LIMIT_S", 0.1)
    with Popen([sys.executable, "-c", "import sys; sys.stdin.read()"], stdin=PIPE, stdout=PIPE) as silent:
        assert node._first_line(silent) is None
        silent.kill()
        silent.communicate()


def test_a_folder_with_an_open_file_goes_when_the_run_ends(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pathlib, shutil, sys
        FILES = []

        def test_keeps_a_file_open(nacre):
            FILES.append((nacre.home / "stderr.log").open())
            pathlib.Path("found").write_bytes(bytes(nacre.home))
            # Only Windows refuses the removal by itself.
            if sys.platform != "win32":
                shutil.rmtree = lambda *_, **__: None
            nacre.close()
            assert nacre.home.exists()
    """)
    pytester.runpytest_subprocess().assert_outcomes(passed=1)
    home = Path(os.fsdecode(Path("found").read_bytes()))
    end = time.monotonic() + 30
    while home.exists():
        assert time.monotonic() < end
        time.sleep(0.05)


def test_paths_may_have_spaces_and_chinese(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    folder = tmp_path / "张 三 & Co"
    shutil.copytree(Path(__file__).parent.parent / "data/configs", folder / "配置")
    (folder / "配置/DEFAULT_GROUP/订单.yaml").write_text("a: 1")
    monkeypatch.setattr("tempfile.tempdir", str(folder))
    with Node(preload=folder / "配置") as nacre:
        nacre.restart()
        assert "订单.yaml created" in nacre.journal()
    assert not nacre.home.exists()
