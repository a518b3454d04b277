/* See printer.h. */
#include "client/tool/consume/delivery/printer.h"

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

/* Inline for printer_fill. A signal takes effect between two records. */
static inline bool
put_next(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record)
{
	if (tool_stopped())
		return false;
	if (printer->options->times && (record->offset == batch->base_offset || record->offset >= printer->stamp.end_offset) &&
	    !timestamps_get(printer->timestamps, batch, record->offset, &printer->stamp))
		return false;
	put_record(printer, batch, record);
	printer->left--;
	printer->written++;
	return true;
}

bool
printer_put(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record)
{
	return put_next(printer, batch, record);
}

enum printer_end
printer_fill(struct printer *printer, const struct lb_batch *batch, struct lb_record *last, size_t bytes)
{
	struct lb_record record = *last;

	while (printer->left > 0 && lb_batch_next(batch, &record)) {
		if (!put_next(printer, batch, &record))
			return PRINTER_STOPPED;
		*last = record;
		if (printer->output->used >= bytes)
			return PRINTER_FULL;
	}
	return PRINTER_DONE;
}
