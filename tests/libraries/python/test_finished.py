"""A position moves only for finished work: futures, lazy results and caught cancellations. Also "now", and Unix sockets."""

from test_consumer import run
from test_sent import run as run_with_readers


def test_a_consumer_waits_for_returned_futures() -> None:
    run("""
        from concurrent.futures import ThreadPoolExecutor, wait
        from multiprocessing.pool import ThreadPool
        def work(record):
            1 / (1 - record.offset)
        with ThreadPoolExecutor() as pool, ThreadPool(1) as other:
            for number, function in enumerate([
                lambda record: pool.submit(work, record),
                lambda record: [None, pool.submit(int), pool.submit(work, record)],
                lambda record: (pool.submit(pool.submit, work, record),),
                lambda record: wait([pool.submit(work, record)]),
                lambda record: {pool.submit(work, record): record},
                lambda record: {"name": "a", "stored": pool.submit(work, record)},
                lambda record: {record: pool.submit(work, record)}.values(),
                lambda record: other.apply_async(work, [record]),
            ]):
                fail(ZeroDivisionError, topic.consumer(f"a{number}", until="now").run, function)
                fail(ZeroDivisionError, asyncio.run, later.consumer(f"b{number}", until="now").run(function))
                assert take_rest(f"a{number}") == take_rest(f"b{number}") == "bc"
            fail(ZeroDivisionError, topic.consumer("job", until="now").run_batches, lambda rs: [pool.submit(work, r) for r in rs])
            assert take_rest() == "abc"
    """)


def test_a_returned_document_may_contain_itself() -> None:
    run("""
        import collections
        document = collections.defaultdict(list)
        document["itself"] = document
        topic.consumer("job", until="now").run(lambda _: document)
        assert take_rest() == ""
    """)


def test_asyncio_awaits_a_returned_list_in_turn() -> None:
    warnings = run("""
        async def work(record):
            await asyncio.sleep(0.01 if record.offset == 0 else 0)
            seen.append(1 / (1 - record.offset))
        for number, wrap in enumerate([lambda work: work, asyncio.ensure_future]):
            seen = []
            fail(ZeroDivisionError, asyncio.run, later.consumer(f"{number}", until="now").run(lambda r: [wrap(work(r))]))
            assert take_rest(f"{number}") == "bc"
        seen = []
        fail(ZeroDivisionError, asyncio.run, later.consumer("job", until="now").run_batches(lambda rs: list(map(work, rs))))
        assert seen == [1]
        fail(TypeError, topic.consumer("job", until="now").run_batches, lambda rs: list(map(work, rs)))
        assert take_rest() == "abc"
    """)
    assert "never awaited" not in warnings, warnings


def test_an_object_that_awaits_to_itself_is_finished_work() -> None:
    run("""
        class Row:
            '''A model of Tortoise ORM behaves so, as does a client of redis.asyncio.'''
            awaits = 0
            def __await__(self):
                self.awaits += 1
                assert self.awaits == 1
                yield from ()
                return self
        async def create(_):
            return Row()
        asyncio.run(later.consumer("job", until="now").run(create))
        asyncio.run(later.consumer("batches", until="now").run_batches(lambda batch: asyncio.gather(*map(create, batch))))
        assert take_rest() == take_rest("batches") == ""
    """)


def test_a_returned_generator_or_map_is_refused() -> None:
    warnings = run("""
        from concurrent.futures import ThreadPoolExecutor
        from itertools import starmap
        from multiprocessing.pool import ThreadPool
        def generate(work, items):
            yield work(items)
        async def generate_async(work, items):
            yield work(items)
        with ThreadPoolExecutor() as pool, ThreadPool(1) as other:
            for make in map, filter, starmap, pool.map, other.imap, generate, generate_async:
                for method in "run", "run_batches":
                    run, run_async = (getattr(source.consumer("job", until="now"), method) for source in (topic, later))
                    assert "put list() around it" in str(fail(TypeError, run, lambda items: make(str, items)))
                    fail(TypeError, asyncio.run, run_async(lambda items: make(str, items)))
        topic.consumer("other", until="now").run(iter)  # A database's cursor is such an iterator.
        assert take_rest() == "abc" and take_rest("other") == ""
    """)
    assert "seek" not in warnings, warnings


