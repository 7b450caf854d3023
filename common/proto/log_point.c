/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which log points a participant keeps. */
#include "common/proto/log_point.h"

#include <string.h>

bool log_points_add(struct log_points *points, const struct log_point *point)
{
    if (point->closed_us == 0)
        return false;
    if (points->count > 0) {
        const struct log_point *last = &points->list[points->count - 1];

        if (point->cluster != last->cluster || !log_point_is_after(point, last))
            return false;
        if (point->recoveries != last->recoveries)
            points->count = 0;
        else if (point->since_us == last->since_us || points->count == LOG_POINTS_MAX)
            points->count--;
    }
    points->list[points->count++] = *point;
    return true;
}

void log_points_trim(struct log_points *points, const struct log_points *checked)
{
    while (checked->count > 1 && points->count > 1 &&
           !log_point_is_after(&points->list[0], &checked->list[checked->count - 2])) {
        points->count--;
        memmove(points->list, points->list + 1, points->count * sizeof *points->list);
    }
}
