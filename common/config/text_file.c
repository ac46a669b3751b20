#include "common/config/text_file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <iconv.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/fd_io.h"

constexpr size_t CAPACITY_MIN = 4096;
constexpr size_t CAPACITY_MAX = (size_t)16 << 20;
#define UTF8_BOM "\xef\xbb\xbf"

static void replace_text(struct text_file *file, char *text, size_t size)
{
    if (file->text != nullptr) {
        explicit_bzero(file->text, file->size);
        free(file->text);
    }
    file->text = text;
    file->size = size;
}

/* realloc(3) would free the old buffer without wiping it. */
static int read_bytes(int fd, struct text_file *file)
{
    for (size_t capacity = CAPACITY_MIN; capacity <= CAPACITY_MAX;
         capacity *= 2) {
        char *larger = calloc(1, capacity);
        size_t size = file->size;
        ssize_t n;

        if (larger == nullptr) {
            return -ENOMEM;
        }
        if (size > 0) {
            memcpy(larger, file->text, size);
        }
        replace_text(file, larger, capacity);
        n = fd_read_all(fd, larger + size, capacity - size);
        if (n < 0) {
            return (int)n;
        }
        file->size = size + (size_t)n;
        if (file->size < capacity) {
            return 0;
        }
    }
    return -EFBIG;
}

/* Convert UTF-16 with a byte order mark, as Windows programs may save it, to
 * UTF-8. Other text is left alone. Errors: -EILSEQ, -ELIBACC, -ENOMEM */
static int decode_utf16(struct text_file *file)
{
    char *from = file->text;
    size_t n_from = file->size;
    size_t n_to = 2 * file->size;
    char *converted;
    char *to;
    iconv_t decoder;
    int rc;

    assert(from != nullptr);
    if (strncmp(from, "\xff\xfe", 2) != 0 &&
        strncmp(from, "\xfe\xff", 2) != 0) {
        return 0;
    }
    decoder = iconv_open("UTF-8", "UTF-16");
    if (decoder == (iconv_t)-1) {
        return -ELIBACC;
    }
    to = converted = calloc(1, n_to + 1);
    rc = to == nullptr                                     ? -ENOMEM
         : iconv(decoder, &from, &n_from, &to, &n_to) != 0 ? -EILSEQ
                                                           : 0;
    (void)iconv_close(decoder);
    replace_text(file, converted, 2 * file->size - n_to);
    return rc;
}

/* Any line may begin with a byte order mark, because files get concatenated. A
 * file that was converted for Windows twice has CR CR LF. */
static void normalize_lines(struct text_file *file)
{
    char *text = file->text;
    size_t size = 0;

    for (size_t i = 0; i < file->size;) {
        if ((size == 0 || text[size - 1] == '\n') &&
            strncmp(text + i, UTF8_BOM, strlen(UTF8_BOM)) == 0) {
            i += strlen(UTF8_BOM);
        } else if (text[i] == '\r') {
            size_t n = strspn(text + i, "\r");

            i += n;
            if (text[i] != '\n') {
                memset(text + size, '\n', n);
                size += n;
            }
        } else {
            text[size++] = text[i++];
        }
    }
    while (file->size > size) {
        text[--file->size] = '\0';
    }
}

/* After a failure the file is closed. */
static int decode(struct text_file *file)
{
    int rc = decode_utf16(file);

    if (rc != 0) {
        text_file_close(file);
        return rc;
    }
    normalize_lines(file);
    return 0;
}

int text_file_read(const char *path, struct text_file *ret_file)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    struct stat status = { 0 };
    int rc;

    *ret_file = (struct text_file){ 0 };
    if (fd < 0) {
        return -errno;
    }
    rc = fstat(fd, &status) == 0 ? read_bytes(fd, ret_file) : -errno;
    (void)close(fd);
    if (rc != 0) {
        text_file_close(ret_file);
        return rc;
    }
    ret_file->is_public = (status.st_mode & S_IRWXO) != 0;
    return decode(ret_file);
}

int text_file_from_bytes(const void *bytes,
                         size_t size,
                         struct text_file *ret_file)
{
    *ret_file = (struct text_file){ .text = calloc(1, size + 1) };
    if (ret_file->text == nullptr) {
        return -ENOMEM;
    }
    memcpy(ret_file->text, bytes, size);
    ret_file->size = size;
    return decode(ret_file);
}

char *text_file_next_line(struct text_file *file)
{
    size_t length = 0;
    char *line;

    if (file->next_offset >= file->size) {
        return nullptr;
    }
    line = file->text + file->next_offset;
    while (file->next_offset + length < file->size && line[length] != '\n') {
        length++;
    }
    line[length] = '\0';
    file->next_offset += length + 1;
    file->line_number++;
    file->line_has_nul = strlen(line) < length;
    return line;
}

void text_file_close(struct text_file *file)
{
    replace_text(file, nullptr, 0);
    *file = (struct text_file){ 0 };
}
