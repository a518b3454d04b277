#!/usr/bin/env python3
"""usage: store_rows.py [PATTERN...]

The continuous backup on a store with one fault at a time, through the rclone in PATH. Start it in a build that has
tests/faults/wallclock.so and tests/backup/continuous/reports.so.
PATTERN selects rows by their names, which end in :plain or :crypt.
"""

import fnmatch
import json
import re
import shutil
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]
from kit.broker import list_children  # noqa: E402
from store import BUSY, DENIED, NOT_FOUND, Cut, Fault, LostAnswer, Request  # noqa: E402
from store_kit import OTHER_PASSWORD, PASSWORD, TOP, Program, Site, expect_status, finish, open_site, passes  # noqa: E402
from store_sftp import serve_sftp  # noqa: E402

PLAIN, CRYPT, BOTH = ["plain"], ["crypt"], ["plain", "crypt"]
LOSS = "is missing or short"
DAMAGE = "torn|damaged|cannot decrypt"
# An encrypted piece has a header of 32 bytes, and then blocks of 64 KiB and 16 bytes.
IN_HEADER, AFTER_HEADER, IN_BLOCK, AFTER_BLOCK = 20, 32, 1000, 32 + 65552
ALWAYS, DAY_S = 1000, 86400
LARGE = 1500  # records, for a piece of two blocks
# These flags of rclone are the user's to set, so they get a value that works. "" needs a file or a server, and is left out.
SETTINGS = {"config": "rclone.conf", "bind": "127.0.0.1", "bwlimit": "1G", "bwlimit-file": "1G", "tpslimit": "1000", "dscp": "LE",
            "header": "X-Made-Up: 1", "header-download": "X-Made-Up: 2", "header-upload": "X-Made-Up: 3", "disable": "ListR",
            "cache-dir": "cache", "temp-dir": ".", "max-buffer-memory": "1G", "max-connections": "8", "order-by": "size",
            "cutoff-mode": "soft", "default-time": "2020-01-01", "metadata-set": "made-up=1", "metadata-mapper": "",
            "ca-cert": "", "client-cert": "", "client-key": "", "client-pass": "", "http-proxy": "", "password-command": ""}
ROWS: dict[str, Callable[[Site], None]] = {}
Check = Callable[..., None]


def row(modes: list[str], **variants: object) -> Callable[[Check], Check]:
    """Adds the check for each mode, and for each variant with its value as the second argument."""
    def add(check: Check) -> Check:
        for mode in modes:
            for name, value in variants.items():
                ROWS[f"{check.__name__}:{name}:{mode}"] = lambda site, value=value: check(site, value)
            if not variants:
                ROWS[f"{check.__name__}:{mode}"] = check
        return check
    return add


def start_writer(site: Site, pieces: int = 1, records: int = 10, dest: str = "") -> Program:
    site.produce(records)
    writer = site.launch_writer(dest)
    writer.await_line("is up to date")  # A round without records may send a piece too, with an index.
    site.send(writer, pieces - 1, records)
    return writer


def store_backup(site: Site, pieces: int = 3, records: int = 10) -> list[str]:
    """Returns the keys of the pieces. It starts rclone only once."""
    start_writer(site, pieces, records, "local").kill()
    site.run("rclone", "copy", "--s3-no-check-bucket", "local", site.dest.removeprefix("rclone:"))
    assert len(site.list_pieces()) == pieces
    return site.list_pieces()


def fail_downloads(site: Site, key: str, fault: Fault) -> None:
    site.store.choose_fault = lambda request: fault if request == ("get", key) else None


def fail_listings(site: Site, prefix: str, fault: Fault, count: int) -> None:
    faults = iter([fault] * count)
    site.store.choose_fault = lambda request: next(faults, None) if request == ("list", prefix) else None


def list_folders(site: Site) -> list[str]:
    """Returns their prefixes."""
    return sorted({key.rsplit("/", 2)[0] + "/" for key in site.list_pieces()})


