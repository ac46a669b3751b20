#include "gateway/lifecycle/pass.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/object/policy.h"

#include "gateway/access/admission.h"
#include "gateway/bucket/dir_scan.h"
#include "gateway/bucket/page.h"
#include "gateway/bucket/upload_dirs.h"
#include "gateway/multipart/upload.h"
#include "gateway/object/expiration.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"
#include "gateway/store/delete.h"
#include "gateway/store/history.h"
#include "gateway/store/key.h"

/* A step ends at the first key after either limit. */
constexpr int STEP_MS = 5000;
constexpr unsigned STEP_EXPIRED_MAX = 100;

/* The entries of one key in the history, which are read newest first. */
struct versions {
    char key[S3_KEY_SIZE_MAX + 1];
    bool has_current;
    struct object current;
    bool has_marker; /* the latest version is a delete marker */
    struct object marker;
    int64_t successor_ns; /* when the version above the next was created */
    uint64_t n_newer;     /* noncurrent versions above the next */
    uint64_t n_read;
};

static const Gabion__S3__Lifecycle *rules_of(const struct pass *pass)
{
    return pass->bucket->settings->lifecycle;
}

struct s3_request pass_request(const struct pass *pass, struct arena *arena)
{
    return (struct s3_request){ .arena = arena,
                                .id = "lifecycle",
                                .store = pass->store,
                                .bucket = pass->bucket };
}

bool pass_has_rules_of(const struct pass *pass, const struct bucket *bucket)
{
    const Gabion__S3__Lifecycle *rules = bucket->settings->lifecycle;

    return bucket->info.ino == pass->bucket->info.ino && rules != nullptr &&
           rules->generation == rules_of(pass)->generation;
}

/* Normally costs no RPC. */
static enum s3_error check_rules(const struct pass *pass,
                                 struct s3_request *request)
{
    struct bucket *bucket;
    enum s3_error error = bucket_load(request, pass->bucket->name, &bucket);

    if (error == S3_OK && !pass_has_rules_of(pass, bucket)) {
        return S3_NO_SUCH_LIFECYCLE_CONFIGURATION;
    }
    return error;
}

static bool is_due(const struct pass *pass,
                   const struct expiration_subject *subject)
{
    return expiration_find(rules_of(pass), pass->day_s, subject).time_s <=
           pass->now_s;
}

static bool covers_phase(const Gabion__S3__LifecycleRule *rule,
                         enum pass_phase phase)
{
    if (phase == PASS_HISTORY) {
        return expiration_rule_covers(rule, EXPIRATION_NONCURRENT) ||
               expiration_rule_moves(rule, EXPIRATION_NONCURRENT) ||
               expiration_rule_covers(rule, EXPIRATION_MARKER);
    }
    return phase == PASS_CURRENT
               ? expiration_rule_covers(rule, EXPIRATION_CURRENT) ||
                     expiration_rule_moves(rule, EXPIRATION_CURRENT)
               : expiration_rule_covers(rule, EXPIRATION_UPLOAD);
}

/* Return `key` itself if a rule of the phase covers it. Otherwise return the
 * next prefix that one covers, or NULL. */
static const char *next_covered(const struct pass *pass, const char *key)
{
    const Gabion__S3__Lifecycle *rules = rules_of(pass);
    const char *next = nullptr;

    for (size_t i = 0; i < rules->n_rules; i++) {
        const char *prefix = rules->rules[i]->prefix;
        int order = strncmp(key, prefix, strlen(prefix));

        if (order > 0 || !covers_phase(rules->rules[i], pass->phase)) {
            continue;
        }
        if (order == 0) {
            return key;
        }
        next = next == nullptr || strcmp(prefix, next) < 0 ? prefix : next;
    }
    return next;
}

/* Move the cursor to the next item, or with NULL to the next phase. Returns
 * whether the step continues with that item. */
