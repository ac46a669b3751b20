#include "gateway/object/expiration.h"

#include <string.h>
#include <sys/param.h>

#include "gateway/http/text.h"
#include "gateway/object/storage_class.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"
#include "gateway/store/key.h"
#include "gateway/store/tree.h"

/* Smaller objects keep their class, unless a rule filters by size. */
constexpr unsigned TRANSITION_SIZE_MIN = 128u << 10;

bool expiration_rule_is_suspended(const Gabion__S3__LifecycleRule *rule)
{
    return rule->is_enabled && !rule->has_filter && !rule->has_prefix &&
           (rule->days != 0 || rule->date_s != 0 || rule->noncurrent_days != 0);
}

bool expiration_rule_covers(const Gabion__S3__LifecycleRule *rule,
                            enum expiration_kind kind)
{
    bool has_age = rule->days != 0 || rule->date_s != 0;

    if (!rule->is_enabled || expiration_rule_is_suspended(rule)) {
        return false;
    }
    switch (kind) {
    case EXPIRATION_CURRENT:
        return has_age;
    case EXPIRATION_NONCURRENT:
        return rule->noncurrent_days != 0;
    case EXPIRATION_MARKER:
        return has_age || rule->expires_markers;
    default:
        return rule->upload_days != 0;
    }
}

static bool has_tag(const Gabion__S3__Object *record,
                    const Gabion__S3__Pair *tag)
{
    for (size_t i = 0; i < record->n_tags; i++) {
        if (strcmp(record->tags[i]->name, tag->name) == 0) {
            return strcmp(record->tags[i]->value, tag->value) == 0;
        }
    }
    return false;
}

static bool passes_filter(const Gabion__S3__LifecycleRule *rule,
                          const struct expiration_subject *subject)
{
    for (size_t i = 0; subject->record != nullptr && i < rule->n_tags; i++) {
        if (!has_tag(subject->record, rule->tags[i])) {
            return false;
        }
    }
    return text_starts_with(subject->key, rule->prefix) &&
           subject->size >= rule->size_min &&
           (rule->size_below == 0 || subject->size < rule->size_below);
}

/* The rule must cover the subject's kind. */
static int64_t time_of(const Gabion__S3__LifecycleRule *rule,
                       int64_t day_s,
                       const struct expiration_subject *subject)
{
    int64_t midnight_s = (subject->since_ns / NS_PER_S / day_s + 1) * day_s;

    if (subject->kind == EXPIRATION_UPLOAD) {
        return midnight_s + rule->upload_days * day_s;
    }
    if (subject->kind == EXPIRATION_NONCURRENT) {
        return subject->n_newer >= rule->n_newer_versions
                   ? midnight_s + rule->noncurrent_days * day_s
                   : EXPIRATION_NEVER;
    }
    if (subject->kind == EXPIRATION_MARKER && rule->expires_markers) {
        return 0;
    }
    return rule->days != 0 ? midnight_s + rule->days * day_s : rule->date_s;
}

struct expiration expiration_find(const Gabion__S3__Lifecycle *lifecycle,
                                  int64_t day_s,
                                  const struct expiration_subject *subject)
{
    struct expiration first = { .time_s = EXPIRATION_NEVER };

    for (size_t i = 0; lifecycle != nullptr && i < lifecycle->n_rules; i++) {
        const Gabion__S3__LifecycleRule *rule = lifecycle->rules[i];
        int64_t time_s = expiration_rule_covers(rule, subject->kind) &&
                                 passes_filter(rule, subject)
                             ? time_of(rule, day_s, subject)
                             : EXPIRATION_NEVER;

        if (time_s < first.time_s) {
            first = (struct expiration){ time_s, rule->id };
        }
    }
    return first;
}

static enum expiration_kind kind_of(const Gabion__S3__Transition *transition)
{
    return transition->is_noncurrent ? EXPIRATION_NONCURRENT
                                     : EXPIRATION_CURRENT;
}

bool expiration_rule_moves(const Gabion__S3__LifecycleRule *rule,
                           enum expiration_kind kind)
{
    for (size_t i = 0; rule->is_enabled && i < rule->n_transitions; i++) {
        if (kind_of(rule->transitions[i]) == kind) {
            return true;
        }
    }
    return false;
}

