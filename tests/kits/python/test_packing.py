"""What conf/pack-kits makes of the programs of each platform. The programs are made-up headers."""

import os
import runpy
import struct
import subprocess
import sys
from pathlib import Path
from zipfile import ZipFile

import pytest

PACK_KITS = os.environ["PACK_KITS"]
platform_tag = runpy.run_path(PACK_KITS)["platform_tag"]


def mach_o(major: int, minor: int = 0, kind: int = 0x32) -> bytes:
    """Returns a header with two commands: a UUID, and the oldest macOS beside a newer SDK."""
    commands = struct.pack("<2I16x6I", 0x1B, 24, kind, 24, 1, major << 16 | minor << 8, 26 << 16, 0)
    return struct.pack("<8I", 0xFEEDFACF, 0x0100000C, 0, 2, 2, len(commands), 0, 0) + commands


def name_on(platform: str) -> str:
    return "nacre.exe" if platform.endswith("-windows") else "nacre"


def folder_with(program: bytes, platform: str, parent: Path) -> Path:
    folder = parent / platform
    folder.mkdir()
    (folder / name_on(platform)).touch(0o755)
    (folder / name_on(platform)).write_bytes(program)
    (folder / "LICENCES").write_text(platform)
    return folder


PLATFORMS = [
    ("x86_64-linux", b"\x7fELF\0GLIBC_2.34\0GLIBC_2.4\0", "manylinux_2_34_x86_64"),
    ("aarch64-linux", b"\x7fELF", "manylinux_2_17_aarch64"),
    ("aarch64-macos", mach_o(11), "macosx_11_0_arm64"),
    ("x86_64-windows", b"MZ", "win_amd64"),
]


@pytest.mark.parametrize(
    ("platform", "program", "tag"), [*PLATFORMS, ("aarch64-macos", mach_o(13, 3), "macosx_14_0_arm64")]
)
def test_a_tag_names_the_oldest_system(platform: str, program: bytes, tag: str, tmp_path: Path) -> None:
    assert platform_tag(folder_with(program, platform, tmp_path)) == tag


@pytest.mark.parametrize(
    ("platform", "program", "message"),
    [
        ("riscv64-linux", b"\x7fELF", "is not named after a platform"),
        ("x86_64-windows", b"\x7fELF", "is no program for windows"),
        ("aarch64-macos", mach_o(11, kind=0x24), "names no oldest macOS"),
    ],
)
def test_a_wrong_folder_is_refused(platform: str, program: bytes, message: str, tmp_path: Path) -> None:
    with pytest.raises(ValueError, match=message):
        platform_tag(folder_with(program, platform, tmp_path))


@pytest.mark.maven
def test_each_wheel_holds_one_program_and_the_jar_all(tmp_path: Path) -> None:
    folders = [folder_with(program, platform, tmp_path) for platform, program, _ in PLATFORMS]
    subprocess.run([sys.executable, PACK_KITS, tmp_path / "to", *folders], check=True)
    (jar_file,) = tmp_path.glob("to/*.jar")
    for platform, program, tag in PLATFORMS:
        (wheel_file,) = tmp_path.glob(f"to/*-py3-none-{tag}.whl")
        with ZipFile(wheel_file) as wheel, ZipFile(jar_file) as jar:
            (packed,) = [file for file in wheel.infolist() if file.filename.startswith("pytest_nacre/nacre")]
            assert (packed.filename, wheel.read(packed)) == (f"pytest_nacre/{name_on(platform)}", program)
            assert packed.external_attr >> 16 & 0o111
            assert wheel.read("pytest_nacre/LICENCES").decode() == platform
            assert jar.read(f"nacre/junit/{platform}/{name_on(platform)}") == program
