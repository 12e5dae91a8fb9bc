"""Presses Tab in the psql that the argument names, and waits for each completion."""

import os
import pty
import select
import sys

pid, terminal = pty.fork()
if pid == 0:
    os.execvpe(sys.argv[1], [sys.argv[1], "-X"], os.environ | {"TERM": "dumb", "PSQL_HISTORY": os.devnull})


def type_until(keys: str, expected: str) -> None:
    os.write(terminal, keys.encode())
    screen = b""
    while expected.encode() not in screen:
        assert select.select([terminal], [], [], 30)[0], f"{keys!r} gave {screen!r}, without {expected!r}"
        screen += os.read(terminal, 4096)


CLEAR_LINE = "\x15"
type_until("", "gregor=")
type_until("SELECT * FROM tot\t", "totals ")
type_until("WHERE cust\t", "customer ")
type_until(CLEAR_LINE + "\\d public.ord\t", "public.orders ")
type_until(CLEAR_LINE + "SELECT * FROM information_sch\t", "information_schema.")
type_until(CLEAR_LINE + "\\c gre\t", "gregor ")
type_until(CLEAR_LINE + "SHOW search_p\t", "search_path ")
os.write(terminal, (CLEAR_LINE + "\\q\n").encode())
os.waitpid(pid, 0)
