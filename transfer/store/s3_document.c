#include "transfer/store/s3_document.h"

#include <assert.h>
#include <errno.h>
#include <expat.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct reader {
    XML_Parser parser; /* owned */
    s3_element_cb *visit;
    void *context; /* borrowed */
    char path[256];
    struct store_buffer text; /* since the last tag */
    int rc;                   /* expat may call back after it was stopped */
};

static void stop_if(struct reader *reader, int rc)
{
    if (rc != 0 && reader->rc == 0) {
        reader->rc = rc;
        (void)XML_StopParser(reader->parser, XML_FALSE);
    }
}

static void on_start(void *context, const char *name, const char **)
{
    struct reader *reader = context;
    const char *colon = strchr(name, ':');
    size_t length = strlen(reader->path);
    size_t room = sizeof reader->path - length;

    reader->text.size = 0;
    if ((size_t)snprintf(reader->path + length, room, "/%s",
                         colon != nullptr ? colon + 1 : name) >= room) {
        stop_if(reader, -EPROTO);
    }
}

static void on_text(void *context, const char *data, int size)
{
    struct reader *reader = context;

    stop_if(reader, store_buffer_add(&reader->text, data, (size_t)size));
}

static void on_end(void *context, const char *)
{
    struct reader *reader = context;

    on_text(reader, "", 1);
    if (reader->rc == 0) {
        stop_if(reader, reader->visit(reader->context, reader->path,
                                      (const char *)reader->text.data));
        *strrchr(reader->path, '/') = '\0';
    }
    reader->text.size = 0;
}

static void on_doctype(void *context)
{
    stop_if(context, -EPROTO);
}

int s3_document_read(const struct store_buffer *document,
                     s3_element_cb *visit,
                     void *context)
{
    struct reader reader = { .parser = XML_ParserCreate(nullptr),
                             .visit = visit,
                             .context = context };

    assert(document->size <= INT_MAX);
    if (reader.parser == nullptr) {
        return -ENOMEM;
    }
    XML_SetUserData(reader.parser, &reader);
    XML_SetElementHandler(reader.parser, on_start, on_end);
    XML_SetCharacterDataHandler(reader.parser, on_text);
    XML_SetEndDoctypeDeclHandler(reader.parser, on_doctype);
    if (XML_Parse(reader.parser, (const char *)document->data,
                  (int)document->size, XML_TRUE) != XML_STATUS_OK &&
        reader.rc == 0) {
        reader.rc = -EPROTO;
    }
    XML_ParserFree(reader.parser);
    free(reader.text.data);
    return reader.rc;
}
