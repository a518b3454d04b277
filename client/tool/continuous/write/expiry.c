/* See expiry.h. */
#include "client/tool/continuous/write/expiry.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/continuous/rclone.h"

void
expiry_note_replaced(struct state *state)
{
	for (size_t i = 0; i < state->retired_count; i++)
		if (state->retired[i].replaced_ms == -1 && state->retired[i].folder.number < state->current.folder.number)
			state->retired[i].replaced_ms = state_now_ms(state);
}

bool
expiry_choose(struct expiry *expiry, const struct state *state, int64_t keep_ms)
{
	int64_t now_ms = state_now_ms(state);

	for (size_t i = 0; expiry->child == 0 && i < state->retired_count; i++) {
		const struct retired *old = &state->retired[i];
		bool has_expired = !old->is_kept && old->replaced_ms != -1 && now_ms - old->replaced_ms >= keep_ms;

		if (has_expired && now_ms >= old->retry_ms) {
			expiry->index = i;
			return true;
		}
	}
	return false;
}

static void
postpone_deletion(const struct state *state, struct retired *old)
{
	tool_say("the expired folder %s was not deleted; the backup continues, and tries again in a day",
	    label_format(&old->folder).text);
	old->retry_ms = state_now_ms(state) + STATE_DAY_MS;
}

void
expiry_start(struct expiry *expiry, struct state *state, const struct remote *remote)
{
	struct retired *old = &state->retired[expiry->index];
	pid_t pid = rclone_fork();

	if (pid == 0) {
		close(state->directory.fd);	/* the lock must end with the writer */
		_exit(remote_delete(remote, &old->folder));
	}
	if (pid == -1)
		postpone_deletion(state, old);
	else
		expiry->child = pid;
}

void
expiry_collect(struct expiry *expiry, struct state *state, bool stop)
{
	struct retired *old;
	int status;

	if (expiry->child != 0 && stop)
		kill(expiry->child, SIGKILL);
	if (expiry->child == 0 || waitpid(expiry->child, &status, stop ? 0 : WNOHANG) <= 0)
		return;
	expiry->child = 0;
	old = &state->retired[expiry->index];
	if (status == 0) {
		tool_say("deleted the expired folder %s", label_format(&old->folder).text);
		state->retired_count--;
		memmove(old, old + 1, (state->retired_count - expiry->index) * sizeof(*old));
	} else if (!stop) {
		postpone_deletion(state, old);
	}
}
