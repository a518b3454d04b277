"""The appends of a consumer's function wait through outages. No advice skips a record that is good."""

import textwrap

from test_consumer import run as run_program

HELPERS = """
import contextlib, http.client, http.server, tempfile, traceback
from collections import deque

def set_everywhere(name, value):
    for module_name, module in sys.modules.copy().items():
        if module_name.startswith("logbroker.") and hasattr(module, name):
            setattr(module, name, value)

now, ticking = [1000.0], threading.Event()
def clock():
    '''Time passes only when the proxy fails a request, and a little at each look, so a busy machine changes nothing.'''
    now[0] += 0.02 if ticking.is_set() else 0.00001
    return now[0]
async def skip_sleep(waiter, seconds):
    now[0] += seconds
    await real_sleep(waiter, 0)
real_sleep = logbroker._waiting.AsyncWaiter._sleep
logbroker._waiting.AsyncWaiter._sleep = skip_sleep
logbroker._waiting.BlockingWaiter._sleep = lambda _, seconds: pass_time(seconds)
async def pass_time(seconds):
    now[0] += seconds
set_everywhere("clock", clock)
set_everywhere("CHECK_SECONDS", 0.01)

class Proxy(http.server.BaseHTTPRequestHandler):
    '''Each request for the topic "out" takes the next step of `script`, or else `rest`.'''
    script, rest, seen, log_message = deque(), "pass", [], lambda *_: None
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        step = "pass"
        if "/topics/out" in self.path:
            step = self.script.popleft() if self.script else Proxy.rest
            self.seen.append(f"{self.command} {step}")
        if callable(step):
            step = step()
        if step == "hang":
            ticking.set()
            with contextlib.suppress(OSError):
                self.rfile.read(1)
            return
        status, headers, text = step, [("Logbroker-Stored", "no")] if step != 502 else [], b"scripted"
        if step in ("pass", "lose"):
            upstream = http.client.HTTPConnection(url.split("/")[2])
            upstream.request(self.command, self.path, body or None)
            answer = upstream.getresponse()
            status, text = answer.status, answer.read()
            headers = [header for header in answer.getheaders() if header[0] != "Content-Length"]
        if step != "lose":
            self.send_response(status)
            for header in [*headers, ("Content-Length", len(text))]:
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(text)
    do_POST = do_GET
http.server.ThreadingHTTPServer.request_queue_size = 200
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
server.handle_error = lambda *_: isinstance(sys.exception(), OSError) or traceback.print_exc()
threading.Thread(target=server.serve_forever, daemon=True).start()
proxied, warnings = f"http://127.0.0.1:{server.server_port}/topics/", []

def script(*steps, rest="pass"):
    Proxy.script, Proxy.rest = deque(steps), rest
    Proxy.seen.clear()

def take(seconds):
    '''Return a step that answers slowly. The short sleeps let a waiting call see each second.'''
    def step():
        for _ in range(seconds):
            now[0] += 1
            time.sleep(0.02)
        return "pass"
    return step

def count_stored():
    return logbroker.Topic(url.replace("events", "out")).offsets("now", timeout=60)[0]

async def resolve(result):
    return await result if hasattr(result, "__await__") else result

class Job:
    '''One consumer of three records. Its function is a coroutine for both kinds of Topic.'''
    def __init__(self, kind=logbroker.AsyncTopic, limit=500, warn=warnings.append, **options):
        ticking.clear()
        warnings.clear()
        self.kind, self.limit, self.calls, self.path, self.before = kind, limit, 0, tempfile.mkdtemp(dir="."), count_stored()
        self.consumer = kind(proxied + "events", warn=warn).consumer(self.path, **options)
        self.out = kind(proxied + "out")
    def append(self, record="x", **options):
        return resolve(self.out.append(record, **options))
    def run(self, work, stops=True):
        '''Without until, the run stops after its last record.'''
        async def handle(records):
            self.calls += 1
            result = await work()
            if stops and (records[-1] if self.limit else records).offset == 2:
                self.consumer.stop()
            return result
        function = handle if self.kind is logbroker.AsyncTopic else lambda records: logbroker._waiting.finish(handle(records))
        running = self.consumer.run_batches(function, self.limit) if self.limit else self.consumer.run(function)
        return running and asyncio.run(running)
    def outcome(self):
        ticking.clear()
        return self.calls, count_stored() - self.before, take_rest(self.path)

def each_job(**options):
    for kind in logbroker.Topic, logbroker.AsyncTopic:
        yield Job(kind, **options)

def count_warnings(text):
    return sum(text in warning for warning in warnings)

def has_no_advice():
    return count_warnings("will come again at the next start") == 1 and not count_warnings("seek") + count_warnings("limit=1")
"""


