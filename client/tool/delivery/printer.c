/* See printer.h. */
#include "client/tool/delivery/printer.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client/shared/framing.h"
#include "client/shared/text.h"
#include "client/shared/tool.h"

/* Puts a record's JSON up to its offset. A hundred consecutive records share one call of snprintf. */
static void
put_json_head(struct printer *printer, const struct lb_batch *batch, int64_t offset)
{
	unsigned low = (unsigned)((uint64_t)offset % 100);
	uint8_t *room = output_room(printer->output, sizeof(printer->json_head)), *to;

	if (room == NULL)
		return;
	/* A precision of 0 prints no digit for 0. */
	if (offset == batch->base_offset || low == 0)
		printer->json_head_bytes = (size_t)snprintf(printer->json_head, sizeof(printer->json_head),
		    "{\"topic\":\"%s\",\"partition\":%d,\"offset\":%.0" PRId64, batch->topic, batch->partition, offset / 100);
	to = mempcpy(room, printer->json_head, printer->json_head_bytes);
	if (offset >= 10)
		*to++ = (uint8_t)('0' + low / 10);
	*to++ = (uint8_t)('0' + low % 10);
	*to++ = ',';
	output_advance(printer->output, (size_t)(to - room));
}

static void
put_time(struct printer *printer)
{
	struct output *output = printer->output;
	bool json = printer->options->output != OPTIONS_OUTPUT_TEXT;

	if (!printer->stamp.known) {
		output_put(output, json ? "\"time\":null," : "-\t", json ? 12 : 2);
		return;
	}
	if (json)
		output_put(output, "\"time\":\"", 8);
	output_put(output, printer->stamp.text, MOMENT_MARK_BYTES - 1);
	if (json)
		output_put(output, "\",", 2);
	else
		output_put(output, "\t", 1);
}

static void
put_json(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record)
{
	struct output *output = printer->output;
	bool array = printer->options->output == OPTIONS_OUTPUT_JSON;

	if (array)
		output_put_text(output, printer->written > 0 ? ",\n" : "[");
	put_json_head(printer, batch, record->offset);
	if (printer->options->times)
		put_time(printer);
	text_put_payload(output, record->data, record->bytes);
	if (array)
		output_put(output, "}", 1);
	else
		output_put(output, "}\n", 2);
}

static void
put_record(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record)
{
	struct output *output = printer->output;
	uint8_t *to;

	if (printer->options->output != OPTIONS_OUTPUT_TEXT) {
		put_json(printer, batch, record);
		return;
	}
	if (printer->options->times)
		put_time(printer);
	to = output_room(output, record->bytes + FRAMING_OVERHEAD_BYTES);
	if (to != NULL)
		output_advance(output, (size_t)(framing_put(to, printer->options->framing, record->data, record->bytes) - to));
}

void
printer_close_array(struct printer *printer)
{
	if (printer->options->output == OPTIONS_OUTPUT_JSON)
		output_put_text(printer->output, printer->written > 0 ? "]\n" : "[]\n");
}

/* Inline for write_batch. A signal takes effect between two records. */
static inline bool
prepare_next(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record)
{
	if (tool_stopped())
		return false;
	if (printer->options->times && (record->offset == batch->base_offset || record->offset >= printer->stamp.end_offset) &&
	    !timestamps_get(printer->timestamps, batch, record->offset, &printer->stamp)) {
		printer->result = printer->timestamps->result;
		return false;
	}
	return true;
}

static inline void
put_next(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record)
{
	put_record(printer, batch, record);
	printer->left--;
	printer->written++;
}

bool
printer_put(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record)
{
	if (!prepare_next(printer, batch, record))
		return false;
	put_next(printer, batch, record);
	return true;
}

/* Returns false after a failure, and when the output has closed. */
static bool
flush_records(struct printer *printer)
{
	if (progress_flush(printer->progress) != 0)
		printer->result = TOOL_INTERNAL;
	return printer->result == TOOL_DONE && !printer->output->closed && !printer->output->failed;
}

/* Returns false if a signal or a failure ended the batch early. */
static bool
write_batch(struct printer *printer, const struct lb_batch *batch)
{
	struct lb_record record = { 0 };

	while (printer->left > 0 && lb_batch_next(batch, &record)) {
		bool goes_on = true;

		if (!prepare_next(printer, batch, &record))
			return false;
		/* This record follows in any case, so the flush need not hold back the previous one, which would cost a copy. */
		if (printer->output->used >= PRINTER_WRITE_BYTES) {
			progress_release(printer->progress);
			goes_on = flush_records(printer);
		}
		put_next(printer, batch, &record);
		if (progress_add(printer->progress, batch->partition, &record) != 0) {
			printer->result = TOOL_INTERNAL;
			return false;
		}
		if (!goes_on)
			return false;
	}
	return flush_records(printer);
}

/* A batch without records only moves the position, after the records that are still in the pipe. */
static bool
pass_skip(struct printer *printer, const struct lb_batch *batch)
{
	struct lb_record last = { .offset = batch->next_offset - 1, .data = "" };

	if (progress_add(printer->progress, batch->partition, &last) != 0)
		printer->result = TOOL_INTERNAL;
	return printer->result == TOOL_DONE && flush_records(printer);
}

bool
printer_deliver(struct printer *printer, const struct lb_batch *batch)
{
	return batch->record_count == 0 ? pass_skip(printer, batch) : write_batch(printer, batch);
}