def begin_second_folder(site: Site) -> Program:
    """The first folder has 10 records, and the second 40."""
    writer = start_writer(site)
    writer.step(7 * DAY_S)
    writer.run_until("the second folder", lambda: len(list_folders(site)) == 2)
    writer.catch_up()
    site.send(writer, records=30)
    return writer


def list_problems(site: Site) -> list[str]:
    status = json.loads(site.run("curl", "-sS", "--unix-socket", "control.sock", "http://localhost/status.json"))
    return [problem["name"] for problem in status["backup"].get("problems", [])]


def expect_one_exact_folder(site: Site, writer: Program) -> None:
    expect_status(writer.stop(), 0)
    assert site.count_folders() == 1 and not writer.said(f"{LOSS}|cannot decrypt"), "the writer gave up its folder"
    site.store.end_faults()
    site.clock.advance(60)
    site.expect_exact_restore()


# ---- the writer ----


def lose_piece(site: Site) -> None:
    site.store.lose(site.list_pieces()[1])


def shorten_piece(site: Site) -> None:
    site.store.shorten(site.list_pieces()[1], -1)


@row(PLAIN, lost=lose_piece)
@row(CRYPT, short=shorten_piece)
def a_recent_loss_is_noticed_within_five_minutes(site: Site, spoil: Callable[[Site], None]) -> None:
    writer = start_writer(site, 3)
    spoil(site)
    deadline = site.clock.read() + 300
    while not writer.said(LOSS):
        assert site.clock.read() < deadline, "the loss was not noticed"
        site.produce()
        writer.step(10 if deadline - site.clock.read() <= 80 else 110)
    writer.catch_up()
    expect_status(writer.stop(), 0)
    assert site.count_folders() == 2
    site.expect_exact_restore()


@row(CRYPT, lost=lose_piece)
@row(PLAIN, short=shorten_piece)
def a_loss_is_noticed_at_the_stop(site: Site, spoil: Callable[[Site], None]) -> None:
    writer = start_writer(site, 3)
    spoil(site)
    status = writer.stop()
    assert writer.said(LOSS), f"status {status}, and the loss was not noticed"
    if status != 0:
        expect_status(status, 7)
        writer = site.launch_writer()
        writer.catch_up()
        expect_status(writer.stop(), 0)
    assert site.count_folders() == 2
    site.expect_exact_restore()


@row(BOTH, write_only="forbids_reading", archived="is_archived")
def unreadable_pieces_make_the_backup_doubtful(site: Site, switch: str) -> None:
    setattr(site.store, switch, True)
    writer = start_writer(site, 2)
    assert writer.said("cannot read the stored pieces"), "the log has no warning"
    assert "the backup is doubtful" in site.run("logbroker", "status")
    assert list_problems(site) == ["unreadable"]
    expect_status(site.launch_restore().finish(limit_s=60), 4)
    expect_one_exact_folder(site, writer)


@row(PLAIN)
def the_status_tells_a_denied_key_from_an_absent_server(site: Site) -> None:
    writer = start_writer(site)
    site.store.choose_fault = lambda request: DENIED
    site.produce()
    writer.run_until("the problem 'denied'", lambda: list_problems(site) == ["denied"], 60)
    site.store.go_away()
    writer.run_until("the problem 'unreachable'", lambda: list_problems(site) == ["unreachable"], 60)
    site.store.end_faults()
    site.store.come_back()
    writer.catch_up()
    assert list_problems(site) == []


@row(CRYPT)
def a_changed_password_is_noticed_with_a_log_file(site: Site) -> None:
    expect_status(start_writer(site).stop(), 0)
    site.environment |= {"RCLONE_LOG_FILE": "rclone.log", "RCLONE_CONFIG_SECRET_PASSWORD": OTHER_PASSWORD}
    writer = site.launch_writer()
    expect_status(writer.finish(), 8)
    assert writer.said("cannot decrypt the backup"), "the new password was not noticed"
    del site.environment["RCLONE_CONFIG_SECRET_PASSWORD"]
    site.expect_exact_restore()