def run(program: str) -> str:
    return run_program(HELPERS + textwrap.dedent(program), "events", "out")


def test_an_append_waits_through_an_outage_with_the_consumers_warnings() -> None:
    run("""
        for limit, calls in (500, 1), (None, 3):
            for job in each_job(limit=limit):
                script(*[503] * 60)
                job.run(job.append)
                assert job.outcome() == (calls, calls, "")
                assert 5 <= count_warnings("503 scripted; retrying") <= 7 and "answers again" in warnings[-1], warnings
    """)


def test_waiting_appends_share_their_warnings_and_hold_no_connection() -> None:
    run("""
        async def work():
            waiting = asyncio.gather(*(job.append() for _ in range(40)))
            while len(Proxy.seen) < 80:
                await asyncio.sleep(0.001)
            assert (await catch(job.out.append("x", timeout=1e6, partition=0))).status == 403
            Proxy.rest = "pass"
            await waiting
        async def catch(append):
            try:
                await append
            except logbroker.Refused as error:
                return error
        Proxy.do_POST = lambda self: self.send_error(403) if "/out/0" in self.path else self.do_GET()
        job, began = Job(), now[0]
        script(rest=503)
        job.run(work)
        assert job.outcome() == (1, 40, "") and count_warnings("retrying") <= 1 + (now[0] - began) / 10
    """)


def test_an_unknown_outcome_is_sent_again_three_times_each_after_an_answered_get() -> None:
    run("""
        for job in each_job():
            script("lose", *[502] * 20, "pass", 502, 403, "lose")
            job.run(job.append)
            assert Proxy.seen == ["POST lose", *["GET 502"] * 20, "GET pass", "POST 502", "GET 403", "POST lose", "GET pass",
                                  "POST pass"], Proxy.seen
            assert job.outcome() == (1, 3, "")
        for job in each_job():
            script(*["lose", "pass"] * 9)
            fail(logbroker.OutcomeUnknown, job.run, job.append)
            assert has_no_advice() and job.outcome() == (1, 4, "abc")
    """)


def test_each_error_after_an_unknown_outcome_says_so() -> None:
    run("""
        for job in each_job():
            script("lose", "pass", 413)
            assert "413 scripted; after an earlier try, the append may be stored" in str(fail(logbroker.OutcomeUnknown, job.run,
                                                                                              job.append))
        for job in each_job(until="now"):
            script("lose", rest=503)
            assert "503 scripted" in str(fail(logbroker.OutcomeUnknown, job.run, job.append))
    """)


def test_expect_waits_but_never_sends_twice() -> None:
    run("""
        for job in each_job():
            script(*[503] * 20, "lose")
            fail(logbroker.OutcomeUnknown, job.run, lambda: job.append(partition=0, expect=job.before))
            assert Proxy.seen == ["POST 503"] * 20 + ["POST lose"] and has_no_advice() and job.outcome() == (1, 1, "abc")
    """)


def test_an_append_with_a_timeout_or_to_another_gateway_does_not_wait() -> None:
    run("""
        for timeout in 5, None:
            for job in each_job():
                script("lose")
                fail(logbroker.OutcomeUnknown, job.run, lambda: job.append(timeout=timeout))
                assert has_no_advice() and job.outcome() == (1, 1, "abc")
        for other in away_url, proxied.replace("/topics", "/other/topics") + "out", None:
            for job in each_job():
                script(rest=503)
                append = job.kind(other).append if other else lambda record: job.out.append(record, timeout=5)
                fail(logbroker.Unavailable, job.run, lambda: resolve(append("x")))
                assert has_no_advice() and job.outcome() == (1, 0, "abc")
    """)


