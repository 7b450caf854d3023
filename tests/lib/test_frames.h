/* SPDX-License-Identifier: Apache-2.0 */
/* Makes framed input for the parsers. */
#ifndef TG_TESTS_LIB_TEST_FRAMES_H
#define TG_TESTS_LIB_TEST_FRAMES_H

#include "formats/text/frame.h"

/* Frames the messages in `text`, which are separated by '~'. The caller closes the result. */
static inline struct buf test_frames(struct slice text)
{
    struct buf frames = BUF_INIT;

    for (size_t begin = 0, end = 0; end <= text.len; end++) {
        if (end == text.len || text.data[end] == '~') {
            const struct frame_header header = {.bytes = (uint32_t)(end - begin)};

            buf_append(&frames, &header, sizeof header);
            buf_append(&frames, text.data + begin, end - begin);
            begin = end + 1;
        }
    }
    return frames;
}

#endif
