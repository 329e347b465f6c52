"""Runs the README's first two cells on SLURM, cancels a job, and reopens the store in a new allocation.

Run ``python -m tests.hosts.slurm`` as root. It needs Debian's ``slurmctld``, ``slurmd``, ``slurm-client`` and
``munge``, but none of their services. Its own daemons run in network namespaces: the controller beside the notebook on
``h1``, and ``slurmd`` on the three others. All share the store's directory, like a home directory. The dask
cluster is that of the manual's recipe.
"""

from __future__ import annotations

import os
import signal
import sys
import tempfile
from pathlib import Path

from .dask_hosts import WORKERS, wait_for
from .namespaces import why_not
from .ssh_hosts import SeparateHosts, cells_of, recipe_with

CONFIG = """
ClusterName=trial
SlurmctldHost=h1(10.77.7.1)
SlurmUser=root
AuthInfo=socket={root}/munge/socket
StateSaveLocation={root}/state
SlurmdSpoolDir=/run/slurmd
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SlurmdParameters=config_overrides
NodeName=h[2-4] NodeAddr=10.77.7.[2-4] CPUs=2 RealMemory=4000
PartitionName=all Nodes=h[2-4] Default=YES State=UP
"""

CANCEL = """
import asyncio, os, subprocess
worker = cluster.workers["n1"]
nodes = cluster.nodes_in(cluster.zones["n1"])
subprocess.run(["scancel", client.run(os.getenv, "SLURM_JOB_ID")[worker]], check=True)
async with asyncio.timeout(180):
    while any(cluster.state_of(node) != "killed" for node in nodes):
        await asyncio.sleep(0.2)
await cluster.wait_settled()
survived = (await cluster.fs.read("/notes/hello.txt"))[:12], await cluster.db.get("bank", "bob")
await cluster.faults.restart(nodes)
await cluster.wait_settled()
faults = [event.data["arguments"] for event in cluster.events.of_kind("fault")]
survived, [fault["node"] for fault in faults if fault.get("worker") == worker], len(set(cluster.workers.values()))
"""

REOPEN = """
cluster = await gs.launch(on=client, path=path)
await cluster.wait_settled()
stored = (await cluster.fs.read("/notes/hello.txt"))[:12], await cluster.db.get("bank", "bob")
stored, len(set(cluster.workers.values()))
"""


class SlurmHosts(SeparateHosts):
    """Hosts with SLURM's daemons. They share one munged, through a Unix socket."""

    def environment(self, host: str) -> dict[str, str]:
        return {**super().environment(host), "SLURM_CONF": str(self._root / "slurm.conf")}

    def start_slurm(self) -> None:
        self.create()
        root = self._root
        (root / "slurm.conf").write_text(CONFIG.format(root=root))
        (root / "cgroup.conf").write_text("CgroupPlugin=cgroup/v1\n")  # Otherwise slurmd fails in a namespace.
        (root / "hosts").write_text("127.0.0.1 localhost\n" + "".join(f"10.77.7.{n} h{n}\n" for n in range(1, 5)))
        (root / "munge").mkdir()
        (root / "munge" / "key").write_bytes(os.urandom(128))
        (root / "munge" / "key").chmod(0o600)
        files = " ".join(f"--{kind}-file={root}/munge/{kind}" for kind in ("key", "log", "pid", "seed"))
        names = f"mount --bind {root}/hosts /etc/hosts"
        self.boot("h1", names, f"munged --force --socket={root}/munge/socket {files}", "exec slurmctld -D")
        wait_for("munged", (root / "munge" / "socket").exists)
        for host in WORKERS:
            self.boot(host, names, "exec slurmd -D")


def main() -> None:
    if reason := why_not():
        sys.exit(reason)
    launch, kill = cells_of("README.md")[:2]
    with tempfile.TemporaryDirectory() as root:
        hosts = SlurmHosts(Path(root))
        try:
            hosts.start_slurm()
            allocate = recipe_with("SLURMCluster(").partition("cluster = await")[0] + f"path = {root + '/store'!r}"
            notebook = hosts.notebook(allocate)
            notebook.run(launch.replace("gs.launch(5)", "gs.launch(5, on=client, path=path)") + "None")
            notebook.run(f"printed = []\nprint = printed.append\n{kill}")
            printed = notebook.run("printed")
            print("the README's cells print", printed)
            assert printed == ["offline", b"Hello, ring!", 30]
            notebook.run("await cluster.faults.restart('n2')\nawait cluster.wait_settled()")
            survived, lost, workers = notebook.run(CANCEL)
            print(f"the cancelled job took {lost}; the store still has {survived}, on {workers} workers")
            assert (survived, lost, workers) == ((b"Hello, ring!", 30), ["n1", "n4"], 2)
            os.kill(notebook.pid, signal.SIGKILL)
            notebook = hosts.notebook("import subprocess\nsubprocess.run(['scancel', '--user=root'], check=True);")
            notebook.run(allocate)
            reopened = notebook.run(REOPEN)
            print("in a new allocation, the store and its number of workers are", reopened)
            assert reopened == (survived, 3)
            notebook.run("await cluster.stop()\nclient.close()\njobs.close()")
        finally:
            hosts.close()


if __name__ == "__main__":
    main()
