/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes manifests. One that decodes must survive planning, cleaning and a round trip. */
#include "common/base/check.h"
#include "participant/storage/compact/merge_plan.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct manifest *manifest, *cleaned, *again;
    struct buf bytes = BUF_INIT;

    if (manifest_decode(slice_of(data, size), &manifest) != 0)
        return 0;
    struct merge_plan plan = merge_plan_next(
        manifest,
        &(struct merge_policy){.merge_runs = 2, .thorough = true, .compact = manifest->flushed});
    TG_CHECK(plan.first + plan.count <= manifest->run_count);
    TG_CHECK(manifest_apply(manifest, &(struct manifest_edit){0}, &cleaned) == 0);
    manifest_encode(cleaned, &bytes);
    TG_CHECK(manifest_decode(slice_of(bytes.data, bytes.len), &again) == 0);
    buf_close(&bytes);
    manifest_release(manifest);
    manifest_release(cleaned);
    manifest_release(again);
    return 0;
}
