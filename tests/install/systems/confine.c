/* confine COMMAND...: runs the command with root's default rights in a container: few capabilities, and no new namespaces. */
#include <err.h>
#include <errno.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define KEPT_CAPABILITIES 0xa80425fbULL	/* CapBnd in Docker */
#define NAMESPACES (CLONE_NEWNS | CLONE_NEWUSER | CLONE_NEWNET | CLONE_NEWPID | CLONE_NEWIPC | CLONE_NEWUTS)
#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define FAIL_IF(test, value, error) BPF_JUMP(BPF_JMP | (test), (value), 0, 1), BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | (error))
#define REFUSE(call) FAIL_IF(BPF_JEQ, SYS_##call, EPERM)

static struct sock_filter rules[] = {
	LOAD(nr),
	REFUSE(unshare), REFUSE(setns), REFUSE(mount), REFUSE(umount2), REFUSE(pivot_root), REFUSE(fsopen), REFUSE(open_tree),
	REFUSE(perf_event_open), REFUSE(bpf), REFUSE(userfaultfd), REFUSE(io_uring_setup), REFUSE(keyctl),
	FAIL_IF(BPF_JEQ, SYS_clone3, ENOSYS),	/* a filter cannot read its flags; libc then uses clone */
	BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_clone, 0, 3),
	LOAD(args[0]),
	FAIL_IF(BPF_JSET, NAMESPACES, EPERM),
	BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
};

int
main(int argc, char **argv)
{
	struct sock_fprog filter = { sizeof(rules) / sizeof(*rules), rules };

	if (argc < 2)
		errx(64, "name a command");
	if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) != 0)
		err(1, "seccomp");
	for (int capability = 0; prctl(PR_CAPBSET_READ, capability) >= 0; capability++)
		if ((KEPT_CAPABILITIES >> capability & 1) == 0 && prctl(PR_CAPBSET_DROP, capability) != 0)
			err(1, "capability %d", capability);
	execvp(argv[1], argv + 1);
	err(1, "%s", argv[1]);
}
