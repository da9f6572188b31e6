/* Short aliases for the names that protobuf-c generates. */
#pragma once

#include "election_agent.pb-c.h"
#include "health.pb-c.h"

/* The C struct of a message in grpc.election_agent.v1, for example PB(CampaignRequest). */
#define PB(message) Grpc__ElectionAgent__V1__##message

/* The descriptor of a message, given its name in snake case. */
#define EA_PB(message)     (&grpc__election_agent__v1__##message##__descriptor)
#define HEALTH_PB(message) (&grpc__health__v1__##message##__descriptor)