static bool move_to(struct pass *pass, const char *item)
{
    (void)snprintf(pass->cursor, sizeof pass->cursor, "%s",
                   item != nullptr ? item : "");
    if (item == nullptr) {
        pass->phase++;
        return false;
    }
    return pass->n_expired < STEP_EXPIRED_MAX &&
           (pass->n_examined == 0 || clock_mono_ms() < pass->end_ms) &&
           !worker_is_stopping(pass->worker);
}

/* Count the outcome for one item, and return the error if it ends the step. */
static enum s3_error count(struct pass *pass,
                           struct arena *arena,
                           const char *item,
                           enum s3_error error)
{
    switch (error) {
    case S3_OK:
        pass->n_expired++;
        return S3_OK;
    case S3_PRECONDITION_FAILED: /* not due, or changed meanwhile */
    case S3_NO_SUCH_KEY:
    case S3_NO_SUCH_VERSION:
    case S3_ACCESS_DENIED: /* locked, or protected on a mount */
        return S3_OK;
    case S3_NO_SUCH_BUCKET:
    case S3_NO_SUCH_LIFECYCLE_CONFIGURATION:
    case S3_SERVICE_UNAVAILABLE:
        return error;
    default:
        if (pass->n_failed++ == 0) {
            log_warn("cannot expire bucket=%s key=%s error=%s",
                     url_encode(arena, pass->bucket->name),
                     url_encode_path(arena, item), s3_error_info(error)->code);
        }
        return S3_OK;
    }
}

/* ----------------------------------------------------------------- objects */

/* A rule deletes no current object that the bucket's owner could not. */
static enum s3_error check_owner(struct s3_request *request, const char *key)
{
    struct admission_view view =
        admission_view_of_owner(request->store->client, request->bucket);
    int rc = admission_check_key(&view, key, true);

    return rc == ADMISSION_REFUSED ? S3_ACCESS_DENIED
                                   : s3_fail_errno(request, rc);
}

/* Errors: S3_PRECONDITION_FAILED it is not due */
static enum s3_error delete_if_due(const struct pass *pass,
                                   struct s3_request *request,
                                   struct expiration_subject subject,
                                   const char *version_id)
{
    struct object object;
    struct deletion deletion = {
        .name = { pass->bucket, subject.key, version_id },
        .condition.unchanged = &object,
    };
    enum s3_error error = object_stat(request, deletion.name, &object);

    if (error == S3_OK && subject.kind == EXPIRATION_CURRENT) {
        error =
            expiration_since(request, subject.key, &object, &subject.since_ns);
    } else {
        /* A version's ctime is set when it leaves the key's path. */
        subject.since_ns = MAX(subject.since_ns, object.info.ctime_ns);
    }
    if (error != S3_OK && error != S3_METHOD_NOT_ALLOWED) {
        return error;
    }
    subject.size = object.size;
    subject.record = object.record;
    if (!is_due(pass, &subject) ||
        (subject.kind == EXPIRATION_MARKER && !object.is_delete_marker)) {
        return S3_PRECONDITION_FAILED;
    }
    deletion.error = check_rules(pass, request);
    if (deletion.error == S3_OK && subject.kind == EXPIRATION_CURRENT) {
        deletion.error = check_owner(request, subject.key);
    }
    delete_objects(request, &deletion, 1);
    return deletion.error;
}

/* `subject` is from a listing, and has the earliest possible `since_ns`. A
 * listing does not describe a folder. */
static enum s3_error expire(struct pass *pass,
                            const struct expiration_subject *subject,
                            const char *version_id)
{
    struct arena arena = { 0 };
    struct s3_request request = pass_request(pass, &arena);
    enum s3_error error = S3_OK;

    if (key_defect(subject->key) == nullptr &&
        (key_is_folder(subject->key) || is_due(pass, subject))) {
        error = count(pass, &arena, subject->key,
                      delete_if_due(pass, &request, *subject, version_id));
    }
    arena_close(&arena);
    return error;
}

