/* librdkafka hides only some secrets in its debug output, and none in its error texts. */
#include "client/kafka/secrets.h"

#include <stdlib.h>
#include <string.h>

#include "client/kafka/exit.h"
#include "common/log.h"

/* A text may be cut short inside a secret, so a prefix of this length counts as the secret. */
enum { PREFIX_BYTES = 12, MASK_BYTES = 3 };

static const char oauth_key[] = "oauthbearer.config";
static const char *const secret_words[] = { "password", "passphrase", "secret", "key.pem", "kinit.cmd", "endpoint.url",
	"oauthbearer.extensions", oauth_key, NULL };

static const char **secrets;
static size_t secret_count;

bool
kafka_secrets_note(const char *key, const char *value)
{
	const char *const *word = secret_words;

	while (*word != NULL && strstr(key, *word) == NULL)
		word++;
	if (*word == NULL)
		return false;
	if ((secrets = reallocarray(secrets, secret_count + 1, sizeof(*secrets))) == NULL)
		log_fatal(KAFKA_EXIT_INTERNAL, "out of memory");
	secrets[secret_count++] = value;
	return true;
}

bool
kafka_secrets_assigned_in(const char *text)
{
	for (const char *const *word = secret_words; *word != NULL; word++) {
		const char *found = strcasestr(text, *word);

		if (found != NULL && strchr(found, '=') != NULL)
			return true;
	}
	return false;
}

/* The length of the longest secret at the start of the text, or 0. */
static size_t
measure_secret(const char *text)
{
	size_t longest = 0;

	for (size_t i = 0; i < secret_count; i++) {
		size_t length = 0;

		while (text[length] != '\0' && text[length] == secrets[i][length])
			length++;
		if (length > longest && (secrets[i][length] == '\0' || length >= PREFIX_BYTES))
			longest = length;
	}
	return longest;
}

char *
kafka_secrets_hide(char *text)
{
	char *oauth = strstr(text, oauth_key);
	char *to = text;

	/* Errors about this setting quote arbitrary parts of its value. */
	if (oauth != NULL)
		oauth[strlen(oauth_key)] = '\0';
	for (const char *from = text; *from != '\0';) {
		size_t length = measure_secret(from);

		if (length == 0)
			*to++ = *from++;
		for (size_t i = 0; i < length && i < MASK_BYTES; i++)
			*to++ = '*';
		from += length;
	}
	*to = '\0';
	return text;
}