@row(CRYPT)
def a_wrong_password_that_hides_the_names_begins_no_folder(site: Site) -> None:
    """The second folder has only one piece, whose loss would also hide it."""
    set_crypt(site, filename_encryption="standard")
    writer = start_writer(site)
    writer.step(7 * DAY_S)
    writer.await_line("up to date, in the folder 000002")
    writer.kill()
    set_crypt(site, password=OTHER_PASSWORD)
    writer = site.launch_writer()
    writer.await_line("has no folder of this backup|new folder")
    assert writer.said("check rclone's password"), "the writer took the hidden folder for a lost one"
    expect_status(writer.stop(), 7)
    del site.environment["RCLONE_CONFIG_SECRET_PASSWORD"]
    site.expect_exact_restore()


@row(CRYPT, in_header=Cut(IN_HEADER), after_header=Cut(AFTER_HEADER), in_block=Cut(IN_BLOCK), unsized=Cut(IN_BLOCK, "unsized"))
def a_cut_download_is_no_changed_password(site: Site, cut: Cut) -> None:
    site.store.choose_fault = lambda request: cut if request.kind == "get" else None
    site.produce(100)
    writer = site.launch_writer()
    writer.step()
    assert site.store.count_requests()["get"] > 0
    site.store.end_faults()
    site.send(writer)
    expect_one_exact_folder(site, writer)


@row(BOTH, running=False, restarted=True)
def a_stored_piece_is_accepted_if_it_cannot_be_overwritten(site: Site, restarts: bool) -> None:
    def lose_answer(request: Request) -> Fault:
        if request.kind != "put":
            return None
        site.store.choose_fault = lambda request: BUSY if restarts else None
        return LostAnswer()

    site.store.forbids_overwriting = True
    writer = start_writer(site)
    site.store.choose_fault = lose_answer
    site.produce()
    writer.run_until("the upload", lambda: len(site.list_pieces()) == 2)
    if restarts:
        writer.kill()
        site.store.choose_fault = lambda request: None
        writer = site.launch_writer()
    site.send(writer)
    expect_one_exact_folder(site, writer)


@row(CRYPT)
def a_short_piece_is_not_accepted_if_it_cannot_be_overwritten(site: Site) -> None:
    def tear_piece(request: Request) -> Fault:
        if request.kind != "put":
            return None
        site.store.put_object(request.key, b"torn" * 20)
        site.store.choose_fault = lambda request: None
        return DENIED

    site.store.forbids_overwriting = True
    writer = start_writer(site)
    site.store.choose_fault = tear_piece
    site.produce()
    status = writer.stop()
    if status == 0:
        site.expect_exact_restore()
    expect_status(status, 0, 7)


@row(PLAIN, by_3_s=3, by_20_s=20)
@row(CRYPT, by_20_s=20)
def late_listings_begin_no_new_folder(site: Site, lag_s: int) -> None:
    site.store.listing_lag_s = lag_s
    writer = start_writer(site)
    pieces = len(site.list_pieces())
    site.produce()
    writer.run_until("the upload", lambda: len(site.list_pieces()) > pieces)
    writer.kill()
    writer = site.launch_writer()
    site.send(writer)
    site.produce()
    expect_one_exact_folder(site, writer)


@row(PLAIN)
def a_folder_is_not_deleted_by_a_404(site: Site) -> None:
    writer = begin_second_folder(site)
    first = list_folders(site)[0]
    fail_listings(site, first, NOT_FOUND, ALWAYS)
    writer.await_expiry(7 * DAY_S)
    assert not writer.said("deleted the expired folder"), "the writer forgot a folder that still exists"


@row(PLAIN)
def an_idle_writer_makes_no_request_between_its_hourly_points(site: Site) -> None:
    site.produce()
    site.restart_broker()  # A running broker writes its index at some later time, which makes a piece.
    writer = site.launch_writer()
    writer.await_line("is up to date")
    for _ in range(2):
        site.store.requests.clear()
        for _ in range(11):
            writer.step(300)
        assert not site.store.requests, f"after less than an hour: {site.store.requests}"
        writer.run_until("the hourly point", lambda: site.store.count_requests()["put"] == 1, 360, 60)