def test_a_blocking_call_does_not_hold_up_the_event_loop_of_its_consumer() -> None:
    run("""
        blocking = logbroker.Topic(proxied + "out")
        async def append_here():
            blocking.append("x")
        job = Job()
        script(rest=503)
        fail(logbroker.Unavailable, job.run, append_here)
        job = Job()
        script(*[503] * 60)
        job.run(lambda: asyncio.to_thread(blocking.append, "x"))
        assert job.outcome() == (1, 1, "")
    """)


def test_warn_and_a_task_that_outlives_the_call_are_ordinary_callers() -> None:
    run("""
        import contextvars
        blocking, contexts, errors = logbroker.Topic(proxied + "out"), [], []
        def append_once():
            script("lose")
            errors.append(fail(logbroker.OutcomeUnknown, blocking.append, "x"))
        async def work():
            for context in contexts[:1]:
                context.run(append_once)
            contexts.append(contextvars.copy_context())
        Job(logbroker.Topic, limit=None).run(work)
        append_once()
        job = Job(logbroker.Topic, warn=lambda text: "retrying" in text and append_once())
        script(503)
        job.run(job.append)
        assert len(errors) == 4
    """)


def test_an_append_that_outlives_its_call_gives_up_and_sends_nothing_again() -> None:
    run("""
        async def main(steps, kind):
            async def work(_):
                tasks.append(asyncio.ensure_future(job.append()))
                while not Proxy.seen:
                    await asyncio.sleep(0.001)
                raise KeyError
            script(lambda: ended.wait() and steps[0], *steps[1:], rest=503)
            with contextlib.suppress(KeyError):
                await job.consumer.run(work)
            ended.set()
            await asyncio.wait(tasks)
            assert type(tasks[0].exception()) is kind
        for steps, kind in (["lose", "pass", "pass"], logbroker.OutcomeUnknown), ([503], logbroker.Unavailable):
            job, tasks, ended = Job(), [], threading.Event()
            asyncio.run(main(steps, kind))
            assert job.outcome() == (0, int(steps[0] == "lose"), "abc")
    """)


def test_after_stop_all_appends_wait_5_seconds_and_nothing_is_saved() -> None:
    run("""
        async def work():
            job.consumer.stop()
            for _ in range(10):
                with contextlib.suppress(*caught):
                    await job.append()
        for caught in (), (logbroker.Error,):
            for steps, rest in ([], 503), ([], "hang"), ([*[503] * 6, "pass"] * 10, "pass"):
                for job in (job for limit in (500, None) for job in each_job(limit=limit)):
                    script(*steps, rest=rest)
                    began = now[0]
                    job.run(work)
                    assert 5 <= now[0] - began < 9 and has_no_advice(), (now[0] - began, warnings)
                    assert job.outcome()[::2] == (1, "abc")
    """)


def test_stop_interrupts_the_wait_for_a_connection() -> None:
    run("""
        set_everywhere("CONNECTIONS", 1)
        async def work():
            if job.kind is logbroker.Topic:
                threading.Thread(target=job.out.append, args=["x"], kwargs={"timeout": None}, daemon=True).start()
                wait_until(lambda: Proxy.seen)
            else:
                others.append(asyncio.ensure_future(job.append(timeout=None)))
                while not Proxy.seen:
                    await asyncio.sleep(0.001)
            job.consumer.stop()
            await job.append()
        others = []
        for job in each_job():
            script("hang")
            job.run(work)
            assert "are busy" in warnings[-1] and job.outcome() == (1, 0, "abc")
    """)


def test_after_stop_a_slow_function_finishes_and_is_saved() -> None:
    run("""
        async def work():
            job.consumer.stop()
            for _ in range(20):
                now[0] += 1
                await job.append()
        for job in each_job():
            job.run(work)
            assert job.outcome() == (1, 20, "")
    """)


