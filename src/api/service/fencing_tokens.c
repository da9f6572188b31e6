/* ListFencingTokens. */
#include "api/codec/pb.h"
#include "api/service/checkpoint_listing.h"
#include "api/service/handlers.h"

static void *new_token(const struct api_call *call, const struct election_leader *row)
{
    PB(FencingToken) *out = arena_alloc(call->arena, sizeof *out);
    *out = (PB(FencingToken))GRPC__ELECTION_AGENT__V1__FENCING_TOKEN__INIT;
    out->kind = call_text(call, row->kind);
    out->election = call_text(call, row->election);
    out->token = row->token;
    out->leader = call_text(call, row->leader);
    out->previous_token = row->previous_token;
    return out;
}

static void respond(struct api_call *call, const struct listing_page *page)
{
    PB(FencingTokens) tokens = GRPC__ELECTION_AGENT__V1__FENCING_TOKENS__INIT;
    tokens.elections = (PB(FencingToken) **)page->entries;
    tokens.n_elections = page->n;
    tokens.next_page_token = call_text(call, page->next_token);
    call_respond(call, &tokens.base);
}

void fencing_tokens_list(struct api_call *call)
{
    const PB(ListFencingTokensRequest) *in = (const void *)call->request;
    checkpoint_listing_start(call, &(struct listing_query){.op = OP_LIST_TOKENS,
                                                           .page_size = in->page_size,
                                                           .page_token = str_of(in->page_token),
                                                           .kind = str_of(in->kind),
                                                           .waited_ms = in->waited,
                                                           .new_entry = new_token,
                                                           .respond = respond});
}