@row(BOTH)
def the_ordinary_load_costs_at_most_a_tenth_more_than_its_uploads(site: Site) -> None:
    writer = start_writer(site)
    site.store.requests.clear()
    began = site.clock.read()
    site.send(writer, 50)
    writer.await_nap()
    counts, seconds = site.store.count_requests(), site.clock.read() - began
    pieces = len(site.list_pieces()) - 1  # On a busy machine, a further round may pass and send an index.
    print(f"| {pieces} pieces in {seconds:.0f} s: requests {dict(sorted(counts.items()))}")
    assert 50 <= pieces <= round(seconds / 10), "a round of 10 s has sent more than one piece"
    upload_requests = 3 if site.encrypts else 1  # crypt asks twice whether its path is a file
    assert counts["put"] == pieces and counts.total() <= 1.1 * pieces * upload_requests


# ---- the restore ----


@row(PLAIN, last=(-1, Cut(IN_BLOCK)), last_unsized=(-1, Cut(IN_BLOCK, "unsized")), earlier=(1, Cut(IN_BLOCK)))
@row(CRYPT, last=(-1, Cut(IN_BLOCK)), last_in_header=(-1, Cut(IN_HEADER)), last_after_block=(-1, Cut(AFTER_BLOCK)),
     last_unsized=(-1, Cut(IN_BLOCK, "unsized")), earlier=(1, Cut(IN_BLOCK)), earlier_reset=(1, Cut(IN_HEADER, "reset")))
def a_cut_download_is_no_damage(site: Site, fault: tuple[int, Cut]) -> None:
    fail_downloads(site, store_backup(site, records=LARGE)[fault[0]], fault[1])
    restore = site.launch_restore()
    expect_status(restore.finish(step_s=200), 4)
    assert not restore.said(DAMAGE), "the restore reported damage"


@row(CRYPT, by_one_byte=-1, in_header=IN_HEADER, after_header=AFTER_HEADER, in_tag=AFTER_HEADER + 8, after_block=AFTER_BLOCK,
     empty=0)
def a_torn_last_piece_is_left_out(site: Site, size: int) -> None:
    site.store.shorten(store_backup(site, 2, LARGE)[-1], size)
    restore = site.launch_restore()
    site.expect_records(restore, LARGE, status=7)
    assert restore.said("torn")


@row(CRYPT, cut=False, torn=True)
def an_alias_of_crypt_tells_a_passing_cut_from_damage(site: Site, is_torn: bool) -> None:
    last = store_backup(site, 2, 100)[-1]
    config = site.home / "rclone.conf"
    config.write_text(config.read_text().replace(f"bucket/{TOP}", "bucket") + f"[alias]\ntype = alias\nremote = secret:{TOP}\n")
    site.dest = "rclone:alias:"
    if is_torn:
        site.store.shorten(last, -1)
    first_call: list[int] = []

    def cut_first_call(request: Request) -> Fault:
        if request.kind != "get":
            return None
        call = list_children(restore.process.pid)
        first_call[:] = first_call or call
        return Cut(IN_BLOCK, "unsized") if call == first_call else None

    with site.store.lock:
        site.store.choose_fault = cut_first_call
        restore = site.launch_restore()
    site.expect_records(restore, 100 if is_torn else 200, status=7 if is_torn else 0)


@row(CRYPT)
def a_torn_earlier_piece_is_damage(site: Site) -> None:
    site.store.shorten(store_backup(site)[1], -1)
    restore = site.launch_restore()
    expect_status(restore.finish(limit_s=60), 6)
    assert restore.said("the latest time that works")


@row(PLAIN, progress={"RCLONE_PROGRESS": "true"},
     filters={"RCLONE_EXCLUDE": "000000003-*", "RCLONE_MAX_DEPTH": "1", "RCLONE_MIN_SIZE": "1M", "RCLONE_DRY_RUN": "true"})
def variables_change_no_listing(site: Site, variables: dict[str, str]) -> None:
    store_backup(site)
    site.environment |= variables
    site.store.choose_fault = lambda request: time.sleep(0.7) if request.kind == "list" else None
    site.expect_exact_restore()


