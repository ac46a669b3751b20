#include "gateway/protocol/xml_writer.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"

#define S3_NAMESPACE  "http://s3.amazonaws.com/doc/2006-03-01/"
#define XSI_NAMESPACE "http://www.w3.org/2001/XMLSchema-instance"

#define REPLACEMENT_CHARACTER "\xef\xbf\xbd"

/* Open an element, but leave its start tag unfinished for attributes. */
static void start_tag(struct xml_writer *xml, const char *name)
{
    assert(xml->depth < XML_WRITER_DEPTH_MAX);
    xml->open[xml->depth++] = name;
    text_add_char(&xml->text, '<');
    text_add(&xml->text, name);
}

static void start_document(struct xml_writer *xml, struct arena *arena)
{
    *xml = (struct xml_writer){ .text.arena = arena };
    text_add(&xml->text, XML_DECLARATION);
}

void xml_begin_in(struct xml_writer *xml,
                  struct arena *arena,
                  const char *root,
                  const char *uri)
{
    start_document(xml, arena);
    start_tag(xml, root);
    text_add(&xml->text, " xmlns=\"");
    text_add(&xml->text, uri);
    text_add(&xml->text, "\">");
}

void xml_begin(struct xml_writer *xml, struct arena *arena, const char *root)
{
    xml_begin_in(xml, arena, root, S3_NAMESPACE);
}

void xml_begin_plain(struct xml_writer *xml,
                     struct arena *arena,
                     const char *root)
{
    start_document(xml, arena);
    xml_open(xml, root);
}

void xml_open(struct xml_writer *xml, const char *name)
{
    start_tag(xml, name);
    text_add_char(&xml->text, '>');
}

void xml_open_typed(struct xml_writer *xml, const char *name, const char *type)
{
    start_tag(xml, name);
    text_add(&xml->text, " xmlns:xsi=\"" XSI_NAMESPACE "\" xsi:type=\"");
    xml_add_text(xml, type);
    text_add(&xml->text, "\">");
}

void xml_close(struct xml_writer *xml)
{
    assert(xml->depth > 0);
    text_add(&xml->text, "</");
    text_add(&xml->text, xml->open[--xml->depth]);
    text_add_char(&xml->text, '>');
}

/* The size of the first character, or 0 if XML 1.0 does not allow it (2.2). */
static size_t legal_char_size(const char *text)
{
    unsigned char c = (unsigned char)*text;

    if (c < 0x80) {
        return c >= ' ' || c == '\t' || c == '\n' || c == '\r';
    }
    if (strncmp(text, "\xef\xbf\xbe", 3) == 0 ||
        strncmp(text, "\xef\xbf\xbf", 3) == 0) {
        return 0;
    }
    return utf8_char_size(text);
}

bool xml_can_express(const char *text)
{
    size_t size;

    while ((size = legal_char_size(text)) > 0) {
        text += size;
    }
    return *text == '\0';
}

/* The number of bytes at the start of `value` that need no escaping. */
static size_t count_plain(const char *value)
{
    size_t n = 0;

    for (;;) {
        unsigned char c = (unsigned char)value[n];
        size_t size = legal_char_size(value + n);

        if (size == 0 || c < ' ' || c == '<' || c == '>' || c == '&' ||
            c == '"') {
            return n;
        }
        n += size;
    }
}

static void add_escaped(struct text *text, unsigned char c)
{
    switch (c) {
    case '<':
        text_add(text, "&lt;");
        break;
    case '>':
        text_add(text, "&gt;");
        break;
    case '&':
        text_add(text, "&amp;");
        break;
    case '"':
        text_add(text, "&quot;");
        break;
    case '\t':
    case '\n':
    case '\r':
        text_printf(text, "&#x%x;", c);
        break;
    default:
        text_add(text, REPLACEMENT_CHARACTER);
    }
}

void xml_add_text(struct xml_writer *xml, const char *value)
{
    for (;;) {
        size_t n = count_plain(value);

        text_add_bytes(&xml->text, value, n);
        if (value[n] == '\0') {
            return;
        }
        add_escaped(&xml->text, (unsigned char)value[n]);
        value += n + MAX(utf8_char_size(value + n), 1);
    }
}

void xml_add(struct xml_writer *xml, const char *name, const char *value)
{
    if (value != nullptr) {
        xml_open(xml, name);
        xml_add_text(xml, value);
        xml_close(xml);
    }
}

void xml_add_number(struct xml_writer *xml, const char *name, uint64_t value)
{
    xml_add(xml, name, arena_printf(xml->text.arena, "%" PRIu64, value));
}

void xml_add_bool(struct xml_writer *xml, const char *name, bool value)
{
    xml_add(xml, name, value ? "true" : "false");
}

void xml_add_date(struct xml_writer *xml, const char *name, int64_t time_ns)
{
    xml_add(xml, name, date_format_iso(xml->text.arena, time_ns));
}

void xml_end(struct xml_writer *xml)
{
    while (xml->depth > 0) {
        xml_close(xml);
    }
}
