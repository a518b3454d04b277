"""A reader waits for the producers of its process before it saves. Time in which the program is frozen is no silence."""

import textwrap

from test_consumer import run as run_program

HELPERS = """
import contextlib, http.server, tempfile, traceback
from concurrent.futures import ThreadPoolExecutor
out = logbroker.Topic(url.replace("events", "out"))

class Gate(http.server.BaseHTTPRequestHandler):
    '''Answers each append with `status`, while `is_open` is set.'''
    status, is_open, has_request, log_message = 204, threading.Event(), threading.Event(), lambda *_: None
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.has_request.set()
        self.is_open.wait()
        with contextlib.suppress(OSError):
            self.send_response(self.status)
            self.send_header("Content-Length", "0")
            self.end_headers()
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Gate)
server.handle_error = lambda *_: isinstance(sys.exception(), OSError) or traceback.print_exc()  # A producer that gives up resets.
threading.Thread(target=server.serve_forever, daemon=True).start()
gated = logbroker.Topic(f"http://127.0.0.1:{server.server_port}/topics/out")

def set_clock(clock):
    for name, module in sys.modules.copy().items():
        if name.startswith("logbroker.") and hasattr(module, "clock"):
            module.clock = clock

def each_reader(**options):
    '''Yield a reader of each kind, a function that runs it with one record at a time, and one that gives its unsaved records.'''
    def follow(work):
        for batch in reader:
            work(batch[0])
    async def follow_async(work):
        async for batch in reader:
            work(batch[0])
    def rest_of_file():
        return "".join(batch[0].data.decode() for batch in topic.follow(path, until="now", limit=1))
    for source, finish, loop in (topic, lambda result: result, follow), (later, asyncio.run, follow_async):
        for method, arguments in ("run", ()), ("run_batches", (1,)):
            reader = source.consumer(path := tempfile.mkdtemp(dir="."), **options)
            yield reader, lambda work: finish(getattr(reader, method)(work, *arguments)), lambda: take_rest(path)
        reader = source.follow(path := tempfile.mkdtemp(dir=".") + "/position", limit=1, **options)
        yield reader, lambda work: finish(loop(work)), rest_of_file
"""


def run(program: str) -> str:
    return run_program(HELPERS + textwrap.dedent(program), "events", "out")


def test_a_reader_waits_for_the_producers_of_all_threads_but_not_for_their_linger() -> None:
    run("""
        logbroker._producer.LINGER_SECONDS = 999
        sent = 0
        def work(_):
            global sent
            assert out.offsets("now", timeout=60) == {0: sent}
            first.send("x")
            pool.submit(second.send, "y").result()
            sent += 2
        with out.producer() as first, out.producer() as second, ThreadPoolExecutor() as pool:
            for _, read, rest in each_reader(until="now"):
                read(work)
                assert rest() == ""
        assert sent == 36
    """)


def test_one_thread_sends_all_that_a_consumer_waits_for() -> None:
    run("""
        logbroker._producer.LINGER_SECONDS = 999
        senders = []
        with out.producer() as producer:
            topic.consumer("job", until="now").run(lambda _: producer.send("x") or senders.append(producer._sender))
            assert out.offsets("now", timeout=60) == {0: 3} and len(set(senders)) == 1
    """)


def test_a_reader_ignores_a_detached_producer_and_one_that_took_no_record_meanwhile() -> None:
    run("""
        detached = gated.producer(detached=True)
        def work(_):
            detached.send("x")
            if len(earlier) == 2:
                fail(logbroker.OutcomeUnknown, earlier.pop().close, 0)
            lost = gated.producer(detached=True)
            lost.send("x")
            fail(logbroker.OutcomeUnknown, lost.close, 0)
        for _, read, rest in each_reader(until="now"):
            earlier = [gated.producer(), gated.producer()]
            for producer in earlier:
                producer.send("x")
            read(work)
            assert rest() == ""
        for _ in topic.follow(until="now"):  # Without a file, the program saves the position.
            gated.producer().send("x")
        Gate.is_open.set()
    """)


