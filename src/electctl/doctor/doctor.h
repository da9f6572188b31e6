/* The findings of electctl doctor. */
#pragma once

#include <jansson.h>

#include "electctl/command.h"

enum grade { GRADE_GOOD, GRADE_NOTE, GRADE_WRONG };

struct doctor {
    const struct global_options *global;
    json_t *findings;        /* {"grade", "about", "text"} */
    bool healthy;            /* nothing is wrong */
    bool is_quorum_complete; /* every server of every agent's store is known to count */
    json_t *versions;        /* of the agents: a set */
    json_t *store_ids;       /* by the address of the agent; only those that report one */
};

/* `about`: an address, or what it is about as a whole. Text that came from elsewhere is escaped when it is printed. */
void doctor_report(struct doctor *doctor, enum grade grade, const char *about, const char *text);

/* Checks one agent and returns whether it can elect a leader. */
bool doctor_agent(struct doctor *doctor, struct str host);

/* Checks with a test election that two working agents share a store. Equal IDs do not prove it: a restored backup has the same ID. */
void doctor_compare_agents(struct doctor *doctor, struct str first, struct str second);
