#include "common/config/config_document.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/config.h"

struct scan {
    long depth;
    bool is_in_markup; /* inside an XML comment or declaration */
    bool has_bad_string;
};

/* Both return the character after the document, or NULL if that continues. */
static const char *scan_json(struct scan *scan, const char *c)
{
    bool is_in_string = false;

    for (; *c != '\0'; c++) {
        if (is_in_string && *c == '\\' && c[1] != '\0') {
            c++;
        } else if (*c == '"') {
            is_in_string = !is_in_string;
        } else if (!is_in_string && *c == '{') {
            scan->depth++;
        } else if (!is_in_string && *c == '}' && --scan->depth == 0) {
            return c + 1;
        }
    }
    scan->has_bad_string = is_in_string;
    return nullptr;
}

static const char *scan_xml(struct scan *scan, const char *c)
{
    for (; *c != '\0'; c++) {
        if (scan->is_in_markup) {
            scan->is_in_markup =
                strncmp(c, "?>", 2) != 0 && strncmp(c, "-->", 3) != 0;
        } else if (strncmp(c, "<?", 2) == 0 || strncmp(c, "<!--", 4) == 0) {
            scan->is_in_markup = true;
        } else if (strncmp(c, "</", 2) == 0 || strncmp(c, "/>", 2) == 0) {
            if (--scan->depth <= 0) {
                c = strchrnul(c, '>');
                return *c != '\0' ? c + 1 : c;
            }
        } else if (*c == '<') {
            scan->depth++;
        }
    }
    return nullptr;
}

static bool has_only_comment(const char *text)
{
    return config_trim(&text, strlen(text)) == 0 || *text == '#' ||
           *text == ';';
}

int config_document_read(struct text_file *file,
                         const char *start,
                         char **ret_text,
                         struct errmsg *msg)
{
    bool is_json = *start == '{';
    const char *line = start;
    const char *end = nullptr;
    struct scan scan = { 0 };
    size_t size;
    FILE *text = open_memstream(ret_text, &size);

    while (text != nullptr && line != nullptr && !file->line_has_nul) {
        if (!has_only_comment(line)) {
            end = is_json ? scan_json(&scan, line) : scan_xml(&scan, line);
            (void)fwrite(line, 1,
                         end != nullptr ? (size_t)(end - line) : strlen(line),
                         text);
        }
        if (end != nullptr || scan.has_bad_string) {
            break;
        }
        (void)fputc('\n', text);
        line = text_file_next_line(file);
    }
    if (text == nullptr || fclose(text) != 0) {
        errmsg_set(msg, "%s", err_text(ENOMEM));
        return -ENOMEM;
    }
    if (scan.has_bad_string) {
        errmsg_set(msg, "a string of this document does not end in line %u",
                   file->line_number);
    } else if (end == nullptr) {
        errmsg_set(msg,
                   "this document does not end: add the missing %s, or quote a "
                   "value that is none",
                   is_json ? "'}'" : "closing tag");
    } else if (!has_only_comment(end)) {
        errmsg_set(msg,
                   "this document ends in line %u, but more text follows: "
                   "remove that, or quote a value that is none",
                   file->line_number);
    } else {
        return 0;
    }
    return -EINVAL;
}