/* The storage class that the version is to get; 0: it keeps its own. */
static uint32_t next_class(const struct pass *pass,
                           const struct expiration_subject *subject,
                           const struct object *object)
{
    uint32_t due = expiration_find_class(rules_of(pass), pass->day_s,
                                         pass->now_s, subject);
    bool has_cold =
        policy_has_tiers(object->info.policy) || object->storage_class != 0;

    return S_ISREG(object->info.mode) && !object->is_delete_marker &&
                   has_cold && due > object->storage_class
               ? due
               : 0;
}

/* Errors: S3_PRECONDITION_FAILED it is not due */
static enum s3_error move_if_due(const struct pass *pass,
                                 struct s3_request *request,
                                 struct expiration_subject subject,
                                 const char *version_id)
{
    const struct object_name name = { pass->bucket, subject.key,
                                      .version_id = version_id };
    struct object object;
    enum s3_error error = object_stat(request, name, &object);
    uint32_t storage_class;

    if (error == S3_OK && subject.kind == EXPIRATION_CURRENT) {
        error =
            expiration_since(request, subject.key, &object, &subject.since_ns);
    }
    if (error != S3_OK) {
        return error;
    }
    subject.size = object.size;
    subject.record = object.record;
    storage_class = next_class(pass, &subject, &object);
    error = storage_class != 0 ? check_rules(pass, request)
                               : S3_PRECONDITION_FAILED;
    return error != S3_OK
               ? error
               : object_make_cold(request, name, &object, storage_class);
}

/* As expire(), for the transitions of a listed version. */
static enum s3_error move(struct pass *pass,
                          const struct expiration_subject *subject,
                          const struct object *listed)
{
    struct arena arena = { 0 };
    struct s3_request request = pass_request(pass, &arena);
    enum s3_error error = S3_OK;

    if (next_class(pass, subject, listed) != 0 &&
        key_defect(subject->key) == nullptr) {
        error = move_if_due(
            pass, &request, *subject,
            subject->kind == EXPIRATION_CURRENT ? nullptr : listed->version_id);
    }
    error = error != S3_OK ? count(pass, &arena, subject->key, error) : S3_OK;
    arena_close(&arena);
    return error;
}

static enum s3_error walk_current(struct pass *pass, struct key_walk *walk)
{
    enum s3_error error = S3_OK;

    key_walk_seek(walk, pass->cursor);
    while (error == S3_OK) {
        struct expiration_subject subject = { .kind = EXPIRATION_CURRENT };
        struct key_entry entry;
        struct object object;
        int rc = key_walk_next(walk, &entry);

        if (rc != 0) {
            return s3_error_from_errno(rc);
        }
        subject.key =
            entry.key != nullptr ? next_covered(pass, entry.key) : nullptr;
        if (!move_to(pass, subject.key)) {
            break;
        }
        if (subject.key != entry.key) {
            key_walk_seek(walk, subject.key);
            continue;
        }
        subject.since_ns = MIN(entry.info->mtime_ns, entry.info->ctime_ns);
        subject.size = entry.info->size;
        pass->n_examined++;
        error = expire(pass, &subject, nullptr);
        if (error == S3_OK &&
            expiration_find_class(rules_of(pass), pass->day_s, pass->now_s,
                                  &subject) != 0 &&
            object_describe(entry.info, &object) == OBJECT_FILE) {
            error = move(pass, &subject, &object);
        }
    }
    return error;
}

static enum s3_error scan_current(struct pass *pass)
{
    const struct key_walk_config config = {
        .client = pass->store->client,
        .root = pass->bucket->info.ino,
        .prefix = "",
        .hidden = STORE_RESERVED_NAME,
        .n_wanted = FS_LIST_LIMIT_MAX,
    };
    struct key_walk *walk = nullptr;
    int rc = key_walk_new(&config, &walk);
    enum s3_error error =
        rc == 0 ? walk_current(pass, walk) : s3_error_from_errno(rc);

    key_walk_free(walk);
    return error;
}

/* ----------------------------------------------------------------- history */

