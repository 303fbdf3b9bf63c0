"""What the kit does differently on Windows, and what it does for the sake of Windows. These tests run on any system."""

import os
import shutil
import sys
import time
from pathlib import Path
from subprocess import DEVNULL

import pytest
from pytest_nacre import NacreError, Node, _program
from pytest_nacre._process import Process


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
        found = _program.environment(platform)
    assert set(found) == passed


def test_the_program_for_windows_ends_in_exe(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    package, on_path = tmp_path / "package", tmp_path / "path"
    monkeypatch.setattr(_program, "__file__", str(package / "_program.py"))
    monkeypatch.setenv("PATH", str(on_path))
    monkeypatch.setenv("NACRE_PROGRAM", "")
    for folder in (package, on_path):
        folder.mkdir()
        (folder / "nacre").touch(0o755)
    with pytest.raises(NacreError, match="has the program nacre.exe; set NACRE_PROGRAM"):
        _program.find_program("win32")
    for folder in (on_path, package):
        (folder / "nacre.exe").touch(0o755)
        assert _program.find_program("win32") == str(folder / "nacre.exe")
    for given in ("nacre", "nacre.exe", on_path / "nacre", on_path / "nacre.exe"):
        monkeypatch.setenv("NACRE_PROGRAM", str(given))
        assert _program.find_program("win32") == str(on_path / "nacre.exe")


def test_a_late_answer_is_not_taken_for_the_next(tmp_path: Path) -> None:
    got, gate = tmp_path / "got", tmp_path / "gate"
    echo = """if True:
        import os, sys, time
        for line in sys.stdin:
            with open(sys.argv[1], "a") as got:
                got.write(line)
            while not os.path.exists(sys.argv[2]):
                time.sleep(0.01)
            print(line.strip(), flush=True)
    """
    process = Process([sys.executable, "-c", echo, str(got), str(gate)], os.environ, DEVNULL)
    while not got.exists():
        assert process.ask("late", 0.1) is None
    assert process.ask("given up before its turn", 0.1) is None
    gate.touch()
    assert process.ask("next", 60).strip() == "next"
    assert got.read_text().split() == ["late", "next"]
    process.end()
    assert process.ask("after the end", 60) == ""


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
