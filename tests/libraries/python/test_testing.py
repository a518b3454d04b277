"""The broker for a program's tests."""

from test_fitting import run


def test_the_broker_has_the_topics_and_leaves_nothing_behind() -> None:
    run("""
        import urllib.request
        os.environ["TMPDIR"] = os.getcwd()
        with logbroker.testing.broker("raw=4", "-dead", json=True) as broker:
            assert [len(logbroker.Topic(broker.url(name)).offsets(timeout=60)) for name in ("raw", "-dead")] == [4, 1]
            logbroker.Topic(broker.url("raw")).append("7", timeout=60)
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            assert opener.open(broker.url("raw") + "/records").headers["Content-Type"] == "application/json"
            assert "only raw, -dead" in str(fail(ValueError, broker.url, "events")) and os.listdir()
        assert not os.listdir()
    """)


def test_the_broker_ends_when_its_test_is_killed() -> None:
    run("""
        os.environ["TMPDIR"] = os.getcwd()
        def work():
            with logbroker.testing.broker():
                assert os.listdir()
                os.kill(os.getpid(), signal.SIGKILL)
        assert os.waitpid(fork(work), 0)[1] == signal.SIGKILL
        wait_until(lambda: not os.listdir())
    """)


def test_a_failed_start_has_the_brokers_message() -> None:
    run("""
        assert "the number of partitions must be" in str(fail(logbroker.Error, logbroker.testing.broker("raw=0").__enter__))
        assert "an argument of its own" in str(fail(TypeError, logbroker.testing.broker(["raw"]).__enter__))
    """)


def test_the_program_is_also_sought_in_sbin_and_the_error_names_the_package() -> None:
    run("""
        import shutil
        paths = []
        shutil.which = lambda _, path: paths.extend(path.split(":"))
        assert "install the package logbroker" in str(fail(logbroker.Error, logbroker.testing.broker().__enter__))
        assert paths == [*os.get_exec_path(), "/usr/local/sbin", "/usr/sbin"]
    """)
