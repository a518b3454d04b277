/* See saver.h. */
#include "supervisor/status/saver.h"

#include <signal.h>
#include <string.h>

#include "common/log.h"

constexpr size_t STACK_BYTES = 256 * 1024;

static void *
run_save(void *context)
{
	struct saver *saver = context;

	saver->error = saver->task->save(saver->context);
	return nullptr;
}

static void
end_save(struct saver *saver)
{
	saver->is_running = false;
	if (saver->error != 0 && saver->error != saver->logged_error)
		log_warning("cannot %s: %s; %s", saver->task->action, strerror(saver->error), saver->task->risk);
	saver->logged_error = saver->error;
}

void
saver_fail(struct saver *saver, const struct saver_task *task, int error)
{
	saver->task = task;
	saver->error = error;
	end_save(saver);
}

/* The thread takes no signals. Its stack is small, because glibc keeps it. */
void
saver_start(struct saver *saver, const struct saver_task *task, void *context)
{
	pthread_attr_t attributes;
	sigset_t all, before;
	int error;

	saver->task = task;
	saver->context = context;
	saver->is_running = true;
	pthread_attr_init(&attributes);
	pthread_attr_setstacksize(&attributes, STACK_BYTES);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	error = pthread_create(&saver->thread, &attributes, run_save, saver);
	pthread_sigmask(SIG_SETMASK, &before, nullptr);
	pthread_attr_destroy(&attributes);
	if (error != 0)
		saver_fail(saver, task, error);
}

void
saver_run_here(struct saver *saver, const struct saver_task *task, void *context)
{
	saver->task = task;
	saver->error = task->save(context);
	end_save(saver);
}

void
saver_collect(struct saver *saver)
{
	if (saver->is_running && pthread_tryjoin_np(saver->thread, nullptr) == 0)
		end_save(saver);
}

void
saver_wait(struct saver *saver, const struct timespec *deadline)
{
	int error;

	if (!saver->is_running)
		return;
	error = deadline == nullptr ? pthread_join(saver->thread, nullptr) : pthread_timedjoin_np(saver->thread, nullptr, deadline);
	if (error == 0)
		end_save(saver);
}
