/* A pairing heap: no alarm is due before its parent. */
#include "common/alarm.h"

#include <stddef.h>

static void
push_tree(struct alarm **list, struct alarm *tree)
{
	tree->sibling = *list;
	if (tree->sibling != NULL)
		tree->sibling->link = &tree->sibling;
	tree->link = list;
	*list = tree;
}

static struct alarm *
pop_tree(struct alarm **list)
{
	struct alarm *tree = *list;

	*list = tree->sibling;
	if (tree->sibling != NULL)
		tree->sibling->link = list;
	tree->link = NULL;
	return tree;
}

/* Merges `tree` with the first tree of `list`, if there is one. */
static void
merge_tree(struct alarm **list, struct alarm *tree)
{
	if (*list != NULL && (*list)->due_ns <= tree->due_ns) {
		push_tree(&(*list)->child, tree);
		return;
	}
	if (*list != NULL)
		push_tree(&tree->child, pop_tree(list));
	push_tree(list, tree);
}

void
alarm_set(struct alarms *alarms, struct alarm *alarm, int64_t due_ns)
{
	if (due_ns >= (alarm->link != NULL ? alarm->due_ns : INT64_MAX))
		return;
	if (alarm->link != NULL)
		pop_tree(alarm->link);
	alarm->due_ns = due_ns;
	merge_tree(&alarms->first, alarm);
}

void
alarm_cancel(struct alarms *alarms, struct alarm *alarm)
{
	struct alarm *pairs = NULL;

	if (alarm->link == NULL)
		return;
	pop_tree(alarm->link);
	/* Merging the children in pairs first makes the amortised cost logarithmic. */
	while (alarm->child != NULL) {
		push_tree(&pairs, pop_tree(&alarm->child));
		if (alarm->child != NULL)
			merge_tree(&pairs, pop_tree(&alarm->child));
	}
	while (pairs != NULL)
		merge_tree(&alarms->first, pop_tree(&pairs));
}

int64_t
alarm_next_ns(const struct alarms *alarms)
{
	return alarms->first != NULL ? alarms->first->due_ns : INT64_MAX;
}

struct alarm *
alarm_take_due(struct alarms *alarms, int64_t now_ns)
{
	struct alarm *due = alarms->first;

	if (due == NULL || due->due_ns > now_ns)
		return NULL;
	alarm_cancel(alarms, due);
	return due;
}
