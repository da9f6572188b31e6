/* What an agent's answer means for who asked: the exit code, and words or JSON. */
#ifndef EA_ELECTCTL_TELL_H
#define EA_ELECTCTL_TELL_H

#include "electctl/request.h"
#include "electctl/command.h"

enum outcome tell_outcome(const struct answer *answer);

/*
 * Of an answer that does not mean yes: says why. For programs that is the agent's own answer, or {"message":...} where there is
 * none, on standard output; for people a line on standard error.
 */
enum outcome tell_failure(const struct answer *answer, enum output output);

/* A JSON string of text that came from elsewhere: broken UTF-8, of which JSON can have none, becomes U+FFFD. */
json_t *tell_text(struct str text);

/* A line of standard output. */
void tell_json(const json_t *value);

#endif
