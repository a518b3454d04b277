#!/usr/bin/env python3
"""usage: store_campaign.py [--runs N] [--only NUMBER] [--rclone DIRECTORY]

Each run backs up a few pieces to a store with random faults, and restores them. Odd runs encrypt. With --rclone, every second
pair of runs uses that rclone instead of the one in PATH. Start it in a build that has tests/faults/wallclock.so and
tests/backup/continuous/reports.so.

LOGBROKER_TEST_SEED and --only repeat the choices of a run; the order of parallel downloads still varies.
"""

import argparse
import os
import random
import re
import resource
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]
from store import BUSY, ENDINGS, Cut, Fault, LostAnswer, Request  # noqa: E402
from store_kit import TOP, Program, Site, expect_status, finish, open_site, passes  # noqa: E402

FAULTS = ["lost answers", "cut bodies", "503", "late listings", "outages", "no overwriting", "lost piece"]
LAG_S = 20


class Run:
    def __init__(self, site: Site, seed: str, counts: Counter[str]) -> None:
        self.site = site
        self.store = site.store
        self.counts = counts
        self.chance = random.Random(seed)
        self.faults = {fault for fault in FAULTS if self.chance.random() < (0.25 if fault == "lost piece" else 0.35)}
        self.loss_countdown = self.chance.randint(1, 12) if "lost piece" in self.faults else 0
        self.has_lost_piece = False
        self.is_loss_audited = False
        self.is_loss_excused = False
        self.repeats = 0
        self.repeated: Fault = None

    # ---- faults ----

    def begin_faults(self) -> None:
        self.store.choose_fault = self.choose_fault
        self.store.forbids_overwriting = "no overwriting" in self.faults
        if "late listings" in self.faults:
            self.store.listing_lag_s = self.chance.choice([LAG_S, self.chance.uniform(1, LAG_S)])
        self.counts.update(self.faults & {"no overwriting", "late listings"})

    def end_faults(self) -> None:
        self.store.end_faults()
        self.store.come_back()

    def choose_fault(self, request: Request) -> Fault:
        """Faults come in bursts, because rclone hides a single one."""
        if request == ("list", TOP):
            self.is_loss_audited = True
        if self.loss_countdown and self.store.objects:
            self.loss_countdown -= 1
            if not self.loss_countdown:
                self.lose_piece()
        if "outages" in self.faults and self.chance.random() < 0.05:
            self.counts["outages"] += 1
            self.store.go_away()
        elif not self.repeats and self.chance.random() < 0.3:
            self.begin_burst(request)
        if not self.repeats:
            return None
        self.repeats -= 1
        return self.repeated

    def begin_burst(self, request: Request) -> None:
        name = self.chance.choice(["cut bodies"] * (request.kind == "get") + ["lost answers"] * (request.kind == "put") +
                                  ["lost answers", "cut bodies", "503"])
        if name not in self.faults or (name == "cut bodies" and request.kind not in ("get", "list")):
            return
        stored = self.store.objects.get(request.key)
        cut = Cut(self.chance.randrange(self.chance.choice([33, len(stored.body) if stored else 60])), self.chance.choice(ENDINGS))
        self.repeated = {"lost answers": LostAnswer(), "cut bodies": cut, "503": BUSY}[name]
        self.repeats = self.chance.randint(1, 5)
        self.counts[name] += 1

    def lose_piece(self) -> None:
        key = self.chance.choice(self.site.list_pieces())
        if self.chance.random() < 0.5:
            self.store.lose(key)
        else:
            self.store.shorten(key, self.chance.randrange(len(self.store.objects[key].body)))
        self.counts["lost piece"] += 1
        self.has_lost_piece = True
        self.is_loss_audited = False

    def step(self, program: Program, seconds: int) -> None:
        with self.store.lock:
            if not self.store.listener and self.chance.random() < 0.7:
                self.store.come_back()
        program.step(seconds)

    def finish(self, program: Program) -> int:
        for _ in range(100):
            if program.process.returncode is not None:
                return program.process.returncode
            self.step(program, 15)
        raise AssertionError(f"{program.log.name} does not end")

    # ---- the run ----

    def run(self) -> None:
        self.begin_faults()
        writer = self.write_pieces()
        is_calm = self.chance.random() < 0.3
        if is_calm:
            self.catch_up(writer)
        status = self.stop(writer)
        self.counts[f"writer {status}"] += 1
        expect_status(status, *([0] if is_calm and not self.has_lost_piece else [0, 7]))
        if status == 0 or not self.has_lost_piece:
            self.begin_restore_faults()
            self.check_restore(status)
        if status != 0:
            writer = self.site.launch_writer()
            self.catch_up(writer)
            status = self.stop(writer)
            expect_status(status, 0)
            self.check_restore(status)
        assert self.site.count_folders() <= (2 if self.has_lost_piece else 1), "the writer made an extra full copy"
        self.counts["new folders"] += self.site.count_folders() - 1

    def write_pieces(self) -> Program:
        self.site.produce(self.chance.choice([1, 100, 1500]))
        writer = self.site.launch_writer()
        writer.await_nap()
        self.site.produce(self.chance.choice([1, 100, 1500]))
        self.step(writer, self.chance.choice([1, 10, 10, 300]))
        if self.chance.random() < 0.2:
            self.counts["restarts"] += 1
            writer.kill()
            writer = self.site.launch_writer()
            writer.await_nap()
        self.site.produce()
        return writer

    def catch_up(self, writer: Program) -> None:
        self.end_faults()
        writer.catch_up(15)

    def stop(self, writer: Program) -> int:
        """The last audit follows the signal, so the writer must notice each earlier loss."""
        self.step(writer, 0)
        self.is_loss_audited = True
        writer.process.terminate()
        status = self.finish(writer)
        self.is_loss_excused = self.has_lost_piece and not self.is_loss_audited
        return status

    def begin_restore_faults(self) -> None:
        self.loss_countdown = 0
        self.store.choose_fault = self.choose_fault
        self.store.come_back()

    def check_restore(self, writer_status: int) -> None:
        if self.is_loss_excused:
            self.counts["late losses"] += 1
            return
        self.site.clock.advance(LAG_S)
        restore = self.site.launch_restore()
        if self.finish(restore) == 4:
            self.counts["restore 4"] += 1
            assert not restore.said("torn|damaged|missing"), "a failed restore reported damage"
            self.end_faults()
            restore = self.site.launch_restore()
            self.finish(restore)
        assert not restore.said("torn|damaged|missing"), "the restore reported damage"
        if writer_status == 0:
            self.site.expect_records(restore)
            self.counts["exact"] += 1
        else:
            self.check_newest_point(restore)

    def check_newest_point(self, restore: Program) -> None:
        """The last round failed, so the store decides which records the backup has."""
        pieces = self.site.list_pieces()
        expect_status(restore.process.returncode, 0 if pieces else 2)
        if pieces:
            point = re.sub("[-:]", "", restore.said(r"restored the point of (\S+)")[0])
            restored = self.site.read_restored()
            assert f"-{point}-" in pieces[-1].rpartition("/")[2], f"restored {point} instead of {pieces[-1]}"
            assert restored == self.site.records[:len(restored)], "restored other records"


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__.removeprefix("usage: "))
    parser.add_argument("--runs", type=int, default=200)
    parser.add_argument("--only", type=int)
    parser.add_argument("--rclone", default="", type=lambda path: path and os.path.abspath(path))
    options = parser.parse_args()
    seed = os.environ.get("LOGBROKER_TEST_SEED") or str(random.getrandbits(32))
    print(f"LOGBROKER_TEST_SEED={seed}", flush=True)
    counts = {number: Counter[str]() for number in (range(options.runs) if options.only is None else [options.only])}

    def run(number: int) -> None:
        with open_site(number % 2 == 1, options.rclone if number % 4 >= 2 else "") as site:
            Run(site, f"{seed} {number}", counts[number]).run()

    with ThreadPoolExecutor(4) as pool:
        results = list(pool.map(lambda number: passes(f"run {number} of seed {seed}", lambda: run(number)), counts))
    total = sum(counts.values(), Counter[str]())
    print_summary(list(counts.values()))
    if len(counts) >= 50:
        results.append(passes("most writers exit with 0", lambda: expect_majority(total["writer 0"], len(counts))))
    finish(results)


def expect_majority(count: int, runs: int) -> None:
    assert count > runs / 2, f"only {count} of {runs}"


def print_summary(runs: list[Counter[str]]) -> None:
    titles = {fault: f"with {fault}" for fault in FAULTS} | {
        "restarts": "with a kill and a restart", "writer 0": "the writer exits with 0", "writer 7": "the writer exits with 7",
        "new folders": "a new folder after a lost piece", "restore 4": "a restore exits with 4, and is repeated",
        "late losses": "a piece is lost after the last audit began", "exact": "the last restore is exact"}
    usages = [resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
    print(f"| {len(runs):4} runs, in {sum(usage.ru_utime + usage.ru_stime for usage in usages):.0f} processor seconds")
    for name, title in titles.items():
        print(f"| {sum(1 for counts in runs if counts[name]):4} {title}")


if __name__ == "__main__":
    main()