@row(BOTH, one_404=(NOT_FOUND, 1), lasting_404=(NOT_FOUND, ALWAYS))
@row(PLAIN, one_403=(DENIED, 1))
def a_failed_listing_hides_no_folder(site: Site, fault: tuple[Fault, int]) -> None:
    begin_second_folder(site).kill()
    fail_listings(site, list_folders(site)[1], *fault)
    if fault[1] == ALWAYS:
        expect_status(site.launch_restore().finish(limit_s=60), 4)
        expect_status(site.launch("list", "restore", "--list", site.dest).finish(limit_s=60), 4)
    else:
        site.expect_exact_restore()


@row(PLAIN)
def a_folder_may_expire_during_a_restore(site: Site) -> None:
    def expire(request: Request) -> Fault:
        if request != ("list", first):
            return None
        site.store.objects = {key: item for key, item in site.store.objects.items() if not key.startswith(first)}
        return NOT_FOUND  # as over SFTP

    begin_second_folder(site).kill()
    first = list_folders(site)[0]
    site.store.choose_fault = expire
    site.expect_records(site.launch_restore("--at", "tomorrow"))


def restore_into_outage(site: Site) -> Program:
    """The server goes away after the download of the last piece, which comes first."""
    keys = store_backup(site)

    def go_away(request: Request) -> None:
        if ("get", keys[-1]) in site.store.requests:
            site.store.go_away()

    site.store.choose_fault = go_away
    restore = site.launch_restore()
    restore.await_line("retrying", 60)
    assert restore.said("connection refused"), "the restore does not name the cause"
    site.store.end_faults()
    return restore


@row(BOTH)
def a_restore_outlasts_an_outage(site: Site) -> None:
    restore = restore_into_outage(site)
    for seconds in 45, 480:
        restore.step(seconds)
    site.store.come_back()
    site.expect_records(restore)


@row(PLAIN)
def a_restore_ends_after_ten_minutes_without_a_piece(site: Site) -> None:
    restore = restore_into_outage(site)
    restore.run_until("the last attempt", lambda: restore.said("cannot download"), 660, 330)
    expect_status(restore.finish(limit_s=30), 4)
    assert not restore.said("--at"), "an outage is no reason to give up records"


@row(PLAIN, busy=(2, BUSY), not_found=(2, NOT_FOUND), last=(3, DENIED))
def a_piece_that_never_arrives_has_a_way_around_it(site: Site, case: tuple[int, Fault]) -> None:
    index, fault = case
    fail_downloads(site, store_backup(site, 4)[index], fault)
    restore = site.launch_restore()
    expect_status(restore.finish(limit_s=2000, step_s=330), 4)
    times = restore.said(r"--at (\S+) is the latest time")
    assert times, "the restore names no time"
    site.expect_records(site.launch_restore("--at", times[0]), 10 * index)


@row(PLAIN)
def a_restore_fails_at_once_before_its_first_piece(site: Site) -> None:
    store_backup(site, 1)
    site.store.choose_fault = lambda request: BUSY if request.kind == "get" else None
    expect_status(site.launch_restore().finish(limit_s=30), 4)


@row(PLAIN)
def a_restore_does_not_wait_for_a_store_that_refuses(site: Site) -> None:
    fail_downloads(site, store_backup(site)[1], DENIED)
    expect_status(site.launch_restore().finish(limit_s=30), 4)


@row(PLAIN)
def a_restore_adapts_to_ten_logins(site: Site) -> None:
    pieces = 200
    (site.home / "served/bucket").mkdir(parents=True)
    expect_status(start_writer(site, pieces, 1, f"served/bucket/{TOP}").stop(), 0)
    relay = serve_sftp(site, 0.02, limit=10)
    began = time.monotonic()
    site.expect_exact_restore()
    print(f"| {pieces} pieces over SFTP with ten logins: {time.monotonic() - began:.0f} s, {relay.refused} logins refused")
    assert relay.refused <= 15, "rclone pauses for up to two seconds after each refused login"


# ---- a newer backup ----


