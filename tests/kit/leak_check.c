/*
 * ./runtests links this into each program that has LeakSanitizer. Its check at the exit waits for a child process, and does not
 * repeat that wait after a signal. It then warns that ptrace is blocked, which fails a test that sends a second signal.
 */
#include <sanitizer/lsan_interface.h>
#include <signal.h>

/* The sanitizer calls this right before its check, in the same thread. */
int
__lsan_is_turned_off(void)
{
	sigset_t stops;

	sigemptyset(&stops);
	sigaddset(&stops, SIGINT);
	sigaddset(&stops, SIGTERM);
	sigaddset(&stops, SIGHUP);
	pthread_sigmask(SIG_BLOCK, &stops, nullptr);
	return 0;
}
