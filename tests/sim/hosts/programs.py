"""Small programs whose results must be the same on the real machine and on a simulated host. They use only loopback."""

import asyncio
import errno
import fcntl
import http.client
import http.server
import os
import platform
import queue
import select
import shutil
import socket
import sqlite3
import ssl
import struct
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from pathlib import Path

import anyio
import numpy as np
import tornado.httpclient
import tornado.httpserver
import tornado.netutil
import tornado.web

PROGRAMS = {}
LOCAL = ("127.0.0.1", 0)


def program(function):
    PROGRAMS[function.__name__] = function
    return function


def attempt(function, *args):
    try:
        return function(*args)
    except (OSError, sqlite3.Error, RuntimeError, queue.Empty) as error:
        return errno.errorcode.get(getattr(error, "errno", None), type(error).__name__)


def connected():
    with socket.create_server(LOCAL) as server:
        return socket.create_connection(server.getsockname()), server.accept()[0]


@asynccontextmanager
async def streams(server_tls=None, client_tls=None):
    accepted = asyncio.Queue()
    server = await asyncio.start_server(lambda *ends: accepted.put_nowait(ends), *LOCAL, ssl=server_tls)
    near = await asyncio.open_connection(*server.sockets[0].getsockname(), ssl=client_tls)
    far = await accepted.get()
    yield near, far
    near[1].transport.abort()
    far[1].transport.abort()
    server.close()


# sockets


@program
async def abort_ends_the_stream():
    async with streams() as (near, far):
        near[1].transport.abort()
        return await far[0].read()


@program
async def backpressure_and_half_close():
    async with streams() as (near, far):
        near[1].write(data := os.urandom(1000) * 20_000)
        near[1].write_eof()
        is_buffered = near[1].transport.get_write_buffer_size() > 0
        far[1].write(b"%d\n" % (await far[0].read() == data))
        return is_buffered, await near[0].readline()


@program
async def tls():
    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.create_default_context(cafile="../key.pem")
    server.load_cert_chain("../key.pem")
    client.check_hostname = False
    async with streams(server, client) as (near, far):
        near[1].write(bytes(600_000))
        far[1].write(b"%d\n" % len(await far[0].readexactly(600_000)))
        return await near[0].readline(), near[1].get_extra_info("ssl_object").version()


@program
def close_with_unread_data_resets():
    near, far = connected()
    with near, far:
        near.sendall(b"unread")
        peeked = far.recv(2, socket.MSG_PEEK)
        far.sendall(b"reply")
        far.close()
        return peeked, near.recv(5, socket.MSG_WAITALL), attempt(near.recv, 9), near.recv(9), attempt(near.send, b"x")


@program
def zero_linger_resets():
    near, far = connected()
    with near, far:
        far.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        far.close()
        return attempt(near.recv, 9), attempt(far.recv, 9)


@program
def socket_errors():
    with socket.socket() as bound, socket.socket() as other:
        bound.bind(LOCAL)
        address = bound.getsockname()
        calls = [
            (other.bind, address),
            (other.recv, 1),
            (other.getpeername,),
            (bound.accept,),
            (other.connect, address),
        ]
        return [attempt(*call) for call in calls]


@program
def timeouts_and_select():
    near, far = socket.socketpair()
    with near, far, near.dup() as copy:
        near.settimeout(0.01)
        before = attempt(near.recv, 1), list(map(len, select.select([near], [near], [], 0)))
        far.send(b"x")
        return before, select.select([near, far], [], [])[0] == [near], copy.recv(1)


@program
def datagrams():
    with socket.socket(type=socket.SOCK_DGRAM) as near, socket.socket(type=socket.SOCK_DGRAM) as far:
        far.bind(LOCAL)
        near.connect(far.getsockname())
        near.send(b"truncated")
        data, source = far.recvfrom(3)
        far.close()
        near.send(b"")
        return data, source == near.getsockname(), attempt(near.recv, 1), attempt(near.send, bytes(70_000))


