"""What an older Python gets, and what an import loads."""

import ast
import subprocess
import sys
from pathlib import Path

import logbroker

PROGRAMS = [Path(logbroker.__file__), *Path(logbroker.__file__).parents[2].glob("examples/*.py")]
# This interpreter poses as an older one, without the modules and names that the programs need later.
OLDER = """
import runpy, sys, typing
del typing.LiteralString
sys.version_info, sys.version = (3, 14, 0), "3.14.0 (main)"
runpy.run_path(sys.argv[1], run_name="__main__")
"""


def test_an_older_python_gets_one_message_with_the_version_and_the_interpreter() -> None:
    assert len(PROGRAMS) > 4
    for program in PROGRAMS:
        ast.parse(program.read_text(), program.name, feature_version=(3, 7))  # the oldest grammar that ast knows
        errors = subprocess.run([sys.executable, "-S", "-c", OLDER, program], capture_output=True, text=True, timeout=60).stderr
        assert errors.endswith(f" needs Python 3.15 or later, but {sys.executable} is 3.14.0\n"), errors
        assert errors.count("Traceback") <= 1, errors


def test_a_blocking_program_does_not_load_asyncio() -> None:
    program = """
import sys, logbroker
topic = logbroker.Topic(sys.argv[1])
topic.append("a", timeout=60)
with topic.producer() as producer:
    producer.send("b")
assert next(topic.read(timeout=60)) and next(iter(topic.follow()))
assert not {"asyncio", "concurrent.futures", "subprocess"} & sys.modules.keys()
"""
    with logbroker.testing.broker() as broker:
        subprocess.run([sys.executable, "-S", "-c", program, broker.url("events")], check=True, timeout=120)
