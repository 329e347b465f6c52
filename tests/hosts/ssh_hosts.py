"""Machines that ``SSHCluster`` can log in to: network namespaces, each with its own sshd, directory and clocks."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
from pathlib import Path

from .dask_hosts import NUMBERS, DaskHosts, wait_for

ROOT = Path(__file__).parents[2]
SSHD = shutil.which("sshd") or shutil.which("sshd", path="/usr/sbin")

CLOCK_OFFSETS_S = {"h1": 0, "h2": 5000, "h3": 90_000, "h4": 40}
"""By how much the monotonic and the wall clock of each machine are ahead of the notebook's."""

SSHD_CONFIG = """
ListenAddress 10.77.7.{number}:22
HostKey {root}/host_key
AuthorizedKeysFile {root}/user_key.pub
PidFile none
PasswordAuthentication no
UsePAM no
StrictModes no
SetEnv HOME={home} TMPDIR={home}/tmp PYTHONPATH={home}
"""

# A time namespace shifts only the monotonic clock.
WALL_CLOCK = """
import time
real = time.time
time.time = lambda: real() + {offset_s}
"""


def cells_of(page: str) -> list[str]:
    """Return the Python examples of a page, with the addresses of these hosts instead of the manual's."""
    text = (ROOT / page).read_text("utf-8").replace("10.0.0.", "10.77.7.")
    return re.findall(r"```python\n(.*?)```", text, re.DOTALL)


def recipe_with(word: str) -> str:
    """Return the one example of the page on several machines that contains ``word``."""
    (cell,) = [cell for cell in cells_of("docs/protocols/machines.md") if word in cell]
    return cell


class SeparateHosts(DaskHosts):
    """Hosts whose programs have their own ``/run``, host name and clocks, and see no other host's directory."""

    def create(self) -> None:
        for number in NUMBERS:
            host = self.add(number)
            self._ip(host, "route", "add", "default", "dev", "eth0")  # dask finds its own address by this route
            (self._root / host / "tmp").mkdir(parents=True)
            (self._root / host / "sitecustomize.py").write_text(WALL_CLOCK.format(offset_s=CLOCK_OFFSETS_S[host]))

    def boot(self, host: str, *commands: str) -> None:
        """Run shell commands as the system of a host. The last one must keep running."""
        hidden = ["/run", *(str(self._root / other) for other in CLOCK_OFFSETS_S if other != host)]
        mounts = [f"mount -t tmpfs none {shlex.quote(directory)}" for directory in hidden]
        script = " && ".join([*mounts, f"hostname {host}", *commands])
        namespaces = ["unshare", "--mount", "--uts", "--time", f"--monotonic={CLOCK_OFFSETS_S[host]}", "--fork"]
        with open(self._root / f"{host}.log", "ab") as log:
            self._nodes[host] = subprocess.Popen(
                self._inside(host, *namespaces, "sh", "-c", script), stdout=subprocess.PIPE, stderr=log,
                env=self.environment(host), cwd=self._root / host,
            )  # fmt: skip

    def environment(self, host: str) -> dict[str, str]:
        environment = {**super().environment(host), "HOME": str(self._root / host)}
        environment.pop("SSH_AUTH_SOCK", None)
        return environment

    def files_of_gostore(self, *hosts: str) -> list[str]:
        """Return GoStore's directories on these hosts."""
        return [found for found in self.remains(*hosts) if found.startswith("/")]


class SshHosts(SeparateHosts):
    """Hosts that accept a new key, which the notebook's ``~/.ssh`` has together with their own."""

    def start_sshd(self) -> None:
        import asyncssh

        self.create()
        host_key = asyncssh.generate_private_key("ssh-ed25519")
        host_key.write_private_key(self._root / "host_key")
        (self._root / "host_key").chmod(0o600)
        folder = self._root / "h1" / ".ssh"
        folder.mkdir()
        user_key = asyncssh.generate_private_key("ssh-ed25519")
        user_key.write_private_key(folder / "id_ed25519")
        user_key.write_public_key(self._root / "user_key.pub")
        (folder / "known_hosts").write_bytes(b"10.77.7.* " + host_key.export_public_key())
        for number in NUMBERS:
            host = f"h{number}"
            config = self._root / f"{host}.conf"
            config.write_text(SSHD_CONFIG.format(number=number, root=self._root, home=self._root / host))
            self.boot(host, "mkdir /run/sshd", f"exec {SSHD} -D -e -f {shlex.quote(str(config))}")
        for host in CLOCK_OFFSETS_S:
            wait_for(f"the sshd of {host}", lambda host=host: "Server listening" in self.log(host))
