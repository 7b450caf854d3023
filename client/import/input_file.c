/* SPDX-License-Identifier: Apache-2.0 */
/* A regular file is open only during a pass, so many files need few descriptors. */
#include "client/import/input_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/ascii.h"
#include "common/base/check.h"

const char *input_file_spool_dir(void)
{
    const char *dir = getenv("TMPDIR");

    return dir != NULL && dir[0] != '\0' ? dir : "/var/tmp";
}

static int spool_error(struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_IO, "could not copy the pipe to \"%s\": %s; set TMPDIR",
                   input_file_spool_dir(), strerror(errno));
}

static int read_error(struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_IO, "%s%s", strerror(errno),
                   errno == EISDIR ? "; name it alone, or name the files in it" : "");
}

static int read_through(struct input_file *file, int fd, struct digest_stream *digest,
                        struct tg_errmsg *msg)
{
    uint8_t chunk[64 * 1024];
    struct stat info;
    ssize_t len;

    if (fstat(fd, &info) != 0)
        return read_error(msg);
    if (fd == STDIN_FILENO || !S_ISREG(info.st_mode)) {
        char path[PATH_MAX];

        snprintf(path, sizeof path, "%s/tidegate-XXXXXX", input_file_spool_dir());
        if ((file->spool = mkostemp(path, O_CLOEXEC)) < 0 || unlink(path) != 0)
            return spool_error(msg);
    }
    while ((len = read(fd, chunk, sizeof chunk)) > 0) {
        const size_t starting = MIN((size_t)len, sizeof file->start - file->start_len);

        memcpy(file->start + file->start_len, chunk, starting);
        file->start_len += starting;
        digest_stream_add(digest, chunk, (size_t)len);
        file->size += (uint64_t)len;
        for (ssize_t done = 0, n; file->spool >= 0 && done < len; done += n)
            if ((n = write(file->spool, chunk + done, (size_t)(len - done))) < 0)
                return spool_error(msg);
    }
    file->digest = digest_stream_value(digest);
    return len < 0 ? read_error(msg) : 0;
}

int input_file_open(struct input_file *file, const char *path, struct tg_errmsg *msg)
{
    struct digest_stream *digest = digest_stream_open();
    int fd = strcmp(path, "-") == 0 ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);

    *file = (struct input_file){.path = path, .spool = -1};
    int err = fd < 0 ? read_error(msg) : read_through(file, fd, digest, msg);
    if (fd > STDIN_FILENO)
        close(fd);
    digest_stream_close(digest);
    return err;
}

void input_file_close(struct input_file *file)
{
    if (file->spool >= 0)
        close(file->spool);
    buf_close(&file->converted);
}

const char *input_file_name(const struct input_file *file)
{
    return file->spool >= 0 ? "" : basename(file->path);
}

bool input_file_is_named_parquet(const char *path)
{
    const char *extension = strrchr(path, '.');

    return extension != NULL && ascii_equal_nocase(slice_str(extension), ".parquet");
}

/* Appends each name of a path after a slash. Drops ".", and lets ".." remove the name before it. */
static void append_names(struct buf *out, const char *path)
{
    while (*path != '\0') {
        const struct slice name = slice_of(path, strcspn(path, "/"));

        if (slice_equal_str(name, "..")) {
            while (out->len > 0 && out->data[--out->len] != '/')
                continue;
        } else if (name.len > 0 && !slice_equal_str(name, ".")) {
            buf_append_u8(out, '/');
            buf_append(out, name.data, name.len);
        }
        path += name.len + (path[name.len] == '/');
    }
}

/* Links are not resolved, not even those in $PWD, because a path such as current/prices.csv stands for the
 * same input wherever the link points, and on every host. */
uint32_t input_file_directory(const char *path)
{
    char *directory = path[0] != '/' ? get_current_dir_name() : NULL;
    struct buf absolute = BUF_INIT;

    append_names(&absolute, directory != NULL ? directory : "");
    append_names(&absolute, path);
    append_names(&absolute, "..");
    TG_CHECK_MEMORY(buf_cstr(&absolute) != NULL);
    const uint32_t hash = (uint32_t)checksum64(absolute.data, absolute.len);
    buf_close(&absolute);
    free(directory);
    return hash;
}

static int pass_read(struct load_source *source, uint8_t *out, size_t cap, uint64_t deadline_ms,
                     size_t *n, struct tg_errmsg *msg)
{
    struct input_pass *pass = source->ctx;
    const struct buf *converted = &pass->file->converted;

    (void)deadline_ms;
    if (converted->len > 0) {
        *n = MIN(cap, converted->len - (size_t)source->received);
        memcpy(out, converted->data + source->received, *n);
        source->received += *n;
        return 0;
    }
    if (pass->fd < 0)
        pass->fd = open(pass->file->path, O_RDONLY | O_CLOEXEC);
    ssize_t len = pass->fd < 0 ? -1 : pread(pass->fd, out, cap, (off_t)source->received);
    if (len < 0)
        return read_error(msg);
    *n = (size_t)len;
    source->received += *n;
    digest_stream_add(pass->digest, out, *n);
    if (len > 0 && source->received <= pass->file->size)
        return 0;
    struct digest digest = digest_stream_value(pass->digest);
    if (!digest_equal(&digest, &pass->file->digest))
        return tg_fail(msg, TG_CORRUPT,
                       "the file changed while it was read; wait until it is complete");
    return 0;
}

void input_pass_open(struct input_pass *pass, const struct input_file *file)
{
    *pass = (struct input_pass){
        {.read = pass_read, .ctx = pass}, file, file->spool, digest_stream_open()};
    TG_CHECK_MEMORY(pass->digest != NULL);
}

void input_pass_close(struct input_pass *pass)
{
    if (pass->fd != pass->file->spool)
        close(pass->fd);
    digest_stream_close(pass->digest);
}