def test_after_stop_an_append_waits_for_its_turn_while_others_succeed() -> None:
    run("""
        set_everywhere("CONNECTIONS", 1)
        async def work():
            job.consumer.stop()
            await asyncio.gather(*(job.append() for _ in range(20)))
        job = Job()
        script(rest=take(1))
        job.run(work)
        assert job.outcome() == (1, 20, "")
    """)


def test_with_until_a_flush_waits_while_acknowledgements_arrive() -> None:
    run("""
        async def work():
            producer.send("x")
            wait_until(lambda: Proxy.seen)
            producer.send("y")
            producer.flush()
        job = Job(logbroker.Topic, until="now")
        producer = job.out.producer()
        script(rest=take(22))
        job.run(work, stops=False)
        assert len(Proxy.seen) == 2 and job.outcome() == (1, 2, "")
    """)


def test_until_gives_up_after_30_seconds_without_progress() -> None:
    run("""
        async def work():
            for _ in range(3):
                with contextlib.suppress(logbroker.Error):
                    await job.append()
        for job in each_job(until="now"):
            script(*[*[503] * 25, "pass"] * 3)
            job.run(work, stops=False)
            assert job.outcome() == (1, 3, "")
        for job in each_job(until="now"):
            script(rest=503)
            began = now[0]
            assert "503 scripted" in str(fail(logbroker.Unavailable, job.run, work, stops=False))
            assert 30 <= now[0] - began < 33 and has_no_advice() and job.outcome() == (1, 0, "abc")
    """)


def test_send_flush_and_close_wait_like_an_append_unless_the_producer_is_detached() -> None:
    run("""
        def end_outage():
            '''A real wait of the default timeout has passed.'''
            time.sleep(5.5)
            return "pass"
        async def work():
            producer.send("x")
            wait(producer)
        waits = [lambda producer: producer.send("y"), logbroker.Producer.flush]
        for wait in waits:
            job = Job(logbroker.Topic)
            producer = job.out.producer(buffer_bytes=1)
            script(end_outage)
            job.run(work)
            assert job.outcome()[::2] == (1, "")
        for wait in *waits, logbroker.Producer.close:
            job = Job(logbroker.Topic, until="now")
            producer = job.out.producer(buffer_bytes=1)
            released, began = threading.Event(), now[0]
            script(lambda: ticking.set() or released.wait() and "pass")
            fail(logbroker.Error, job.run, work)
            assert now[0] - began >= 30 and has_no_advice()
            released.set()
            producer.close(None)
            assert job.outcome()[::2] == (1, "abc")
        job, wait, released = Job(logbroker.Topic), logbroker.Producer.close, threading.Event()
        producer = job.out.producer(detached=True)
        script(lambda: ticking.set() or released.wait() and "pass")
        fail(logbroker.OutcomeUnknown, job.run, work)
    """)


def test_a_call_without_a_deadline_warns_in_an_outage() -> None:
    run("""
        out = logbroker.Topic(proxied + "out", warn=warnings.append)
        for call in lambda: out.append("x", timeout=None), lambda: out.offsets(timeout=None):
            warnings.clear()
            now[0] += 10
            script(*[503] * 100)
            call()
            assert count_warnings("503 scripted; retrying") == 3 and "answers again" in warnings[-1], warnings
        def hang():
            now[0] += 20
            wait_until(lambda: count_warnings("no answer; waiting"))
            return "pass"
        script(hang)
        out.append("x", timeout=None)
    """)


def test_only_an_error_that_the_record_can_cause_gets_the_advice_to_skip() -> None:
    run("""
        def wrap(error):
            wrapper = RuntimeError()
            wrapper.__cause__, error.__context__ = error, wrapper
            return wrapper
        def follow(error):
            later = KeyError()
            later.__context__ = error
            return later
        async def work():
            raise error
        Refused = logbroker.Refused
        good = [logbroker.Unavailable("x"), logbroker.OutcomeUnknown("x"), Refused("x", 403), Refused("x", 404)]
        good += [wrap(logbroker.Unavailable("x")), follow(good[1]), ExceptionGroup("", [ValueError(), ExceptionGroup("", good)])]
        for error in [*good, ValueError(), Refused("x", 413), wrap(Refused("x", 400))]:
            for limit, advice in (500, "limit=1"), (None, "logbroker seek"):
                for kind in logbroker.Topic, logbroker.AsyncTopic:
                    job = Job(kind, limit)
                    assert repr(fail(Exception, job.run, work)) == repr(error)
                    assert has_no_advice() if error in good else count_warnings(advice) == 1, (error, warnings)
    """)


