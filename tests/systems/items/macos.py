"""Reads the header of the program for macOS. It is never started.

A Mach-O file begins with a header of 32 bytes. The *load commands* follow, each with its kind and its size. Those that
name a library or the loader have the offset of that name as their third number.
"""

import struct

from nodes import that

PROGRAMS = ["macos"]
MAGIC_64 = 0xFEEDFACF
ARM64 = 0x0100000C
EXECUTABLE = 2
HEADER_BYTES = 32
# These kinds load a library: plainly, weakly, to export it again, lazily, or upward. The last one names the loader.
LOADS = {0xC, 0x80000018, 0x8000001F, 0x20, 0x80000023, 0xE}
ENTRY_POINT = 0x80000028
SIGNATURE = 0x1D
SYSTEM_FOLDERS = ("/usr/lib/", "/System/Library/")


def load_commands(program):
    """Returns the kind and the bytes of each load command of a program for arm64."""
    with program.open("rb") as file:
        magic, processor, _, kind, count, size, _, _ = struct.unpack("<8I", file.read(HEADER_BYTES))
        found = (magic, processor, kind)
        that(found == (MAGIC_64, ARM64, EXECUTABLE), f"{program} is no Mach-O program for arm64: {found}")
        rest = file.read(size)
    commands = []
    for _ in range(count):
        kind, size = struct.unpack_from("<2I", rest)
        commands.append((kind, rest[:size]))
        rest = rest[size:]
    return commands


def it_is_a_signed_program_for_arm64(place):
    kinds = {kind for kind, _ in load_commands(place.programs["macos"])}
    that(ENTRY_POINT in kinds, "the program has no entry point")
    that(SIGNATURE in kinds, "the program has no signature, without which macOS on arm64 doesn't start it")


def it_only_loads_libraries_of_the_system(place):
    names = []
    for kind, command in load_commands(place.programs["macos"]):
        if kind in LOADS:
            (offset,) = struct.unpack_from("<I", command, 8)
            names.append(command[offset:].partition(b"\0")[0].decode())
    print(*(f"   {name}" for name in names), sep="\n")
    that("/usr/lib/libSystem.B.dylib" in names, "the program doesn't load the C library")
    foreign = [name for name in names if not name.startswith(SYSTEM_FOLDERS)]
    that(not foreign, f"a Mac doesn't have {foreign}")


STORIES = [it_is_a_signed_program_for_arm64, it_only_loads_libraries_of_the_system]