/* Read the current version of `versions->key`. */
static enum s3_error read_current(const struct pass *pass,
                                  struct arena *arena,
                                  struct versions *versions)
{
    struct s3_request request = pass_request(pass, arena);
    struct object_name name = { .bucket = pass->bucket, .key = versions->key };
    enum s3_error error = object_stat(&request, name, &versions->current);

    versions->has_current = error == S3_OK;
    if (versions->has_current) {
        return expiration_since(&request, versions->key, &versions->current,
                                &versions->successor_ns);
    }
    return error == S3_NO_SUCH_KEY ? S3_OK : error;
}

static bool is_locked(const struct pass *pass, const struct fs_retention *lock)
{
    return lock->hold == FS_HOLD_ON || lock->until_ms / MS_PER_S > pass->now_s;
}

static enum s3_error visit_entry(struct pass *pass,
                                 struct versions *versions,
                                 const struct history_entry *entry)
{
    const struct object *object = &entry->object;
    const struct expiration_subject subject = {
        .kind = EXPIRATION_NONCURRENT,
        .key = versions->key,
        .since_ns = MAX(versions->successor_ns, object->info.ctime_ns),
        .size = object->size,
        .n_newer = versions->n_newer,
    };
    enum s3_error error;

    versions->n_read++;
    if (history_is_hidden(entry, versions->has_current ? &versions->current
                                                       : nullptr)) {
        return S3_OK;
    }
    versions->successor_ns = MIN(object->mtime_ns, object->info.ctime_ns);
    if (versions->n_read == 1 && !versions->has_current &&
        object->is_delete_marker) {
        versions->has_marker = true;
        versions->marker = *object;
        return S3_OK;
    }
    versions->n_newer += !object->is_delete_marker;
    error = is_locked(pass, &object->info.retention)
                ? S3_OK
                : expire(pass, &subject, object->version_id);
    return error != S3_OK ? error : move(pass, &subject, object);
}

/* Visit the entries of the key of `*entry`, which advances to the next key. */
static enum s3_error visit_versions(struct pass *pass,
                                    struct versions *versions,
                                    struct history_cursor *history,
                                    const struct history_entry **entry)
{
    uint64_t n_before = pass->n_expired;
    enum s3_error error = S3_OK;

    while (error == S3_OK && *entry != nullptr &&
           strcmp((*entry)->key, versions->key) == 0) {
        error = worker_is_stopping(pass->worker)
                    ? S3_SERVICE_UNAVAILABLE
                    : visit_entry(pass, versions, *entry);
        if (error == S3_OK) {
            error = s3_error_from_errno(history_next(history, entry));
        }
    }
    if (error == S3_OK && versions->has_marker &&
        versions->n_read == 1 + pass->n_expired - n_before) {
        const struct expiration_subject subject = {
            .kind = EXPIRATION_MARKER,
            .key = versions->key,
            .since_ns = versions->marker.info.ctime_ns,
        };

        error = expire(pass, &subject, versions->marker.version_id);
    }
    return error;
}

static enum s3_error seek(struct history_cursor *history,
                          const char *key,
                          const struct history_entry **ret_entry)
{
    history_seek(history, key);
    return s3_error_from_errno(history_next(history, ret_entry));
}

/* As visit_versions(). A key whose current version is unreadable is skipped. */
static enum s3_error visit_key(struct pass *pass,
                               struct history_cursor *history,
                               const struct history_entry **entry)
{
    struct versions versions = { 0 };
    struct arena arena = { 0 };
    enum s3_error error;

    pass->n_examined++;
    memcpy(versions.key, (*entry)->key, sizeof versions.key);
    error = read_current(pass, &arena, &versions);
    if (error == S3_OK) {
        error = visit_versions(pass, &versions, history, entry);
    } else if (count(pass, &arena, versions.key, error) == S3_OK) {
        error = seek(history, page_after_key(&arena, versions.key), entry);
    }
    arena_close(&arena);
    return error;
}