def test_an_error_that_hides_that_of_an_append_gets_advice_only_if_the_record_can_cause_it() -> None:
    run("""
        async def work():
            with contextlib.suppress(logbroker.Error):
                await job.append(timeout=1e6)
            raise RuntimeError
        for status, is_good in (404, True), (502, True), (400, False), (409, False):
            for job in each_job(limit=None):
                script(status)
                fail(RuntimeError, job.run, work)
                assert has_no_advice() if is_good else count_warnings("logbroker seek") == 1, (status, warnings)
    """)


def test_a_timeout_around_an_append_gets_no_advice_but_a_bad_record_beside_an_append_does() -> None:
    run("""
        async def time_out():
            async with asyncio.timeout(0.05):
                await job.append()
        async def fail_beside():
            async with asyncio.TaskGroup() as group:
                group.create_task(job.append())
                await asyncio.sleep(0.05)
                raise ValueError
        script(rest=503)
        job = Job(limit=None)
        fail(TimeoutError, job.run, time_out)
        assert has_no_advice(), warnings
        job = Job(limit=None)
        fail(ExceptionGroup, job.run, fail_beside)
        assert count_warnings("logbroker seek") == 1, warnings
    """)


def test_too_many_bytes_for_one_call_get_the_advice_to_append_slices() -> None:
    run("""
        for job in each_job(limit=None):
            script(413)
            error = fail(logbroker.Refused, job.run, lambda: resolve(job.out.append_many(["ab", "cde"], keys=["k", "long key"])))
            assert str(error).endswith("2 records with 5 bytes; append them in slices, or lower the limit of the consumer")
            assert len(Proxy.seen) == 1 and has_no_advice()
        for records in ["a"], ["a", "b" * (8 << 20)]:
            for job in each_job(limit=None):
                script(413)
                assert "slices" not in str(fail(logbroker.Refused, job.run, lambda: resolve(job.out.append_batch(records))))
                assert count_warnings("logbroker seek") == 1
    """)


def test_a_dropped_record_gets_no_advice_to_skip() -> None:
    run("""
        async def work():
            producer.send("x")
            if flushes:
                producer.flush(60)
        for flushes in False, True:
            for limit in 500, None:
                job = Job(logbroker.Topic, limit)
                producer = logbroker.Topic(proxied + "out", warn=len).producer()
                script(413)
                fail(logbroker.Refused, job.run, work)
                assert has_no_advice() and job.outcome() == (1, 0, "abc")
    """)


def test_an_error_after_a_dropped_record_gets_no_advice_to_skip() -> None:
    run("""
        async def work():
            producer.send("x")
            fail(logbroker.Refused, producer.flush, 60)
            raise RuntimeError
        job, producer = Job(logbroker.Topic, None), logbroker.Topic(proxied + "out", warn=len).producer()
        script(413)
        fail(RuntimeError, job.run, work)
        assert has_no_advice(), warnings
    """)


def test_a_reader_in_a_task_warns_of_its_end_at_once() -> None:
    run("""
        missing = logbroker.AsyncTopic(url + "2", warn=warnings.append)
        async def follow():
            async for _ in missing.follow():
                pass
        async def main():
            tasks = [asyncio.ensure_future(missing.consumer("job").run(print)), asyncio.ensure_future(follow())]
            await asyncio.wait(tasks)
            assert count_warnings("the consumer has failed: 404") == count_warnings("the follower has failed: 404") == 1
            assert [task.exception().status for task in tasks] == [404, 404]
        asyncio.run(main())
    """)
