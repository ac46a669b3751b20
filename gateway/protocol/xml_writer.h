/* Writing of XML response bodies:
 *
 *     struct xml_writer xml;
 *
 *     xml_begin(&xml, request->arena, "Tagging");
 *     xml_open(&xml, "TagSet");
 *     xml_add(&xml, "Key", key);
 *     return s3_reply_xml(request, &xml);
 *
 * Values are escaped. Names are not, and are borrowed until they are closed. */
#pragma once

#include <stdint.h>

#include "gateway/http/text.h"

#define XML_DECLARATION "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"

#define XML_STS_NAMESPACE "https://sts.amazonaws.com/doc/2011-06-15/"

constexpr unsigned XML_WRITER_DEPTH_MAX = 8;

struct xml_writer {
    struct text text;
    const char *open[XML_WRITER_DEPTH_MAX]; /* names of the open elements */
    unsigned depth;
};

/* Start a document whose root element is in the S3 namespace. */
void xml_begin(struct xml_writer *xml, struct arena *arena, const char *root);

/* Start a document whose root element is in the namespace `uri`. */
void xml_begin_in(struct xml_writer *xml,
                  struct arena *arena,
                  const char *root,
                  const char *uri);

/* Start a document whose root element is in no namespace. */
void xml_begin_plain(struct xml_writer *xml,
                     struct arena *arena,
                     const char *root);

void xml_open(struct xml_writer *xml, const char *name);

/* Open an element with the attribute xsi:type, as a Grantee has. */
void xml_open_typed(struct xml_writer *xml, const char *name, const char *type);

/* Close the element that was opened last. */
void xml_close(struct xml_writer *xml);

/* Whether `text` is UTF-8 without U+FFFE, U+FFFF, or control characters other
 * than tab, line feed and carriage return. */
bool xml_can_express(const char *text);

/* Add text to the open element. What XML cannot express becomes U+FFFD. */
void xml_add_text(struct xml_writer *xml, const char *value);

/* Add an element that contains `value`, or nothing if `value` is NULL. */
void xml_add(struct xml_writer *xml, const char *name, const char *value);

void xml_add_number(struct xml_writer *xml, const char *name, uint64_t value);
void xml_add_bool(struct xml_writer *xml, const char *name, bool value);
void xml_add_date(struct xml_writer *xml, const char *name, int64_t time_ns);

/* Close all open elements. The document is then in `xml->text`. */
void xml_end(struct xml_writer *xml);