uint32_t expiration_find_class(const Gabion__S3__Lifecycle *lifecycle,
                               int64_t day_s,
                               int64_t now_s,
                               const struct expiration_subject *subject)
{
    int64_t midnight_s = (subject->since_ns / NS_PER_S / day_s + 1) * day_s;
    uint32_t highest = STORAGE_CLASS_STANDARD;

    for (size_t i = 0; i < lifecycle->n_rules; i++) {
        const Gabion__S3__LifecycleRule *rule = lifecycle->rules[i];
        bool is_large = subject->size >= TRANSITION_SIZE_MIN ||
                        rule->size_min > 0 || rule->size_below > 0;

        for (size_t j = 0; rule->is_enabled && j < rule->n_transitions; j++) {
            const Gabion__S3__Transition *move = rule->transitions[j];
            int64_t due_s = move->date_s != 0 ? move->date_s
                                              : midnight_s + move->days * day_s;

            if (kind_of(move) == subject->kind && due_s <= now_s &&
                subject->n_newer >= move->n_newer_versions &&
                passes_filter(rule, subject) &&
                (is_large || (lifecycle->is_minimum_by_class &&
                              storage_class_is_archive(move->storage_class)))) {
                highest = MAX(highest, move->storage_class);
            }
        }
    }
    return highest;
}

/* That is the ctime if a mount may have set the mtime, as `rsync -t` does. */
static int64_t written_ns(const struct object *object)
{
    bool is_as_uploaded = object->content != nullptr &&
                          object->content->md5.len > 0 &&
                          object->info.attr_version == 0;

    return is_as_uploaded || S_ISDIR(object->info.mode) ? object->mtime_ns
                                                        : object->info.ctime_ns;
}

enum s3_error expiration_since(const struct s3_request *request,
                               const char *key,
                               const struct object *object,
                               int64_t *ret_ns)
{
    struct tree tree = { request->store->client, request->bucket->info.ino };
    int64_t arrived_ns;
    int rc = tree_latest_arrival(tree, key, &arrived_ns);

    if (rc != 0) {
        return rc == -ENOENT || rc == -ENOTDIR ? S3_NO_SUCH_KEY
                                               : s3_error_from_errno(rc);
    }
    arrived_ns = MAX(arrived_ns, object->info.arrived_ns);
    if (arrived_ns == 0 && object->claim.key_hash != 0 &&
        object->claim.key_hash != key_hash(key)) {
        arrived_ns = object->info.ctime_ns; /* moved below feature level 4 */
    }
    *ret_ns = MAX(written_ns(object), arrived_ns);
    return S3_OK;
}

/* Return the date for a header, or NULL if no rule applies before 2262. */
static const char *find_date(const struct s3_request *request,
                             const struct expiration_subject *subject,
                             const char **ret_rule_id)
{
    struct expiration first = expiration_find(
        request->bucket->settings->lifecycle, S_PER_DAY, subject);

    if (first.time_s > INT64_MAX / NS_PER_S) {
        return nullptr;
    }
    *ret_rule_id = url_encode_path(request->arena, first.rule_id);
    return date_format_http(request->arena, first.time_s * NS_PER_S);
}

void expiration_reply(struct s3_request *request,
                      const struct object *object,
                      const Gabion__S3__Object *record)
{
    struct expiration_subject subject = {
        .kind = EXPIRATION_CURRENT,
        .key = request->key,
        .size = object->size,
        .record = record,
    };
    const char *rule_id = nullptr;
    const char *date = nullptr;

    if (request->bucket->settings->lifecycle != nullptr &&
        s3_param(request, "versionId") == nullptr &&
        expiration_since(request, request->key, object, &subject.since_ns) ==
            S3_OK) {
        date = find_date(request, &subject, &rule_id);
    }
    if (date != nullptr) {
        http_set_headerf(request->http, "x-amz-expiration",
                         "expiry-date=\"%s\", rule-id=\"%s\"", date, rule_id);
    }
}

void expiration_reply_upload(struct s3_request *request, int64_t initiated_ns)
{
    const struct expiration_subject subject = {
        .kind = EXPIRATION_UPLOAD,
        .key = request->key,
        .since_ns = initiated_ns,
    };
    const char *rule_id = nullptr;
    const char *date = find_date(request, &subject, &rule_id);

    if (date != nullptr) {
        http_set_header(request->http, "x-amz-abort-date", date);
        http_set_header(request->http, "x-amz-abort-rule-id", rule_id);
    }
}
