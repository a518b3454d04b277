"""Rule 28, for position files."""

import os
import stat
from pathlib import Path

from kit.checks import check, same
from kit.drivers import PATIENCE, Handle, make_records
from scene import Scene, full_disk, mount_small_disk, rule

FILE = Path("state/position")
USER, GROUP = 1234, 2345
# The service may read every file, because the checkout and Python may be in the home of root.
AS_SERVICE = ("setpriv", f"--reuid={USER}", f"--regid={GROUP}", "--clear-groups", "--inh-caps=+dac_read_search",
              "--ambient-caps=+dac_read_search")


def prepare(scene: Scene) -> None:
    scene.fill(make_records(10))
    FILE.parent.mkdir()


def handle_record(topic: Handle, file: Path = FILE) -> int:
    """Follows for one record, saves the position, and returns the record's offset."""
    follower = topic.follow(file=str(file), limit=1)
    offset = follower.do("next")["records"][0][1]
    follower.do("stop")
    follower.do("next")
    return offset


def read_owner(path: Path) -> tuple[int, int]:
    return path.lstat().st_uid, path.lstat().st_gid


@rule(28)
def a_save_keeps_the_mode(scene: Scene) -> None:
    prepare(scene)
    follower = scene.topic.follow(file=str(FILE), limit=1)
    follower.do("next")
    for mode in 0o644, 0o600, 0o666:
        FILE.chmod(mode)
        follower.do("next")
        same(oct(stat.S_IMODE(FILE.stat().st_mode)), oct(mode), "the mode")


@rule(28, needs_root=True)
def root_keeps_the_owner_and_gives_new_files_to_the_owner_of_the_directory(scene: Scene) -> None:
    prepare(scene)
    os.chown(FILE.parent, USER, GROUP)
    follower = scene.topic.follow(file=str(FILE), limit=1)
    follower.do("next")
    for path in FILE.parent.iterdir():
        same(read_owner(path), (USER, GROUP), f"the owner of {path}")
    os.chown(FILE, USER + 1, GROUP + 1)
    follower.do("next")
    same(read_owner(FILE), (USER + 1, GROUP + 1), "the owner after a save")


@rule(28, needs_root=True)
def files_that_root_left_do_not_stop_the_service(scene: Scene) -> None:
    prepare(scene)
    handle_record(scene.topic)
    scene.topic.follow(file=str(FILE)).do("next")
    Path(f"{FILE}.new").touch()
    os.chown(FILE.parent, USER, GROUP)
    service = scene.open(driver=scene.start_driver(*AS_SERVICE))
    service.follow(file=str(FILE)).start("next").fails("Error", saying="another follower uses")
    scene.driver.kill()
    same([handle_record(service), handle_record(service)], [1, 2], "the offsets")


@rule(28, needs_root=True)
def root_changes_no_file_through_a_link_beside_the_position(scene: Scene) -> None:
    prepare(scene)
    os.chown(FILE.parent, USER, GROUP)
    other = Path("other").resolve()
    other.write_text("text")
    owner = read_owner(other)
    for suffix in "new", "lock":
        Path(f"{FILE}-{suffix}.{suffix}").symlink_to(other)
        scene.topic.follow(file=f"{FILE}-{suffix}").start("next").ended.wait(PATIENCE)  # it may refuse the link
        same((other.read_text(), read_owner(other)), ("text", owner), f"the target of FILE.{suffix}")


@rule(28)
def a_linked_file_outlives_a_deploy(scene: Scene) -> None:
    prepare(scene)
    for offset in 0, 1:
        link = Path(f"releases/{offset}/position")
        link.parent.mkdir(parents=True)
        link.symlink_to(f"../../{FILE}")
        Path("current").unlink(missing_ok=True)
        Path("current").symlink_to(link.parent)
        same(handle_record(scene.topic, Path("current/position")), offset, "the offset")
        check(link.is_symlink(), "a save has replaced the link")
    scene.topic.follow(file=str(link)).do("next")
    scene.topic.follow(file=str(FILE)).start("next").fails("Error", saying="another follower uses")


@rule(28, needs_root=True)
def root_follows_a_link_of_a_user_only_into_a_directory_of_that_user(scene: Scene) -> None:
    prepare(scene)
    link = Path("link")
    link.symlink_to(FILE)
    os.lchown(link, USER, GROUP)
    scene.topic.follow(file=str(link)).start("next").fails(saying="give the real path")
    same(list(FILE.parent.iterdir()), [], "the files")
    os.chown(FILE.parent, USER, GROUP)
    same(handle_record(scene.topic, link), 0, "the offset")


@rule(28)
def a_byte_order_mark_is_ignored(scene: Scene) -> None:
    prepare(scene)
    handle_record(scene.topic)
    FILE.write_text(f"\ufeff{FILE.read_text()}", "utf-8")
    same(handle_record(scene.topic), 1, "the offset")


@rule(28)
def a_running_follower_keeps_an_edit_and_replaces_a_removed_file(scene: Scene) -> None:
    prepare(scene)
    follower = scene.topic.follow(file=str(FILE), limit=1)
    position = follower.do("next")["position"]
    FILE.unlink()
    follower.do("next")
    same(FILE.read_text().strip(), position, "the file after its removal")
    FILE.write_text("0:7\n")
    follower.start("next").fails("Error", saying=f"{FILE} was changed while this follower held it")
    same(handle_record(scene.topic), 7, "the offset at the next start")