@program
def threaded_http_server():
    Path("page").write_text("content")
    with http.server.ThreadingHTTPServer(LOCAL, http.server.SimpleHTTPRequestHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        with closing(http.client.HTTPConnection(*server.server_address)) as client:
            client.request("GET", "/page")
            body = client.getresponse().read()
        server.shutdown()
    return body


@program
async def anyio_listener():
    async def echo(stream):
        async with stream:
            await stream.send(await anyio.to_thread.run_sync(bytes.upper, await stream.receive()))

    async with await anyio.create_tcp_listener(local_host=LOCAL[0]) as listener, anyio.create_task_group() as group:
        group.start_soon(listener.serve, echo)
        async with await anyio.connect_tcp(*listener.extra(anyio.abc.SocketAttribute.local_address)) as stream:
            await stream.send(b"x")
            reply = await stream.receive()
        group.cancel_scope.cancel()
    return reply


@program
async def tornado_server():
    class Hello(tornado.web.RequestHandler):
        def get(self):
            self.write("hello")

    server = tornado.httpserver.HTTPServer(tornado.web.Application([("/", Hello)]))
    server.add_sockets(sockets := tornado.netutil.bind_sockets(0, LOCAL[0]))
    reply = await tornado.httpclient.AsyncHTTPClient().fetch("http://{}:{}/".format(*sockets[0].getsockname()))
    server.stop()
    await server.close_all_connections()
    return reply.body


# clocks and timers


@dataclass
class Lease:
    seconds: float = field(default_factory=time.time)
    moment: datetime = field(default_factory=datetime.now)


@program
def clocks_agree(now=datetime.now, today=date.today):
    lease = Lease()
    readings = [lease.seconds, lease.moment.timestamp(), now(tz=UTC).timestamp(), time.mktime(time.localtime())]
    return [abs(time.time() - reading) < 600 for reading in readings], abs(today() - lease.moment.date()).days <= 1


@program
async def timers_run_in_order_and_as_a_batch():
    loop, order = asyncio.get_running_loop(), []
    for number in range(9):
        loop.call_later(0, lambda number=number: (order.append(number), loop.call_soon(order.append, "follower")))
    await asyncio.sleep(0.01)
    await asyncio.sleep(0)
    return order


# threads

SHARED_LOCK, SHARED_CONDITION, SHARED_LOCAL = threading.Lock(), threading.Condition(), threading.local()


@program
def locks_and_locals_of_a_module():
    totals = {SHARED_LOCK: 0, SHARED_CONDITION: 0}

    def add(number):
        SHARED_LOCAL.number = number
        for lock in list(totals):
            with lock:
                total = totals[lock]
                time.sleep(0.001)
                totals[lock] = total + 1
        with SHARED_CONDITION, SHARED_CONDITION:
            SHARED_CONDITION.notify_all()
            SHARED_CONDITION.wait_for(lambda: totals[SHARED_CONDITION] == 4)
        return SHARED_LOCAL.number

    with ThreadPoolExecutor(4) as pool:
        return list(pool.map(add, range(4))), list(totals.values()), vars(SHARED_LOCAL)


@program
def pool_size_and_initializer():
    started, barrier = [], threading.Barrier(2)
    with ThreadPoolExecutor(2, "worker", started.append, (1,)) as pool:
        names = set(pool.map(lambda _: (barrier.wait(), threading.current_thread().name)[1], range(6)))
    return sorted(names), started, attempt(pool.submit, print), attempt(queue.SimpleQueue().get, True, 0.01)


@program
async def second_loop_on_a_thread():
    loop = asyncio.get_running_loop()

    async def inner():
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(asyncio.sleep(0.001, "outer"), loop))

    return await asyncio.to_thread(asyncio.run, inner()), await asyncio.to_thread(attempt, asyncio.get_running_loop)


