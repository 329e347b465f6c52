"""The same programs give the same results on a simulated host as on the real machine, and repeat exactly."""

import asyncio
import inspect
import os
import subprocess
import sys
from datetime import datetime
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

import gostore as gs

if sys.platform != "linux":
    pytest.skip("hosts behave like Linux", allow_module_level=True)

from tests.sim.hosts.programs import PROGRAMS


@pytest.fixture(autouse=True)
def directory_with_a_certificate_above(tmp_path, monkeypatch):
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=test")
    validity = datetime(2020, 1, 1), datetime(2099, 1, 1)  # noqa: DTZ001
    certificate = x509.CertificateBuilder(name, name, key.public_key(), 1, *validity).sign(key, hashes.SHA256())
    secret = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    (tmp_path / "key.pem").write_bytes(secret + certificate.public_bytes(Encoding.PEM))
    (tmp_path / "data").mkdir()
    monkeypatch.chdir(tmp_path / "data")


def compare(program):
    results = []

    def main():
        results.append(asyncio.run(program()) if inspect.iscoroutinefunction(program) else program())

    def run(seed):
        with gs.simulate_hosts({"a": gs.Host(main)}, seed=seed, shared=[results]) as cluster:
            cluster.sleep_sync(60)
            assert cluster.state_of("a") == "stopped", "\n".join(cluster.log_of("a", 40))

    assert gs.check_determinism(run)
    run(1)
    assert not os.listdir()
    main()
    assert results == [results[-1]] * 4


@pytest.mark.slow_except(
    "tls", "threaded_http_server", "directories_and_metadata", "descriptors_and_file_locks", "sqlite_locking"
)
@pytest.mark.parametrize("name", PROGRAMS)
def test_a_program_gives_the_real_result(name):
    compare(PROGRAMS[name])


@pytest.mark.slow_except("asynchronous_files", "expiring_cache")
@pytest.mark.parametrize("name", ["fastapi_with_sqlite", "asynchronous_files", "expiring_cache", "scheduled_jobs"])
def test_an_application_gives_the_real_result(name):
    from tests.sim.hosts import applications

    compare(getattr(applications, name))


@pytest.mark.slow
def test_applications_repeat_exactly_in_another_process():
    command = [sys.executable, Path(__file__).with_name("applications.py")]
    first, second = (
        subprocess.check_output(command, env=os.environ | {"PYTHONHASHSEED": seed}, timeout=300).splitlines()
        for seed in "12"
    )
    assert first == second
    assert first[0] == first[-1] != first[1]
