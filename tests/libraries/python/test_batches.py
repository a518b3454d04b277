"""The consumer's batches, with threads and with asyncio."""

import textwrap

from test_consumer import run as run_program

HELPERS = """
import tempfile
wide = logbroker.Topic(url.replace("events", "wide"))

def fill(count, partitions=range(4)):
    for number in partitions:
        wide.append_batch([f"{number}-{'x' * n}" for n in range(count)], partition=number, timeout=60)

def each_kind(url=url.replace("events", "wide"), **options):
    '''Yield a new directory, its consumer, and a function that runs that consumer's batches.'''
    for kind, finish in (logbroker.Topic, lambda result: result), (logbroker.AsyncTopic, asyncio.run):
        directory = tempfile.mkdtemp(dir=".")
        consumer = kind(url).consumer(directory, **{"until": "now", **options})
        yield directory, consumer, lambda *arguments, **more: finish(consumer.run_batches(*arguments, **more))

def list_rest(directory):
    seen = []
    wide.consumer(directory, until="now").run(seen.append)
    return seen
"""


def run(program: str, partitions: int = 4) -> str:
    return run_program(HELPERS + textwrap.dedent(program), "events", f"wide={partitions}")


def test_a_batch_mixes_partitions_and_saves_each_once() -> None:
    run("""
        fill(5)
        write = logbroker._files.write_at
        logbroker._files.write_at = lambda *arguments: batches and saves.append(1) or write(*arguments)
        for directory, _, run_batches in each_kind():
            batches, saves = [], []
            run_batches(batches.append)
            assert len(batches) == 1 and sorted(batches[0]) == sorted(wide.read(timeout=60)) and len(saves) == 4
            assert list_rest(directory) == []
    """)


def test_an_error_repeats_one_batch_and_run_continues_there() -> None:
    warnings = run("""
        fill(5)
        def work(batch):
            assert len(batch) <= 7
            done.extend(batch if len(done) < 14 else 1 / 0)
            batch.clear()
        for directory, _, run_batches in each_kind():
            done = []
            fail(ZeroDivisionError, run_batches, work, limit=7)
            assert len(done) == 14 and sorted(done + list_rest(directory)) == sorted(wide.read(timeout=60))
    """)
    assert warnings.count("run with limit=1") == 2 and "seek" not in warnings, warnings


def test_a_crash_repeats_one_batch() -> None:
    run("""
        def work(batch):
            if batch[0].offset:
                os.kill(os.getpid(), signal.SIGKILL)
        assert os.waitpid(fork(lambda: topic.consumer("job").run_batches(work, 2)), 0)[1] == signal.SIGKILL
        assert take_rest() == "c"
    """)


def test_a_limit_of_one_finds_the_bad_record() -> None:
    assert run("""
        for _, _, run_batches in each_kind(url):
            fail(ZeroDivisionError, run_batches, lambda batch: 1 / (1 - batch[0].offset), limit=1)
    """).count("events/0 --to 2") == 2


def test_batches_keep_to_their_share_and_their_ends() -> None:
    run("""
        fill(5)
        def work(batch):
            seen.extend(batch)
            fill(1)
        for directory, _, run_batches in each_kind(share=(1, 2)):
            seen, before = [], sorted(wide.read(timeout=60))
            run_batches(work, limit=4)
            assert sorted(seen) == [record for record in before if record.partition % 2]
            assert sorted(seen + list_rest(directory)) == sorted(wide.read(timeout=60))
    """)


def test_a_batch_does_not_wait_for_more_and_grows_while_the_function_works() -> None:
    run("""
        def work(batch):
            sizes.append(len(batch))
            fill(3) if len(sizes) == 1 else consumer.stop()
        for _, consumer, run_batches in each_kind(until=None, position=",".join(f"{n}:0" for n in range(4))):
            sizes = []
            fill(1, [0])
            stored = sum(wide.offsets("now", timeout=60).values())
            run_batches(work)
            assert sizes == [stored, 12], sizes
    """)


def test_stop_saves_a_batch_unless_a_loop_over_it_was_left() -> None:
    run("""
        def work(batch):
            for record in batch:
                consumer.stop()
                if leaves:
                    break
        for leaves, rest in (True, "abc"), (False, "c"):
            for directory, consumer, run_batches in each_kind(url):
                run_batches(work, limit=2)
                assert take_rest(directory) == rest
    """)


def test_a_batch_is_not_handed_out_after_an_edit_of_its_file() -> None:
    run("""
        def work(batch):
            seen.extend(batch)
            with open(f"{directory}/1", "w") as file:
                file.write("2")
        fill(2)
        for directory, _, run_batches in each_kind():
            seen = []
            assert "was changed while" in str(fail(logbroker.Error, run_batches, work, limit=1))
            assert [record.partition for record in seen] == [0]
    """)


def test_a_wrong_limit_or_function_is_refused_before_the_run() -> None:
    run("""
        def produce(batch):
            yield
        for directory, _, run_batches in each_kind(url):
            for function, limit in (print, 0), (print, -1), (print, None), (print, 1.5), (None, 1), (produce, 1):
                fail((TypeError, ValueError), run_batches, function, limit=limit)
            assert not os.listdir(directory)
            run_batches(lambda batch: None, limit=10**6)
            assert take_rest(directory) == ""
    """)


def test_a_consumer_flushes_its_files_side_by_side() -> None:
    run("""
        fill(1)
        logbroker._consumer.TEND_SECONDS = 99
        together = threading.Barrier(4)
        def work(record):
            os.fsync = lambda _: together.wait(20) or os.close(-1)
        assert "job/" in str(fail(OSError, wide.consumer("job", until="now").run, work))
    """)
