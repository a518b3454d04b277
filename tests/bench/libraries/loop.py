"""A web server and a reader in one event loop, for loop_load.py: loop.py TREE read|consumer URL."""

import asyncio
import os
import signal
import sys
import time

tree, work, url = sys.argv[1:]
sys.dont_write_bytecode = True
sys.path.insert(0, f"{tree}/client/python")

import logbroker  # noqa: E402

marks = os.open("marks", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)


def compute(seconds: float) -> None:
    end = time.perf_counter() + seconds
    while time.perf_counter() < end:
        pass


async def serve(requests: asyncio.StreamReader, answers: asyncio.StreamWriter) -> None:
    while await requests.readuntil(b"\r\n\r\n"):
        compute(0.0005)
        answers.write(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n!")


async def handle(_record: logbroker.Record) -> None:
    compute(0.001)
    os.write(marks, b".")


async def main() -> None:
    topic, started = logbroker.AsyncTopic(url, warn=lambda _: None), asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR2, started.set)
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1], flush=True)
    await started.wait()
    if work == "consumer":
        await topic.consumer("positions").run(handle)
    else:
        async for record in topic.read():
            await handle(record)


asyncio.run(main())
