/* The handlers that methods.def refers to. */
#pragma once

#include "api/call/call.h"

/* election.c */
void election_campaign(struct call *call);
void election_extend(struct call *call);
void election_resign(struct call *call);
void election_handover(struct call *call);
void election_get_leader(struct call *call);
void election_list_leaders(struct call *call);
void election_get(struct call *call);

/* assign.c */
void assign_shards(struct call *call);

/* heartbeat.c */
void heartbeat_election(struct call *call);

/* ../hold/hold.c */
void hold_election(struct call *call);
/* The agent drains: who leads on the lane is told to finish. */
void hold_drain(struct api_worker *worker);

/* attributes.c */
void attributes_set_options(struct call *call);
void attributes_set_checkpoint(struct call *call);
void attributes_get_checkpoint(struct call *call);

/* jobs.c */
void jobs_list(struct call *call);

/* pods.c */
void pods_get(struct call *call);

/* control.c */
void control_get_status(struct call *call);
void control_set_status(struct call *call);

/* health.c */
void health_check(struct call *call);
void health_watch(struct grpc_call *grpc, struct str message);
/* The lane's watchers learn the present status. */
void health_notify(struct api_worker *worker);

/* reflection.c */
void reflection_info(struct grpc_call *grpc, struct str message);

/* pages.c */
void pages_livez(struct exchange *ex, struct api_worker *worker);
void pages_readyz(struct exchange *ex, struct api_worker *worker);
void pages_metrics(struct exchange *ex, struct api_worker *worker);
void pages_openapi(struct exchange *ex, struct api_worker *worker);
void pages_status(struct exchange *ex, struct api_worker *worker);
