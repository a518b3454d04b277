"""Rule 52: consumers at work meet mishaps in a random order, and the ledger shows what they have done.

LOGBROKER_TEST_SCALE=N runs N rounds. LOGBROKER_TEST_SEED repeats the choices, but not the timing.
"""

import itertools
import os
import random
import signal
import time
from functools import partial

from jobs import list_skips
from kit import SCALE
from kit.checks import check, same
from kit.consumers import Job, catch_up, list_handled, read_ledger
from kit.drivers import Handle, until
from kit.mishaps import end_broker, start_again
from scene import Scene, rule

FIRST_PARTITIONS, MOST_PARTITIONS, MOST_PROCESSES = 3, 12, 4


class Campaign:
    def __init__(self, scene: Scene, seed: int) -> None:
        self.scene, self.random = scene, random.Random(seed)
        self.ends = [0] * FIRST_PARTITIONS
        self.removed: set[tuple[int, int]] = set()  # the places that retention may have taken before they were handled
        self.kills = 0
        self.spare = [scene.topic]  # processes without a job; a new one is costly
        self.jobs: dict[Job, tuple[Handle, list[int]]] = {}

    def start(self, share: list[int]) -> None:
        topic = self.spare.pop() if self.spare else self.scene.open(driver=self.scene.start_driver())
        self.jobs[Job(topic, share=share, pause=0.01, on_gap="earliest")] = topic, share

    def stop(self, job: Job) -> list[int]:
        job.run.goes_on(0)
        job.stop()
        topic, share = self.jobs.pop(job)
        self.spare.append(topic)
        return share

    def append(self, partition: int, count: int) -> None:
        self.scene.fill([f"{partition}-{self.ends[partition] + number}" for number in range(count)], partition)
        self.ends[partition] += count

    def await_record(self, partition: int, offset: int) -> None:
        until(lambda: any(job.run.ended.is_set() for job in self.jobs) or f"{partition}-{offset}" in list_handled(),
              f"offset {offset} of partition {partition}")
        for job in self.jobs:
            job.run.goes_on(0)

    def give_work(self) -> Job:
        """Returns a job that is likely to be in the middle of a page."""
        self.append(self.random.randrange(len(self.ends)), self.random.randint(1, 20))
        partition = self.random.randrange(FIRST_PARTITIONS)
        self.append(partition, 40)
        self.await_record(partition, self.ends[partition] - 40)
        time.sleep(self.random.uniform(0, 0.05))
        return next(job for job, (_, (number, count)) in self.jobs.items() if partition % count == number)

    def kill_process(self) -> None:
        topic, share = self.jobs.pop(self.give_work())
        topic.driver.kill()
        self.kills += 1
        self.start(share)

    def restart_process(self) -> None:
        self.start(self.stop(self.give_work()))

    def change_number(self) -> None:
        """Starts the new shares and stops the old ones, in any order."""
        self.give_work()
        count = self.random.choice([count for count in range(1, MOST_PROCESSES + 1) if count != len(self.jobs)])
        steps = [*(partial(self.stop, job) for job in self.jobs), *(partial(self.start, [n, count]) for n in range(count))]
        for step in self.random.sample(steps, len(steps)):
            step()

    def add_partition(self) -> None:
        if len(self.ends) < MOST_PARTITIONS:
            self.ends.append(0)
            self.scene.set_partitions(len(self.ends))
            self.append(len(self.ends) - 1, 10)

    def overtake(self) -> None:
        """Removes more than a page while the processes are frozen. A newer partition may have no file yet, and so no skip."""
        self.give_work()
        partition = self.random.randrange(FIRST_PARTITIONS)
        self.signal_all(signal.SIGSTOP)
        last = max((offset for number, offset, _ in read_ledger() if number == partition), default=-1)
        self.append(partition, 110)
        self.scene.trim(partition)
        self.removed |= {(partition, offset) for offset in range(last + 1, self.ends[partition])}
        self.signal_all(signal.SIGCONT)

    def signal_all(self, number: signal.Signals) -> None:
        for topic, _ in self.jobs.values():
            topic.driver.process.send_signal(number)

    def restart_broker(self) -> None:
        self.give_work()
        end_broker(self.scene, self.random.choice([signal.SIGTERM, signal.SIGKILL]))
        start_again(self.scene)

    def play(self) -> None:
        catch_up(self.scene.topic)
        for number in range(2):
            self.start([number, 2])
        mishaps = [self.kill_process, self.restart_process, self.change_number] * 2
        mishaps += [self.add_partition, self.overtake, self.restart_broker]
        for mishap in self.random.sample(mishaps * SCALE, len(mishaps) * SCALE):
            mishap()
        for partition in range(len(self.ends)):
            self.append(partition, 1)
            self.await_record(partition, self.ends[partition] - 1)
        for job in list(self.jobs):
            self.stop(job)

    def judge(self) -> None:
        ledger = read_ledger()
        same([record for record in ledger if record[2] != f"{record[0]}-{record[1]}"], [], "records at a wrong place")
        places = [(partition, offset) for partition, offset, _ in sorted(ledger, key=lambda record: record[0])]
        same([pair for pair in itertools.pairwise(places) if pair[0] > pair[1]], [], "records out of order")
        copies = len(places) - len(set(places))
        check(copies <= self.kills, f"{copies} copies after {self.kills} kills")
        missed = {(partition, offset) for partition, end in enumerate(self.ends) for offset in range(end)} - set(places)
        same(sorted(missed - self.removed), [], "missed records that retention had not removed")
        reported = sum(list_skips(self.scene))  # a kill between a warning and its save repeats the warning
        check(0 < len(missed) <= reported, f"{len(missed)} records were missed, and {reported} reported as skipped")


@rule(52, partitions=FIRST_PARTITIONS, seconds=20 * SCALE)
def campaign(scene: Scene) -> None:
    seed = int(os.environ.get("LOGBROKER_TEST_SEED") or random.randrange(2**31))
    print(f"LOGBROKER_TEST_SEED={seed} for the campaign of {scene.language}", flush=True)
    game = Campaign(scene, seed)
    game.play()
    game.judge()