def test_a_reader_fails_after_a_dropped_record_even_if_the_program_caught_the_error() -> None:
    warnings = run("""
        Gate.status = 413
        Gate.is_open.set()
        producer = gated.producer()
        def work(_):
            seen.append(1)
            if len(seen) == 2:
                producer.send("x")
                if catches:
                    fail(logbroker.Refused, producer.flush, 60)
        for catches in False, True:
            for _, read, rest in each_reader(until="now"):
                seen = []
                error = fail(logbroker.Refused, read, work)
                assert error.status == 413 and "has lost a record" in str(error) and "detached=True" in str(error)
                assert rest() == "bc"
    """)
    assert warnings.count("will come again at the next start") == 8 and "seek" not in warnings, warnings


def test_a_reader_fails_after_a_producer_has_given_up() -> None:
    run("""
        def work(_):
            producer = gated.producer()
            producer.send("x")
            fail(logbroker.OutcomeUnknown, producer.close, 0)
        for _, read, rest in each_reader(until="now"):
            assert "has lost a record" in str(fail(logbroker.OutcomeUnknown, read, work)) and rest() == "abc"
    """)


def test_stop_ends_the_wait_for_a_producer_without_a_save() -> None:
    warnings = run("""
        logbroker._sent.STOP_SECONDS = 0.1
        producer = gated.producer()
        for reader, read, rest in each_reader():
            read(lambda _: producer.send("x") or reader.stop())
            assert rest() == "abc"
        Gate.is_open.set()
        producer.flush(60)
        logbroker._sent.STOP_SECONDS = 60
        for reader, read, rest in each_reader():
            read(lambda _: producer.send("x") or reader.stop())
            assert rest() == "bc"
    """)
    assert warnings.count("the position is not saved, because a producer has not stored its records") == 6, warnings


def test_until_ends_the_wait_for_a_silent_producer_after_warnings() -> None:
    warnings = run("""
        logbroker._sent.STALL_SECONDS, logbroker._sent.WARNING_SECONDS = 0.3, 0
        logbroker._waiting.FROZEN_SECONDS = 0.1
        producer = gated.producer()
        for _, read, rest in each_reader(until="now"):
            assert "has not stored" in str(fail(logbroker.Unavailable, read, lambda _: producer.send("x"))) and rest() == "abc"
        Gate.is_open.set()
    """)
    assert warnings.count("make it with detached=True") >= 6 and "seek" not in warnings, warnings


def test_a_consumer_flushes_while_it_waits_for_a_producer() -> None:
    run("""
        logbroker._consumer.TEND_SECONDS = 999
        producer = gated.producer()
        def work(record):
            if record.offset == 1:
                os.fsync = lambda _: Gate.is_open.set()
                producer.send("x")
        topic.consumer("job", until="now").run(work)
        producer.flush(0)
    """)


def test_the_event_loop_can_cancel_the_wait_for_a_producer() -> None:
    run("""
        producer = gated.producer()
        def work(_):
            producer.send("x")
            asyncio.get_running_loop().call_soon(asyncio.current_task().cancel)
        fail(asyncio.CancelledError, asyncio.run, later.consumer("job", until="now").run(work))
        assert take_rest() == "abc"
        Gate.is_open.set()
        producer.close(60)
    """)


FREEZE = """
def freeze():
    Gate.has_request.wait()
    time.sleep(0.3)  # The five seconds begin.
    os.system(f"kill -STOP {os.getpid()}; sleep 5.5; kill -CONT {os.getpid()}")
    time.sleep(0.3)  # The program notices its freeze before it gets the answer.
    Gate.is_open.set()
threading.Thread(target=freeze, daemon=True).start()
producer = gated.producer()
producer.send("x")
"""


def test_close_gives_up_nothing_after_the_program_was_frozen() -> None:
    assert run(FREEZE + "producer.close()") == ""


def test_the_end_of_a_program_gives_up_nothing_after_it_was_frozen() -> None:
    assert run(FREEZE) == ""


def test_until_does_not_fail_after_the_program_was_frozen() -> None:
    run("""
        clock, connect, frozen = logbroker._waiting.clock, socket.socket.connect, 0
        set_clock(lambda: clock() + frozen)
        def freeze(sock, address):
            '''The first two tries of each reader fail, and the program is frozen in the first.'''
            global frozen
            tries.append(1)
            frozen += 60 * (len(tries) == 1)
            connect(sock, address if len(tries) > 2 else refusing.getsockname())
        socket.socket.connect = freeze
        for _, read, rest in each_reader(until="now"):
            tries = []
            read(lambda _: None)
            assert len(tries) > 2 and rest() == ""
    """)