@row(CRYPT, same_password=PASSWORD, changed_password=OTHER_PASSWORD)
def a_restore_names_a_newer_backup(site: Site, password: str) -> None:
    site.dest += "first"
    store_backup(site, 1)
    shutil.rmtree(site.home / "state")
    start_writer(site, 1, 10, "newer").kill()
    set_crypt(site, password=password)
    site.run("rclone", "copy", "--s3-no-check-bucket", "newer", "secret:second")
    set_crypt(site, password=PASSWORD)
    restore = site.launch_restore()
    expect_status(restore.finish(), 8)
    assert restore.said("restore rclone:secret:second instead")


@row(PLAIN, forbidden=(DENIED, 0), failing=(BUSY, 4))
def a_restore_needs_no_right_to_list_its_neighbours_but_an_answer(site: Site, case: tuple[Fault, int]) -> None:
    fault, status = case
    store_backup(site, 1)
    site.store.choose_fault = lambda request: None if request.key.startswith(TOP.rstrip("/")) else fault
    expect_status(site.launch_restore().finish(), status)


# ---- the guard ----


@row(PLAIN, at_the_root=(f"/{TOP}", 1, 8), below=("", 1, 8), lasting=("", ALWAYS, 4))
def a_404_hides_no_backup_from_the_guard(site: Site, case: tuple[str, int, int]) -> None:
    path, count, status = case
    store_backup(site, 1)
    fail_listings(site, TOP, NOT_FOUND, count)
    expect_status(site.launch_guard(f"rclone:server:bucket{path}").finish(), status)


def set_crypt(site: Site, **settings: str) -> None:
    site.environment |= {f"RCLONE_CONFIG_SECRET_{key.upper()}": value for key, value in settings.items()}


@row(CRYPT, plain_names=("off", "standard", ""), at_the_root=("off", "standard", "first"), encrypted_names=("standard", "off", ""))
def the_guard_finds_a_backup_whose_names_rclone_hides(site: Site, case: tuple[str, str, str]) -> None:
    written, read, root = case
    site.dest += "first"
    set_crypt(site, filename_encryption=written)
    store_backup(site, 1)
    set_crypt(site, filename_encryption=read)
    guard = site.launch_guard(f"rclone:secret:{root}")
    expect_status(guard.finish(), 8)
    assert guard.said(f"filename_encryption = {written}")


NAMINGS = {"obfuscate": {"filename_encryption": "obfuscate"},
           "base64": {"filename_encryption": "standard", "filename_encoding": "base64"},
           "base32768": {"filename_encryption": "standard", "filename_encoding": "base32768"}}


def store_named_backup(site: Site, naming: dict[str, str]) -> None:
    site.dest += "mine"  # in base32768, "first" has a character that rclone turns into a control character
    set_crypt(site, **naming)
    store_backup(site, 1)


@row(CRYPT, **NAMINGS)
def the_guard_finds_a_backup_with_any_naming(site: Site, naming: dict[str, str]) -> None:
    store_named_backup(site, naming)
    for encryption in "off", "standard":
        set_crypt(site, filename_encryption=encryption, filename_encoding="base32")
        guard = site.launch_guard("rclone:secret:")
        expect_status(guard.finish(), 8)
        assert all(guard.said(f"{key} = {value}") for key, value in naming.items())


@row(CRYPT, **NAMINGS)
def the_guard_notices_a_wrong_password_with_any_naming(site: Site, naming: dict[str, str]) -> None:
    store_named_backup(site, naming)
    set_crypt(site, password=OTHER_PASSWORD)
    guard = site.launch_guard("rclone:secret:")
    expect_status(guard.finish(), 2)
    assert guard.said("check the password")


@row(CRYPT)
def the_guard_fails_only_for_names_that_it_cannot_decrypt(site: Site) -> None:
    site.store.put_object(f"{TOP}photos/cat", b"cat")
    site.store.put_object(f"{TOP}2026.photos/cat", b"cat")
    set_crypt(site, filename_encryption="standard")
    site.run("rclone", "rcat", "--s3-no-check-bucket", "secret:letters/bank", text="letter")
    expect_status(site.launch_guard().finish(), 0)
    set_crypt(site, password=OTHER_PASSWORD)
    guard = site.launch_guard()
    expect_status(guard.finish(), 2)
    assert guard.said("check the password")


