#include "gateway/events/webhook.h"

#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/array.h"
#include "common/config/text_file.h"

#include "client/api/feed.h"
#include "gateway/events/webhook_client.h"

constexpr unsigned NAME_LENGTH_MAX = 48;
#define NAME_CHARS \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

static int add_webhook(struct webhooks *webhooks,
                       const char *name,
                       struct errmsg *msg)
{
    struct webhook *webhook;

    if (name[strspn(name, NAME_CHARS)] != '\0' ||
        strlen(name) > NAME_LENGTH_MAX) {
        errmsg_set(msg,
                   "the name in [webhook %s] must consist of at most %u "
                   "letters, digits, '-' and '_'",
                   name, NAME_LENGTH_MAX);
        return -EINVAL;
    }
    if (ARRAY_GROW(&webhooks->items, webhooks->n) != 0) {
        return -ENOMEM;
    }
    webhook = &webhooks->items[webhooks->n++];
    *webhook = (struct webhook){ .name = strdup(name) };
    return webhook->name != nullptr ? setting_init(&webhook_settings, webhook)
                                    : -ENOMEM;
}

/* Call `set` on the webhook of the input's section. A default has no section,
 * and its target is the webhook already. */
static int set_in_section(const struct setting_input *input,
                          setting_setter *set)
{
    struct setting_input inner = *input;
    int rc = 0;

    if (input->suffix == nullptr || input->suffix[0] == '\0') {
        return set(input);
    }
    if (webhooks_find(input->target, input->suffix) == nullptr) {
        rc = add_webhook(input->target, input->suffix, input->msg);
    }
    if (rc != 0) {
        return rc;
    }
    inner.target = webhooks_find(input->target, input->suffix);
    return set(&inner);
}

static int set_text(const struct setting_input *input)
{
    return set_in_section(input, setting_set_text);
}

static int set_number(const struct setting_input *input)
{
    return set_in_section(input, setting_set_number);
}

static int set_url(const struct setting_input *input)
{
    if (!webhook_client_accepts(input->text)) {
        errmsg_set(input->msg,
                   "this is not a URL that begins with http:// or https://");
        return -EINVAL;
    }
    return set_text(input);
}

static int set_statuses(const struct setting_input *input)
{
    for (const char *rest = input->text; *rest != '\0';
         rest += strspn(rest, ", \t")) {
        if (strspn(rest, "0123456789") != 3 || (*rest != '4' && *rest != '5')) {
            errmsg_set(input->msg,
                       "this is not a list of statuses from 400 to 599");
            return -EINVAL;
        }
        rest += 3;
    }
    return set_text(input);
}

static int fail_to_read(const struct setting_input *input, int rc)
{
    errmsg_set(input->msg, "cannot read %s: %s", input->text, err_text(rc));
    return -EINVAL;
}

static int set_ca_file(const struct setting_input *input)
{
    return access(input->text, R_OK) == 0 ? set_text(input)
                                          : fail_to_read(input, -errno);
}

static int set_token(const struct setting_input *input)
{
    struct setting_input token = *input;
    struct text_file file;
    size_t length = 0;
    int rc = text_file_read(input->text, &file);

    if (rc != 0) {
        return fail_to_read(input, rc);
    }
    token.text = config_trim_in_place(file.text);
    while (isgraph((unsigned char)token.text[length])) {
        length++;
    }
    if (length > 0 && token.text[length] == '\0') {
        rc = set_text(&token);
    } else {
        errmsg_set(input->msg, "%s must contain one word of ASCII characters",
                   input->text);
        rc = -EINVAL;
    }
    text_file_close(&file);
    return rc;
}

/* clang-format off */
#define SETTING_TARGET struct webhook
#define TIME(key, field, low, high, preset, text)                              \
    { (key), set_number, (preset), (text),                                       \
      SETTING_INTEGER(SETTING_TARGET, field, high),                            \
      .type = &setting_time, .min = (low), .max = (high) }

static const struct setting rows[] = {
    SETTING_TEXT("url", url, set_url, "URL", nullptr,
        "where to POST the events"),
    SETTING_TEXT("token_file", token, set_token, "FILE", nullptr,
        "send the bearer token in this file"),
    SETTING_TEXT("ca_file", ca_file, set_ca_file, "FILE", nullptr,
        "trust these PEM certificates instead of the system's"),
    SETTING_TEXT("buckets", buckets, set_text, "PATTERNS", "*",
        "the buckets that may use the webhook, separated by commas"),
    SETTING_TEXT("drop_on", drop_on, set_statuses, "STATUSES", nullptr,
        "do not repeat a request that gets one of these HTTP statuses"),
    TIME("timeout", timeout_ms, 100, 600000, "10s",
        "repeat a request that has no response after this time"),
    TIME("quiet", quiet_ms, 100, 3600000, "30s",
        "report an open file after this time without a write"),
    TIME("keep", keep_ms, 60000, 1000 * (uint64_t)FEED_KEEP_S_MAX, "7d",
        "how long the cluster records changes while no gateway reads them"),
    { "queue_size", set_number, "1G", "the space for events that wait",
      SETTING_INTEGER(SETTING_TARGET, queue_size, INT64_MAX),
      .type = &setting_size, .min = 4096, .max = INT64_MAX },
};
/* clang-format on */

const struct setting_table webhook_settings =
    SETTING_TABLE("webhook ", SETTING_STYLE_KEY, rows);

int webhooks_check(const struct webhooks *webhooks, struct errmsg *msg)
{
    for (size_t i = 0; i < webhooks->n; i++) {
        if (webhooks->items[i].url == nullptr) {
            errmsg_set(msg, "section [webhook %s] has no url",
                       webhooks->items[i].name);
            return -EINVAL;
        }
    }
    return 0;
}

void webhooks_close(struct webhooks *webhooks)
{
    for (size_t i = 0; i < webhooks->n; i++) {
        setting_close(&webhook_settings, &webhooks->items[i]);
        free(webhooks->items[i].name);
    }
    free(webhooks->items);
    *webhooks = (struct webhooks){ 0 };
}

struct webhook *webhooks_find(const struct webhooks *webhooks, const char *name)
{
    for (size_t i = 0; i < webhooks->n; i++) {
        if (strcmp(webhooks->items[i].name, name) == 0) {
            return &webhooks->items[i];
        }
    }
    return nullptr;
}

bool webhook_admits(const struct webhook *webhook, const char *bucket_name)
{
    for (const char *rest = webhook->buckets; *rest != '\0';) {
        size_t length = strcspn(rest, ", \t");
        char pattern[NAME_MAX + 1];

        (void)snprintf(pattern, sizeof pattern, "%.*s", (int)length, rest);
        if (fnmatch(pattern, bucket_name, 0) == 0) {
            return true;
        }
        rest += length + (rest[length] != '\0');
    }
    return false;
}