def test_a_caught_cancellation_ends_the_run_without_a_save() -> None:
    run("""
        async def work(record):
            try:
                async with asyncio.timeout(0):  # This cancellation is the function's own.
                    await asyncio.Event().wait()
            except TimeoutError:
                pass
            if record.offset == 1:
                asyncio.current_task().cancel()
                try:
                    await asyncio.Event().wait()
                except asyncio.CancelledError:
                    return
        async def follow():
            async for batch in later.follow("position", until="now", limit=1):
                await work(batch[0])
        for start in (lambda: later.consumer("job", until="now").run(work), follow,
                      lambda: later.consumer("batches", until="now").run_batches(lambda batch: work(batch[0]), 1)):
            fail(asyncio.CancelledError, asyncio.run, start())
        assert take_rest() == take_rest("batches") == "bc" and next(iter(topic.follow("position")))[0].data == b"b"
    """)


def test_a_cancellation_just_before_the_function_is_noticed_too() -> None:
    run("""
        logbroker._sent.Watch.begin = lambda _: asyncio.current_task().cancel()  # Ctrl-C can come at any line.
        async def work(_):
            try:
                await asyncio.Event().wait()
            except asyncio.CancelledError:
                return
        async def follow():
            async for batch in later.follow("position", until="now"):
                await work(batch)
        for start in (lambda: later.consumer("job", until="now").run(work), follow,
                      lambda: later.consumer("batches", until="now").run_batches(work)):
            fail(asyncio.CancelledError, asyncio.run, start())
        logbroker._sent.Watch.begin = lambda _: None
        assert take_rest() == take_rest("batches") == "abc" and len(next(iter(topic.follow("position")))) == 3
    """)


def test_an_export_that_is_cancelled_does_not_end_normally() -> None:
    run_with_readers("""
        import itertools
        for _, read, rest in itertools.islice(each_reader(until="now"), 3, None):  # These are the readers of asyncio.
            fail(asyncio.CancelledError, read, lambda _: asyncio.current_task().cancel())
            assert rest()
    """)


def test_now_leaves_out_the_records_before_the_call() -> None:
    run("""
        logbroker._offsets.NOW_SECONDS = 60
        wide = logbroker.Topic(url.replace("events", "wide"))
        for source in topic, wide:
            source.append("old", partition=0, timeout=60)
        followers = [topic.follow(since="now", until="now"), topic.follow("position", since="now", until="now"),
                     wide.follow(since="now", until="now", partitions=[0])]
        consumers = [topic.consumer("job", since="now", until="now"),
                     wide.consumer("wide", since="now", until="now", share=(0, 65))]
        for source in topic, wide:
            source.append("new", partition=0, timeout=60)
        seen = [record for follower in followers for batch in follower for record in batch]
        for consumer in consumers:
            consumer.run(seen.append)
        assert [record.data for record in seen] == [b"new"] * 5, seen
    """, "events", "wide=130")


def test_now_asks_only_without_a_position_and_never_in_asyncio() -> None:
    run("""
        take_rest()
        list(topic.follow("position", until="now"))
        silent.setblocking(False)
        hung, hung_later = logbroker.Topic(silent_url), logbroker.AsyncTopic(silent_url)
        hung.consumer("job", since="now"), hung.consumer("new", since="now", position="0:0"), hung.consumer("new", since="5m")
        hung.follow("position", since="now"), hung.follow(position="0:0", since="now")
        hung_later.consumer("new", since="now"), hung_later.follow(since="now")
        fail(BlockingIOError, silent.accept)
        hung.follow(since="now")
        silent.accept()
    """)


def test_a_topic_reaches_a_unix_socket() -> None:
    run("""
        import subprocess
        with open("broker.ini", "w") as file:
            print("[broker]", f"data_dir = {os.path.abspath('data')}", "listen = 127.0.0.1:0", "workers = 1",
                  "http = 127.0.0.1:0", "[gateway]", f"listen = unix:{os.path.abspath('gateway')}",
                  "[topics]", "events = 1", "[log]", "visibility = written", sep="\\n", file=file)
        os.mkdir("data")
        local = logbroker.Topic("http://localhost/topics/events", socket="gateway")
        local_later = logbroker.AsyncTopic(away_url, socket=os.path.abspath("gateway"))
        assert os.path.abspath("gateway") in str(fail(logbroker.Unavailable, local.append, "d", timeout=1))
        broker = subprocess.Popen(["logsupervisor", "-f", "broker.ini"])
        atexit.register(lambda: broker.terminate() or broker.wait())
        os.chdir("/")
        pickle.loads(pickle.dumps(local)).append("d", timeout=60)
        asyncio.run(local_later.append("e", timeout=60))
        with local.producer() as producer:
            producer.send("f")
        assert [record.data for batch in local.follow(until="now") for record in batch] == [b"d", b"e", b"f"]
        for wrong in "", "x" * 108, "a\\0b":
            fail(ValueError, logbroker.Topic, url, socket=wrong)
    """)
