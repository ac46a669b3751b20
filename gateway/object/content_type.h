/* Content types for files that a mount has written. Pure. */
#pragma once

/* What S3 reports for an object that was uploaded without a content type. */
#define CONTENT_TYPE_DEFAULT "binary/octet-stream"

/* The media type for the extension of a key, in any case, or the default. */
const char *content_type_of_key(const char *key);
