/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the decoders of Thrift requests and of the plans in them. */
#include "common/base/check.h"
#include "participant/connector/query_plan.h"
#include "participant/connector/thrift_codec.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct thrift_request request;
    struct query_plan plan = {0};
    struct buf out = BUF_INIT;
    size_t used, again;

    if (thrift_read_request(slice_of(data, size), &request, &used) != 0)
        return 0;
    if (query_plan_decode(request.plan, &plan, NULL) == 0)
        record_close(query_plan_record, &plan);
    thrift_write_response(&request.call, &(struct thrift_response){.error = "error"}, &out);
    buf_close(&out);

    /* Where the input is split makes no difference. */
    TG_CHECK(used <= size);
    TG_CHECK(thrift_read_request(slice_of(data, used), &request, &again) == 0 && again == used);
    for (size_t len = 0; len < used; len += 1 + used / 64)
        TG_CHECK(thrift_read_request(slice_of(data, len), &request, &again) == TG_INCOMPLETE);
    return 0;
}