@row(CRYPT, missing=NOT_FOUND, forbidden=DENIED)
def the_guard_passes_a_first_start_that_has_only_its_own_path(site: Site, fault: Fault) -> None:
    site.store.choose_fault = lambda request: None if request.key.startswith(f"{TOP}mine") else fault
    expect_status(site.launch_guard("rclone:secret:mine").finish(), 0)


@row(CRYPT, first_start=0, hidden_backup=8)
def the_guard_ignores_a_forbidden_directory_that_rclone_hides(site: Site, status: int) -> None:
    site.dest += "mine"
    if status != 0:
        store_backup(site, 1)
    site.store.put_object(f"{TOP}letters/bank", b"letter")
    site.store.choose_fault = lambda request: DENIED if request.key.startswith(f"{TOP}letters") else None
    set_crypt(site, filename_encryption="standard")
    expect_status(site.launch_guard("rclone:secret:").finish(), status)


# ---- variables ----


@row(PLAIN)
def rclone_keeps_the_form_of_its_log_under_systemd(site: Site) -> None:
    """The restore counts the lines with ERROR, to end a download that keeps failing."""
    fail_downloads(site, store_backup(site)[1], DENIED)
    site.environment |= {"INVOCATION_ID": "0" * 32, "JOURNAL_STREAM": "1:1"}
    restore = site.launch_restore()
    expect_status(restore.finish(limit_s=60), 4)
    assert restore.said("cannot download .*: rclone: ERROR : "), "the restore has not understood rclone's log"


def make_variables(site: Site) -> dict[str, str]:
    """Returns one for each flag of rclone and of the commands that the tool runs, except those of the backends."""
    texts = [site.run("rclone", "help", "flags").partition("Backend")[0]]
    texts += [site.run("rclone", command, "--help") for command in "version lsf copy copyto cat delete rmdir".split()]
    flags = re.findall(r"^ +(?:-\w, )?--([\w-]+) ?(\S*)  +(.*)", "\n".join(texts), re.MULTILINE)
    assert len(flags) > 150, "rclone's help has another form"
    values = {name: choose_value(kind, text) for name, kind, text in flags} | SETTINGS
    return {"RCLONE_" + name.upper().replace("-", "_"): value for name, value in values.items() if value}


def choose_value(kind: str, text: str) -> str:
    if not kind:
        return "false" if "(default true)" in text else "true"
    return {"int": "1", "count": "2", "float": "1", "duration": "1ms", "sizesuffix": "1B"}.get(kind.lower(), "sp")


@row(BOTH)
def no_variable_of_a_flag_changes_a_result(site: Site) -> None:
    """If it fails, add the variable to hidden_variables in rclone.c. Add it to SETTINGS only if users need it."""
    site.environment |= make_variables(site)
    # A flag that asks for a download must reach only the mock.
    site.environment |= dict.fromkeys(["HTTP_PROXY", "HTTPS_PROXY"], f"http://127.0.0.1:{site.store.port}")
    before = set(site.home.iterdir())
    writer = begin_second_folder(site)
    assert list_problems(site) == []
    first = list_folders(site)[0]
    writer.await_expiry(7 * DAY_S)
    writer.kill()
    assert first not in list_folders(site), "the expired folder is still there"
    site.expect_exact_restore()
    expect_status(site.launch_guard("" if site.encrypts else "rclone:server:bucket").finish(), 8)
    assert not [path for path in set(site.home.iterdir()) - before if path.name.startswith("sp")], "rclone has written a file"


def run_row(name: str) -> None:
    with open_site(name.endswith(":crypt")) as site:
        ROWS[name](site)


if __name__ == "__main__":
    names = [name for name in ROWS if any(fnmatch.fnmatch(name, pattern) for pattern in sys.argv[1:] or ["*"])]
    if not names:
        sys.exit(f"no row matches; these exist: {' '.join(ROWS)}")
    with ThreadPoolExecutor(3) as pool:
        finish(list(pool.map(lambda name: passes(name, partial(run_row, name)), names)))
