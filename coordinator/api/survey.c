/* SPDX-License-Identifier: Apache-2.0 */
/* All calls run at once, so a survey takes at most CALL_MS. */
#include "coordinator/api/survey.h"

#include "coordinator/api/api_request.h"

enum { CALL_MS = 3000 };

static void release(struct survey *survey)
{
    if (--survey->pending == 0)
        survey->done(survey);
}

static void on_reply(void *data, const struct rpc_reply *reply)
{
    struct survey_call *call = data;
    struct survey *survey = call->survey;

    call->responded = reply->err == 0 && survey->add(survey, call->node, reply->header) == 0;
    release(survey);
}

void survey_start(struct survey *survey, struct api *api, struct slice header, node_id only)
{
    const struct members *members = &consensus_state(api->link->dispatch->consensus)->members;

    survey->pending = 1; /* a call may complete synchronously */
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->list[i];

        if (only != 0 && only != member->node)
            continue;
        struct survey_call *call = &survey->calls[survey->call_count++];
        struct rpc_client *client =
            rpc_pool_client(&api->participants, member->node, member->rpc, NULL);

        *call = (struct survey_call){.survey = survey, .node = member->node};
        if (client == NULL)
            continue;
        survey->pending++;
        rpc_client_call(client, survey->type, header, slice_of(NULL, 0), CALL_MS, on_reply, call);
    }
    release(survey);
}
