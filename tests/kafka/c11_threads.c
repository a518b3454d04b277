/*
 * The C11 threads that librdkafka uses, on top of POSIX threads. ThreadSanitizer intercepts only the latter, and crashes in
 * a thread that it has not seen start. The part tsan links this file into each program that uses librdkafka.
 */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <threads.h>

struct start {
	thrd_start_t function;
	void *argument;
};

static int
convert_error(int error)
{
	if (error == 0)
		return thrd_success;
	return error == ETIMEDOUT ? thrd_timedout : thrd_error;
}

/* librdkafka ignores the results of its threads. */
static void *
run_thread(void *context)
{
	struct start start = *(struct start *)context;

	free(context);
	start.function(start.argument);
	return NULL;
}

int
thrd_create(thrd_t *thread, thrd_start_t function, void *argument)
{
	struct start *start = malloc(sizeof(*start));
	int error;

	if (start == NULL)
		return thrd_nomem;
	*start = (struct start){ function, argument };
	error = pthread_create(thread, NULL, run_thread, start);
	if (error != 0)
		free(start);
	return convert_error(error);
}

int
thrd_join(thrd_t thread, int *result)
{
	if (result != NULL)
		*result = 0;
	return convert_error(pthread_join(thread, NULL));
}

/* glibc's mtx_init, cnd_init and their destructors fit these, because both kinds of lock have the same layout. */
int
mtx_lock(mtx_t *mutex)
{
	return convert_error(pthread_mutex_lock((pthread_mutex_t *)mutex));
}

int
mtx_unlock(mtx_t *mutex)
{
	return convert_error(pthread_mutex_unlock((pthread_mutex_t *)mutex));
}

int
cnd_wait(cnd_t *condition, mtx_t *mutex)
{
	return convert_error(pthread_cond_wait((pthread_cond_t *)condition, (pthread_mutex_t *)mutex));
}

int
cnd_timedwait(cnd_t *restrict condition, mtx_t *restrict mutex, const struct timespec *restrict deadline)
{
	return convert_error(pthread_cond_timedwait((pthread_cond_t *)condition, (pthread_mutex_t *)mutex, deadline));
}