static enum s3_error scan_history(struct pass *pass)
{
    struct arena arena = { 0 };
    struct history_cursor *history =
        history_open(&arena, pass->store, pass->bucket, "");
    const struct history_entry *entry;
    enum s3_error error = seek(history, pass->cursor, &entry);

    while (error == S3_OK) {
        const char *key =
            entry != nullptr ? next_covered(pass, entry->key) : nullptr;

        if (!move_to(pass, key)) {
            break;
        }
        error = key == entry->key ? visit_key(pass, history, &entry)
                                  : seek(history, key, &entry);
    }
    arena_close(&arena);
    return error;
}

/* ----------------------------------------------------------------- uploads */

static enum s3_error upload_outcome(int rc)
{
    return rc == -ENOENT ? S3_NO_SUCH_KEY : s3_error_from_errno(rc);
}

/* Errors: S3_PRECONDITION_FAILED it is not due */
static enum s3_error abort_if_due(const struct pass *pass,
                                  struct arena *arena,
                                  struct fs_name name)
{
    struct expiration_subject subject = { .kind = EXPIRATION_UPLOAD };
    struct s3_request request = pass_request(pass, arena);
    struct client *client = pass->store->client;
    struct fs_mutex *mutex = nullptr;
    struct upload upload;
    enum s3_error error;
    int rc = upload_read(arena, client, name, &upload);

    if (rc != 0 || upload.record == nullptr) {
        return upload_outcome(rc != 0 ? rc : -ENOENT);
    }
    subject.key = upload.record->key;
    subject.since_ns = upload.record->initiated_ns;
    error = is_due(pass, &subject) ? check_rules(pass, &request)
                                   : S3_PRECONDITION_FAILED;
    if (error != S3_OK) {
        return error;
    }
    rc = upload_lock(arena, client, &upload, &mutex);
    if (rc == 0) {
        rc = upload_end(client, &upload);
        fs_whole_unlock(mutex);
        upload_prune(&request);
    }
    return upload_outcome(rc);
}

static enum s3_error scan_uploads(struct pass *pass)
{
    struct dir_scan scan = { .client = pass->store->client };
    const struct fs_list_entry *entry = nullptr;
    enum s3_error error = S3_OK;
    int rc = bucket_find_reserved(pass->store, pass->bucket->info.ino,
                                  UPLOAD_DIRS_NAME, &scan.directory);

    dir_scan_seek(&scan, pass->cursor);
    while (rc == 0 && error == S3_OK &&
           (entry = dir_scan_next(&scan)) != nullptr &&
           move_to(pass, entry->name)) {
        struct fs_name name = { scan.directory, entry->name };
        struct arena arena = { 0 };

        pass->n_examined++;
        error =
            count(pass, &arena, entry->name, abort_if_due(pass, &arena, name));
        arena_close(&arena);
    }
    if (entry == nullptr) {
        (void)move_to(pass, nullptr);
    }
    rc = dir_scan_close(&scan, rc);
    return error != S3_OK || rc == -ENOENT ? error : s3_error_from_errno(rc);
}

enum s3_error pass_advance(struct pass *pass)
{
    static enum s3_error (*const scans[PASS_DONE])(struct pass *) = {
        [PASS_UPLOADS] = scan_uploads,
        [PASS_CURRENT] = scan_current,
        [PASS_HISTORY] = scan_history,
    };
    enum s3_error error = S3_OK;

    pass->end_ms = clock_mono_ms() + STEP_MS;
    pass->n_examined = 0;
    pass->n_expired = 0;
    pass->n_failed = 0;
    /* A scan that leaves the phase as it is has ended the step. */
    for (enum pass_phase phase = pass->phase;
         error == S3_OK && phase == pass->phase && phase < PASS_DONE; phase++) {
        if (next_covered(pass, "") != nullptr) {
            error = scans[phase](pass);
        } else {
            (void)move_to(pass, nullptr);
        }
    }
    return error;
}
