"""A consumer in asyncio waits for the appends that its function has left unfinished."""

from test_calls import run


def test_the_consumer_waits_through_an_outage_for_an_append_in_a_task() -> None:
    run("""
        async def append_twice():
            await job.out.append("x")
            await job.out.append_many(["y"])
        async def append_nested():
            await asyncio.gather(append_twice(), append_twice())
        for limit, start, stored in [
            (None, lambda: asyncio.create_task(job.out.append("x")), 3),
            (None, lambda: asyncio.gather(job.out.append_many(["x"]), job.out.append_batch(["y"])), 6),
            (500, lambda: asyncio.create_task(append_twice()), 2),
            (500, lambda: asyncio.create_task(append_nested()), 4),
            (None, lambda: asyncio.create_task(append_nested()), 12),
        ]:
            async def work():
                start()
            job = Job(limit=limit, until="now")
            script(*[503] * 20)
            job.run(work, stops=False)
            assert job.outcome()[1:] == (stored, "")
    """)


def test_the_consumer_waits_for_the_task_of_any_record_and_for_each_round_of_it() -> None:
    run("""
        async def append_in_rounds():
            for _ in range(3):
                await asyncio.gather(job.out.append("x"))
        async def work():
            if job.calls == 3:
                asyncio.create_task(append_in_rounds())
        job = Job(limit=None, until="now")
        script(*[503] * 20)
        job.run(work, stops=False)
        assert job.outcome() == (3, 3, "")
    """)


def test_the_consumer_fails_with_an_unfinished_append_and_advises_no_skip() -> None:
    errors = run("""
        async def work():
            task = asyncio.create_task(job.out.append("x"))
            while has_ended and not task.done():
                await asyncio.sleep(0.001)
        for has_ended in False, True:
            for limit in 500, None:
                job = Job(limit=limit)
                script(413)
                assert fail(logbroker.Refused, job.run, work).status == 413
                assert has_no_advice() and job.outcome() == (1, 0, "abc")
        job, has_ended = Job(), False
        script(rest=503)
        job.run(work)
        assert has_no_advice() and job.outcome() == (1, 0, "abc")
    """)
    assert "never retrieved" not in errors, errors


def test_an_unfinished_append_that_fails_at_once_is_no_success() -> None:
    run("""
        async def refused():
            asyncio.gather(job.out.append("x"))
        async def empty():
            asyncio.gather(job.out.append(""))
        async def answer_at_once(_, sock, writing, seconds):
            '''In a busy event loop, the answer is there at the next turn.'''
            return logbroker._waiting.is_ready(sock, writing, seconds)
        logbroker._waiting.AsyncWaiter._poll = answer_at_once
        asyncio.log.logger.disabled = True  # It would report the error of each gather.
        for work, kind in (refused, logbroker.Refused), (empty, ValueError):
            for limit in 500, None:
                job = Job(limit=limit)
                script(rest=413)
                fail(kind, job.run, work)
                assert job.outcome() == (1, 0, "abc")
    """)


def test_an_error_that_is_lost_in_a_task_above_the_append_is_no_success() -> None:
    errors = run("""
        async def gather(record):
            await asyncio.gather(job.out.append(record))
        async def gather_twice(record):
            await asyncio.gather(gather(record))
        async def group(record):
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(job.out.append(record))
        async def eager(record):
            await asyncio.gather(asyncio.create_task(job.out.append(record), eager_start=True))
        async def work():
            task = asyncio.create_task(helper(record))
            while has_ended and not task.done():
                await asyncio.sleep(0.001)
        for helper in gather, gather_twice, group, eager:
            for record, has_ended, kind in ("", False, ValueError), ("", True, ValueError), ("x", True, logbroker.Refused):
                for limit in 500, None:
                    job = Job(limit=limit)
                    script(rest=413)
                    fail(ExceptionGroup if helper is group else kind, job.run, work)
                    assert job.outcome() == (1, 0, "abc")
    """)
    assert "never retrieved" not in errors, errors


