/*
 * Which layout the keys of a deployment have (keys.h). It is written on the servers: `layout` in the first node key, where
 * nothing stands in a deployment that is older than the word, which is flat. A deployment keeps its layout for ever; a
 * fresh one gets it from the first agent that writes it on the first server that can be reached, since that agent, and
 * any other, writes the same on the next ones. Decides only; survey.c asks the servers.
 */
#ifndef EA_STORE_REDIS_LAYOUT_H
#define EA_STORE_REDIS_LAYOUT_H

#include <stdbool.h>

#include "base/str.h"

/* What a server says. */
enum layout_word {
    LAYOUT_UNHEARD,
    LAYOUT_NONE, /* it remembers nothing of ours */
    LAYOUT_FLAT,
    LAYOUT_KIND, /* REDIS_SHARED */
};

enum layout_step {
    LAYOUT_WAIT,
    LAYOUT_EXPLORE, /* the deployment is fresh: find out whether other agents' leases are there */
    LAYOUT_WRITE,   /* `word` on `node`, unless it has one by now */
    LAYOUT_SETTLED, /* `word` */
};

struct layout_verdict {
    enum layout_step step;
    enum layout_word word;
    unsigned node;
};

/* `words`: of the n nodes. `patient`: who has not been heard will not be for a while. `fresh`: what a fresh deployment gets,
 * LAYOUT_UNHEARD until that is known. */
struct layout_verdict layout_judge(const enum layout_word *words, unsigned n, bool patient,
                                   enum layout_word fresh);

/* Whether a key, without the prefix and its slash, is what another election agent leaves: a lease with its kind, or the agent's
 * state. Of a deployment without anything of ours. */
bool layout_is_foreign(struct str key);

#endif
