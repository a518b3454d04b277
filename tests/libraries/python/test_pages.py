"""The size of pages, the page that a consumer asks for early, and the memory of large pages and requests."""

import textwrap

from test_calls import run as run_program

HELPERS = """
source, requests, pass_on = logbroker.Topic(url), [], Proxy.do_GET
def note_request(self):
    if "/records" in self.path and "limit=0" not in self.path:
        requests.append(self.path)
        if len(requests) in refused:
            return self.send_error(503)
    pass_on(self)
Proxy.do_GET, Proxy.protocol_version, refused = note_request, "HTTP/1.1", ()

def run_batches(kind, function, *arguments, **options):
    requests.clear()
    running = kind(proxied + "events").consumer(tempfile.mkdtemp(dir="."), until="now").run_batches(function, *arguments, **options)
    return running and asyncio.run(running)

def list_offsets():
    return [int(path.rpartition("offset=0:")[2].partition(":")[0]) for path in requests]
"""


def run(program: str) -> str:
    return run_program(HELPERS + textwrap.dedent(program))


def test_max_bytes_lets_a_batch_of_large_records_reach_its_limit() -> None:
    run("""
        records = [b"%050000d" % n for n in range(497)]
        for first in 0, 250:
            source.append_many(records[first:first + 250], timeout=60)
        async def follow(**options):
            return [batch async for batch in later.follow(until="now", **options)]
        for options, counts in ({}, range(24, 30)), ({"max_bytes": 8 << 20}, range(3, 5)):
            ways = [list(source.follow(until="now", **options)), asyncio.run(follow(**options))]
            for kind in logbroker.Topic, logbroker.AsyncTopic:
                ways.append([])
                run_batches(kind, ways[-1].append, **options)
                assert all(("max_bytes" in path) == bool(options) for path in requests)
            for batches in ways:
                assert len(batches) in counts, list(map(len, batches))
                assert [record.data for batch in batches for record in batch][3:] == records
        for wrong in 0, (8 << 20) + 1:
            fail(ValueError, source.follow, max_bytes=wrong)
            fail(ValueError, source.consumer("job").run_batches, print, max_bytes=wrong)
    """)


def test_the_next_page_is_asked_for_early_but_not_in_the_first_batch_or_the_last() -> None:
    run("""
        source.append("d", timeout=60)
        def work(batch):
            wait_until(lambda: len(requests) >= [1, 3, 4, 4][batch[0].offset])
            seen.append(len(requests))
        for kind in logbroker.Topic, logbroker.AsyncTopic:
            seen = []
            run_batches(kind, work, 1)
            assert seen == [1, 3, 4, 4] and list_offsets() == [0, 1, 2, 3], (seen, requests)
    """)


def test_a_slow_function_gets_no_old_page() -> None:
    run("""
        source.append_batch(["d", "e"], timeout=60)
        def work(batch):
            if batch[0].offset == 1:
                wait_until(lambda: len(requests) == 3)
            now[0] += 2 * (batch[0].offset > 0)
        run_batches(logbroker.Topic, work, 1)
        assert list_offsets() == [0, 1, 2, 2, 3, 4], requests
    """)


def test_a_failed_early_request_is_repeated_and_a_failed_batch_saves_nothing_of_it() -> None:
    run("""
        seen, refused = [], [3]
        run_batches(logbroker.Topic, seen.extend, 1)
        assert [record.offset for record in seen] == [0, 1, 2] and list_offsets() == [0, 1, 2, 2]
        fail(ZeroDivisionError, source.consumer("job").run_batches, lambda batch: 1 / (1 - batch[0].offset), 1)
        assert take_rest() == "bc"
    """)


def test_an_early_page_is_dropped_if_a_partition_has_reached_its_end() -> None:
    run("""
        import logbroker.testing
        with logbroker.testing.broker("events=2") as broker:
            url, seen = broker.url("events"), []
            source = logbroker.Topic(url)
            source.append_batch(list("abcd"), partition=0, timeout=60)
            source.append_batch(list("xyz"), partition=1, timeout=60)
            def work(batch):
                source.append("later", partition=0, timeout=60)
                seen.extend(record.data for record in batch)
            run_batches(logbroker.Topic, work, 2)
            assert b"".join(seen) == b"abxycdz", seen
    """)


def test_the_end_of_a_run_closes_its_early_request() -> None:
    run("""
        connections, begin_get = [], logbroker._gateway.Gateway.begin_get
        async def note_connection(*arguments):
            connections.append(await begin_get(*arguments))
            return connections[-1]
        logbroker._gateway.Gateway.begin_get = note_connection
        for kind in logbroker.Topic, logbroker.AsyncTopic:
            fail(ZeroDivisionError, run_batches, kind, lambda batch: 1 / (1 - batch[0].offset), 1)
        assert [connection._socket.fileno() for connection in connections] == [-1, -1]
    """)


def test_an_early_request_without_an_answer_is_repeated_after_a_second() -> None:
    run("""
        def hang_once(self):
            if "/records" in self.path and len(requests) == 2:
                requests.append(self.path)
                ticking.set()
                with contextlib.suppress(OSError):
                    self.rfile.read(1)
                return
            ticking.clear()
            note_request(self)
        Proxy.do_GET, began = hang_once, now[0]
        run_batches(logbroker.Topic, len, 1)
        assert list_offsets() == [0, 1, 2, 2] and now[0] - began < 29, requests
    """)


def test_only_a_quick_function_gets_larger_pages() -> None:
    run("""
        source.append_many(["x"] * 2300, timeout=60)
        def work(record):
            now[0] += 0.1 * (record.offset == 500)
        logbroker.Topic(proxied + "events").consumer("job", until="now").run(work)
        assert list_offsets() == [0, 100, 1100, 1200, 2200], requests
    """)


def test_a_file_that_is_replaced_between_two_quick_saves_still_fails_the_run() -> None:
    run("""
        def work(record):
            if record.offset == 2:
                open("job/new", "w").write("0")
                os.rename("job/new", "job/0")
        assert "was changed while" in str(fail(logbroker.Error, source.consumer("job", until="now").run, work))
    """)


def test_a_large_answer_is_not_changed_by_the_next() -> None:
    run("""
        from logbroker._waiting import BlockingWaiter, finish
        records = [bytes([n]) * size for n, size in enumerate([300_000, 300_000, 70_000, 900_000])]
        source.append_many(records, timeout=60)
        targets = [f"/0?framing=none&limit=1&offset={3 + n}" for n in range(4)]
        answers = [finish(source._gateway.attempt(target, None, BlockingWaiter(60))) for target in targets]
        assert [answer.body for answer in answers] == records
    """)


def test_large_pages_use_their_memory_again() -> None:
    run("""
        import resource
        out, faults = logbroker.Topic(url.replace("events", "out")), []
        for _ in range(40):
            source.append_many([b"x" * 10_000] * 100, timeout=60)
        def copy(batch):
            out.append_many([record.data for record in batch], timeout=60)
            faults.append(resource.getrusage(resource.RUSAGE_THREAD).ru_minflt)
        source.consumer("job", until="now").run_batches(copy)
        assert faults[-1] - faults[-21] < 20 * 400, faults  # A page has 256 times 4 KiB.
    """)
