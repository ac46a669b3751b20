/* Turns the form of a PostObject request into what a PutObject has: a key,
 * headers and a payload. Authentication happens between the two steps. */
#pragma once

#include "common/err.h"

#include "gateway/auth/form_data.h"
#include "gateway/protocol/request.h"

/* Read the form up to its file. Set `request->headers` to the fields, and
 * `request->key` to the field "key", with ${filename} replaced.
 *
 * Errors: those of form_data_parse(); S3_INVALID_ARGUMENT, S3_KEY_TOO_LONG */
MUST_CHECK enum s3_error post_form_read(struct s3_request *request,
                                        struct form_data *ret_form);

/* Enforce the form's policy, if it has one, and make the file the payload.
 * Reading it fails with S3_ENTITY_TOO_SMALL or S3_ENTITY_TOO_LARGE if the
 * policy does not allow its size. Errors: those of post_policy_check() */
MUST_CHECK enum s3_error post_form_accept(struct s3_request *request,
                                          struct form_data *form);
