#!/usr/bin/env python3
"""Checks that kraft-node links and serves without Lua 5.1, and refuses scripts by name.

    Tests/Checks/Systems/without_lua.py BUILD_FOLDER

Only CKraftLua knows whether Lua is there. So this compiles it again, and links it with the other
objects that the build has left.
"""

import shlex
import socket
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "scripts"))

from kraft_cluster import HOST, TIMEOUT_SECONDS, Cluster, Processes, expect, run

SHIM = ROOT / "CSources/CKraftLua"
LINK_SECONDS = 900


def link(build, folder):
    compile_shim = ["clang", "-c", "-fPIC", "-Wall", "-Wextra", "-Werror", f"-I{SHIM}/include"]
    compile_shim += SHIM.glob("*.c")
    # First without any Lua, and then with the header of another version.
    run(*compile_shim, cwd=folder)
    (folder / "lua.h").write_text("#define LUA_VERSION_NUM 504\n")
    run(*compile_shim, "-I.", cwd=folder)
    objects = shlex.split((build / "kraft-node.product/Objects.LinkFileList").read_text())
    others = (shlex.quote(path) for path in objects if "/CKraftLua.build/" not in path)
    (folder / "objects.txt").write_text("\n".join(others))
    run(
        "swiftc", f"@{folder}/objects.txt",
        *folder.glob("*.o"), *run("pkg-config", "--libs", "libuv", "libxxhash", "openssl").split(),
        "-use-ld=lld", "-Xlinker", "--defsym=main=kraft_node_main", "-o", folder / "kraft-node",
        seconds=LINK_SECONDS,
    )
    expect("liblua" not in run("ldd", folder / "kraft-node"), "the node needs no library of Lua")
    return folder / "kraft-node"


def ask(port, *words):
    command = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
    with socket.create_connection((HOST, port), TIMEOUT_SECONDS) as connection:
        connection.sendall(command.encode())
        return connection.makefile().readline().strip()


def main(build):
    if sys.platform != "linux":
        print("skipped: it links the node as SwiftPM does on Linux")
        sys.exit(77)
    with Processes() as processes:
        flags = ["--groups", "1", "--redis", processes.address("redis")]
        cluster = Cluster(processes, link(build, processes.folder), flags, founders=[1])
        cluster.start(1)
        cluster.wait_until_ready()
        port = processes.port("redis")
        script = "return redis.call('incr', KEYS[1])"
        for command in (["EVAL", script, "1", "count"], ["SCRIPT", "LOAD", script]):
            answer = ask(port, *command)
            is_named = answer.startswith("-ERR") and "install Lua 5.1" in answer
            expect(is_named, f"{command[0]} is refused with the remedy: {answer}")
        expect(ask(port, "INCR", "count") == ":1", "commands work, and the script had no effect")
        print(f"without Lua: {answer}")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