def test_a_cancelled_append_that_was_left_unfinished_is_no_success() -> None:
    run("""
        async def work():
            task, loop = asyncio.create_task(job.out.append("x")), asyncio.get_running_loop()
            script(lambda: loop.call_soon_threadsafe(task.cancel) and "hang")
        job = Job(limit=None)
        assert "cancelled" in str(fail(logbroker.Error, job.run, work))
        assert job.outcome() == (1, 0, "abc")
    """)


def test_an_append_without_await_is_an_error_of_the_program() -> None:
    errors = run("""
        async def work():
            job.out.append("x")
        for limit in 500, None:
            job = Job(limit=limit)
            assert "without await" in str(fail(TypeError, job.run, work))
            assert not count_warnings("seek") and job.outcome() == (1, 0, "abc")
    """)
    assert "never awaited" not in errors, errors


def test_an_error_that_the_function_has_handled_does_not_fail_the_consumer() -> None:
    run("""
        async def work():
            await asyncio.gather(job.out.append("x"), return_exceptions=True)
            with contextlib.suppress(logbroker.Refused):
                await job.out.append("x")
            with contextlib.suppress(logbroker.Refused):
                await asyncio.create_task(gather())
            asyncio.create_task(job.out.append("x")).cancel()
        async def gather():
            await asyncio.gather(job.out.append("x"))
        job = Job()
        script(rest=413)
        job.run(work)
        assert job.outcome() == (1, 0, "")
    """)


def test_the_consumer_waits_neither_for_a_timeout_of_its_own_nor_for_another_task() -> None:
    run("""
        async def work(_):
            tasks.append(asyncio.create_task(job.out.append("x", timeout=1e9)))
            requests.put_nowait(1)
            while len(Proxy.seen) < 2:
                await asyncio.sleep(0.001)
        async def serve():
            await requests.get()
            await job.out.append("x")
        async def main():
            tasks.append(asyncio.create_task(serve()))
            await job.consumer.run_batches(work)
            assert not any(task.done() for task in tasks)
        job, tasks, requests = Job(until="now"), [], asyncio.Queue()
        script(rest=lambda: time.sleep(999))
        asyncio.run(main())
        assert job.outcome() == (0, 0, "")
    """)


def test_an_absent_second_broker_stops_the_consumer_only_if_the_program_loses_the_error() -> None:
    run("""
        logs, tasks = logbroker.AsyncTopic(away_url), []
        async def log(append):
            with contextlib.suppress(logbroker.Unavailable):
                await append
        async def work():
            tasks.append(asyncio.create_task(wrap(logs.append("x"))))
            return None if len(tasks) < 3 else ended.extend(task.done() for task in tasks[:2])
        job, wrap, ended = Job(limit=None), log, []
        job.run(work)
        assert job.outcome() == (3, 0, "") and ended[0] and not ended[1]
        async def gather():
            asyncio.gather(logs.append("x"), return_exceptions=True)
        async def call_back():
            asyncio.create_task(logs.append("x")).add_done_callback(lambda task: task.cancelled() or task.exception())
        job = Job(limit=None)
        fail(logbroker.Unavailable, job.run, gather)
        assert has_no_advice() and job.outcome() == (1, 0, "abc")
        job = Job(limit=None)
        job.run(call_back)
        assert job.outcome() == (3, 0, "")
        job, wrap = Job(limit=None), lambda append: append
        fail(logbroker.Unavailable, job.run, work)
        assert has_no_advice() and job.outcome() == (1, 0, "abc")
    """)


def test_the_appends_are_still_coroutine_functions_for_mocks() -> None:
    run("""
        from unittest import mock
        fake = mock.create_autospec(logbroker.AsyncTopic, instance=True)
        asyncio.run(fake.append("x"))
        fake.append.assert_awaited_once_with("x")
        with mock.patch.object(later, "append_many") as append_many:
            assert isinstance(append_many, mock.AsyncMock)
    """)
