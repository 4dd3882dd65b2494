"""Runs a command under the restrictions of a systemd unit: as_unit.py UNIT COMMAND...

It needs root, and systemd's files, but no running systemd. The user and the mounts stay as they are.
A forbidden system call kills the process, so that a test notices it even if its error is ignored.
"""

import ctypes
import errno
import mmap
import os
import socket
import subprocess
import sys

ALLOW, FAIL, KILL = 0x7FFF0000, 0x50000, 0x80000000
EQUAL, MASKED_EQUAL = 4, 7
PR_CAPBSET_DROP = 24

seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p


class Comparison(ctypes.Structure):
    _fields_ = [("arg", ctypes.c_uint), ("op", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64)]


def setting(name):
    with open(sys.argv[1]) as unit:
        return [word for line in unit if line.startswith(name + "=") for word in line.split("=")[1].split()]


def system_calls(names):
    """Expands groups such as @system-service."""
    calls = {name for name in names if name[0] not in "@#"}
    if groups := [name for name in names if name[0] == "@"]:
        listing = subprocess.check_output(["systemd-analyze", "syscall-filter", *groups], text=True)
        calls |= system_calls([line.strip() for line in listing.splitlines() if line.startswith(" ")])
    return calls


def load_filter(default, rules):
    """Each rule is an action, a system call, and conditions on its arguments. Sets NoNewPrivileges."""
    context = ctypes.c_void_p(seccomp.seccomp_init(default))
    for action, name, *conditions in rules:
        number = seccomp.seccomp_syscall_resolve_name(name.encode())
        # systemd also lists the calls of other architectures.
        if number >= 0:
            array = (Comparison * len(conditions))(*conditions)
            assert seccomp.seccomp_rule_add_array(context, action, number, len(array), array) == 0, name
    assert seccomp.seccomp_load(context) == 0


allowed = system_calls(setting("SystemCallFilter"))
families = [getattr(socket, name) for name in setting("RestrictAddressFamilies")]
denied = [(KILL, "socket", (0, EQUAL, family)) for family in range(64) if family not in families]
if setting("MemoryDenyWriteExecute") == ["yes"]:
    for call, bits in ("mmap", mmap.PROT_WRITE | mmap.PROT_EXEC), ("mprotect", mmap.PROT_EXEC):
        denied.append((KILL, call, (2, MASKED_EQUAL, bits, bits)))
if setting("RestrictNamespaces") == ["yes"]:
    denied += [(FAIL | errno.ENOSYS, "clone3"), (KILL, "unshare"), (KILL, "setns")]
if not setting("CapabilityBoundingSet"):
    for capability in range(64):
        ctypes.CDLL(None).prctl(PR_CAPBSET_DROP, capability, 0, 0, 0)
os.umask(int(setting("UMask")[0], 8))
load_filter(ALLOW, denied)
load_filter(KILL, [(ALLOW, name) for name in allowed])
os.execvp(sys.argv[2], sys.argv[2:])