@rule(28)
def a_file_in_utf_16_is_refused_and_kept(scene: Scene) -> None:
    prepare(scene)
    for encoding in "utf-16-le", "utf-16-be":
        content = "\ufeff0:1\r\n".encode(encoding)
        FILE.write_bytes(content)
        scene.topic.follow(file=str(FILE)).start("next").fails("Error", saying=f"{FILE} is in UTF-16; save it as UTF-8")
        same(FILE.read_bytes(), content, "the file")


@rule(28)
def the_error_for_a_full_disk_names_the_file(scene: Scene) -> None:
    prepare(scene)
    mount_small_disk(FILE.parent)
    follower = scene.topic.follow(file=str(FILE), limit=1)
    follower.do("next")
    with full_disk(FILE.parent):
        follower.start("next").fails("Error", saying=str(FILE))
    same(handle_record(scene.topic), 0, "the offset")


@rule(28)
def a_full_disk_fails_before_the_first_batch(scene: Scene) -> None:
    prepare(scene)
    mount_small_disk(FILE.parent)
    handle_record(scene.topic)
    with full_disk(FILE.parent):
        scene.topic.follow(file=str(FILE)).start("next").fails("Error", saying=str(FILE))
    same(handle_record(scene.topic), 1, "the offset")


@rule(28)
def the_error_for_a_mistyped_position_shows_the_form(scene: Scene) -> None:
    prepare(scene)
    text = f"{FILE} has no valid position; write each partition with its next offset, without spaces, as in 0:4711,1:250"
    for content, kind in {"0:5, 1:7": "Error", "0:5\n1:7\n": "Error", "5\n": "Refused", "@1798592000": "Refused"}.items():
        FILE.write_text(content)
        scene.topic.follow(file=str(FILE)).start("next").fails(kind, saying=text)
        same(FILE.read_text(), content, "the file")


@rule(28)
def the_error_for_a_directory_names_it(scene: Scene) -> None:
    FILE.mkdir(parents=True)
    scene.topic.follow(file=str(FILE)).start("next").fails("Error", saying=str(FILE))


@rule(28, needs_root=True)
def root_keeps_the_mode_without_the_right_to_change_files_of_others(scene: Scene) -> None:
    prepare(scene)
    topic = scene.open(driver=scene.start_driver("setpriv", "--bounding-set=-fowner"))
    handle_record(topic)
    os.chown(FILE, USER, GROUP)
    FILE.chmod(0o664)
    handle_record(topic)
    same((oct(stat.S_IMODE(FILE.stat().st_mode)), read_owner(FILE)), ("0o664", (USER, GROUP)), "mode and owner")


@rule(28)
def an_error_says_what_the_file_is(scene: Scene) -> None:
    def expect_error(text: str) -> None:
        before = FILE.read_bytes()
        scene.topic.follow(file=str(path)).start("next").fails("Error", saying=text)
        check(FILE.read_bytes() == before, "the file has changed")

    prepare(scene)
    path = FILE.resolve()
    for source in "events", "events/0":
        scene.broker.tool("consume", "--allow-pipe", "--checkpoint", str(FILE), source)
        expect_error(f"{path} is a checkpoint of the logbroker tool, not a follower's position; give the follower its own file")
        FILE.unlink()
    for content in b"", b"two words\n", b"\0" * 20, b"\xff\n":
        FILE.write_bytes(content)
        expect_error(f"{path} is empty or damaged; restore it, or remove it to begin again")
    FILE.unlink()
    scene.topic.follow(file=str(path)).do("next")
    expect_error(f"another follower uses {path}")


@rule(28)
def the_error_for_a_missing_parent_names_it(scene: Scene) -> None:
    path = FILE.resolve()
    text = f"the directory {path.parent} is missing; create it, or correct the path {path}"
    for topic in scene.topic, scene.open("http://127.0.0.1:8001"):
        topic.follow(file=str(FILE)).start("next").fails("Error", saying=text)
        topic.consumer(directory=str(FILE)).start("run", ledger="ledger").fails("Error", saying=text)
    check(not path.parent.exists(), "the parent was created")


@rule(28)
def the_error_for_another_log_points_to_the_manual_and_a_plain_position_mends_it(scene: Scene) -> None:
    prepare(scene)
    for position in "0:11", "0:5:7:00000000":
        FILE.write_text(position)
        for call in (scene.topic.follow(file=str(FILE)).start("next"), scene.topic.follow(position=position).start("next"),
                     scene.topic.consumer(directory="new", position=position).start("run", ledger="ledger"),
                     scene.topic.read(offsets={"0": 11}, timeout=PATIENCE).start("take")):
            error = call.fails("Refused", status=409, saying='; see "Rewind consumers" in logbroker-consumers(7)')
            check("start again" not in error.message, f"the advice repeats all records: {error}")
    FILE.write_text("0:5\n")
    same(handle_record(scene.topic), 5, "the offset")
    scene.trim(0)
    error = scene.topic.read(offsets={"0": 5}, timeout=PATIENCE).start("take").fails("Refused", status=410)
    check("on_gap" not in error.message, f"the library lacks this option: {error}")
