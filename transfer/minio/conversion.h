/* From MinIO's exports to a file for `gabion s3 apply`. Pure.
 *
 * Two rules hold for whatever cannot be carried as it is. It gets a note. And
 * the substitute allows less and deletes less, unless the note says otherwise.
 *
 * The exports come from another program, so any value may be missing or have
 * another type, and any text may contain what is syntax in the file. */
#pragma once

#include <jansson.h>

#include "common/err.h"

#include "gateway/http/text.h"

/* The pointers are borrowed, and all results are in the arena. */
struct conversion {
    struct arena *arena;
    json_t *files;    /* see export_read(); each is removed when it is used */
    const char *root; /* the access key of MinIO's root user, or NULL */
    struct errmsg *msg;
    struct text text;  /* the file */
    struct text notes; /* one in each line */
};

/* Set `text` and `notes`, which must be zeroed.
 * Errors, described in `msg`: -EINVAL a file is malformed */
MUST_CHECK int conversion_run(struct conversion *conversion);

/* ------------------------------------------------- for this folder's files */

MUST_CHECK int conversion_add_users(struct conversion *conversion);
MUST_CHECK int conversion_add_buckets(struct conversion *conversion);

/* Add a note. Control characters and invalid UTF-8 in it become '?'. */
void conversion_note(struct conversion *conversion, const char *format, ...)
    PRINTF_LIKE(2, 3);

/* Take the text of a file out of the export. Returns NULL if it is missing. */
const char *conversion_take(struct conversion *conversion, const char *name);

/* Take a file and parse it as a JSON object. `*ret_json` is NULL if the file is
 * missing. Errors: -EINVAL */
MUST_CHECK int conversion_take_json(struct conversion *conversion,
                                    const char *name,
                                    json_t **ret_json);

/* The string that is a member of an object, or else "". */
const char *conversion_member(const json_t *object, const char *name);

/* Rewrite the policy of `bucket`, or with NULL one for users, so that it means
 * to Gabion what it meant to MinIO. `is_for_key` is set if a service account
 * embeds it. `label` names it in notes. Returns NULL if nothing remains. */
json_t *conversion_rewrite_policy(struct conversion *conversion,
                                  json_t *policy,
                                  const char *bucket,
                                  bool is_for_key,
                                  const char *label);

/* Return an array of Deny statements, for what Gabion includes in an action and
 * MinIO does not. `statements` are the rewritten ones of all policies of a
 * user, a key or `bucket`. A bucket's rewritten policy has the result already.
 */
json_t *conversion_deny_implied(struct conversion *conversion,
                                const json_t *statements,
                                const char *bucket,
                                const char *label);

bool conversion_is_allow(const json_t *statement);

/* Whether the Action or NotAction of a rewritten statement selects this one. */
bool conversion_names_action(const json_t *statement, const char *action);

/* Refuse the requests in which MinIO lacks a key that a rewritten statement
 * demands. This may narrow an Allow, and returns an array of further Denys. */
json_t *conversion_cover_blind_spots(struct conversion *conversion,
                                     json_t *statement,
                                     const char *label);

/* Whether a text has only variables that both servers replace alike. */
bool conversion_knows_variables(const char *text);

/* Remove from a statement the conditions that are not known to mean the same on
 * both servers, and return their names, or "". The caller must drop an Allow
 * that has lost one. The statement's actions must be rewritten already. */
const char *conversion_rewrite_conditions(struct conversion *conversion,
                                          json_t *statement,
                                          bool is_allow,
                                          const char *label);

/* Add the line "KEY = POLICY" to the file, with a line for each statement. */
void conversion_write_policy(struct conversion *conversion,
                             const char *key,
                             const json_t *policy);