@program
def threads_share_a_file():
    with open("log", "wb") as log, ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: (log.write(b"%d\n" % number), log.flush()), range(40)))
    return sorted(Path("log").read_text().split())


# files


@program
def directories_and_metadata():
    os.makedirs("a/b")
    os.mkdir("empty")
    Path("a/file").write_text("x")
    os.utime("a/file", (5, 7))
    os.chmod("a/file", 0o600)
    before = os.stat("a/file")
    results = [
        attempt(os.rename, *pair) for pair in (("a", "a/b/c"), ("empty", "a"), ("a/b", "a/file"), ("a", "empty"))
    ]
    copy = os.stat(shutil.copy2("empty/file", "copy"))
    Path("empty/file").write_text("y")
    after = os.stat("empty/file")
    results += [attempt(open, "copy/x", "w"), after.st_ino == before.st_ino != copy.st_ino, after.st_mtime > 7]
    return results, copy.st_mtime, copy.st_mode, shutil.disk_usage("empty").free > 0


@program
def descriptors_and_file_locks():
    with tempfile.TemporaryFile(dir=".") as file, open("lock", "w") as one, open("lock") as other:
        os.writev(copy := os.dup(file.fileno()), [b"a", b"b"])
        os.close(copy)
        fcntl.flock(one, fcntl.LOCK_EX)
        refused = attempt(fcntl.flock, other, fcntl.LOCK_SH | fcntl.LOCK_NB)
        one.close()
        return os.lseek(file.fileno(), 0, os.SEEK_CUR), refused, fcntl.flock(other, fcntl.LOCK_SH)


@program
def sqlite_locking():
    results = []
    for mode in ("delete", "wal"):
        name = f"{mode} ?#%.db"
        with closing(sqlite3.connect(name, timeout=0.01)) as one, closing(sqlite3.connect(name, timeout=0.01)) as other:
            one.executescript(f"pragma journal_mode={mode}; create table t (x); insert into t values (1), (2), (3)")
            one.execute("insert into t values (4)")
            results.append(attempt(other.execute, "insert into t values (5)"))
            other.rollback()
            reading = other.execute("select * from t")
            results += [attempt(one.commit), reading.fetchall(), one.commit(), one.execute("vacuum").fetchall()]
            results += other.execute("select count(*), abs(strftime('%s') - ?) < 600 from t", [time.time()])
            with ThreadPoolExecutor() as pool:
                results.append(pool.submit(attempt, one.commit).result())
    return results, sorted(os.listdir()), attempt(sqlite3.connect, "missing/db")


@program
def threads_share_a_sqlite_connection():
    with closing(sqlite3.connect("db", isolation_level=None, check_same_thread=False)) as db:
        db.execute("create table t (x)")
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda number: db.executescript(f"insert into t values ({number})").close(), range(8)))
        return db.execute("select sum(x) from t").fetchall()


@program
def numpy_generator_and_files():
    time.sleep(np.random.rand() / 100 + np.random.sample() / 100 + ssl.RAND_bytes(1)[0] / 1e5)
    np.random.seed(1)
    np.save("array", [np.random.normal(), np.random.normal()])
    return np.load("array.npy").tolist()


@program
def busy_wait():
    deadline = os.times().elapsed + 0.02
    while os.times().elapsed < deadline:
        pass


@program
def host_name_umask_and_path_errors():
    previous = os.umask(0o077)
    Path("file").touch()
    os.umask(previous)
    results = [platform.node() == socket.gethostname(), os.stat("file").st_mode]
    calls = [(open, "none"), (os.readlink, "file"), (os.mkdir, "x" * 256), (os.rename, "none", "other")]
    for function, *args in [*calls, (os.open, "file", os.O_DIRECTORY), (os.listdir, "file")]:
        try:
            function(*args)
        except OSError as error:
            results.append(str(error))
    return results
