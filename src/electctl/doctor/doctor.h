/* The findings of electctl doctor. */
#ifndef EA_ELECTCTL_DOCTOR_H
#define EA_ELECTCTL_DOCTOR_H

#include <jansson.h>

#include "electctl/command.h"

enum grade { GRADE_GOOD, GRADE_NOTE, GRADE_WRONG };

struct doctor {
    const struct shared *shared;
    json_t *findings; /* {"grade", "about", "text"} */
    bool healthy;     /* nothing is wrong */
    bool settled;     /* every server of every agent's store is known to count */
    json_t *versions; /* of the agents: a set */
};

/* `about`: an address, or what it is about as a whole. Text that came from elsewhere is escaped when it is printed. */
void doctor_tell(struct doctor *doctor, enum grade grade, const char *about, const char *text);

/* Checks one agent and returns whether it can elect a leader. Unless `expected`, a missing agent is only a note. */
bool doctor_agent(struct doctor *doctor, struct str host, bool expected);

/* Checks that two working agents share a store. */
void doctor_compare_agents(struct doctor *doctor, struct str first, struct str second);

#endif
