package electionagent.client;

/** Recognizes that an operator has ended a run's lease with a drain (clients/DESIGN.md, "Jobs"). */
enum Drain {
  NONE,
  SUSPECTED, // the agent also reports another leader's lease as a conflict
  CONFIRMED;

  private static final String PAUSE_PREFIX = "electctl/pause@";

  Drain afterRejection(String code) {
    return this == NONE && code.equals("HELD") ? SUSPECTED : this;
  }

  /** Only a drain rejects a lease that the store still has. */
  Drain afterRead(Reply election, String leader, long token) {
    if (election.string("leader").equals(leader) && election.number("token") == token) {
      return this == NONE ? NONE : CONFIRMED;
    }
    String successor =
        election.events().stream()
            .filter(event -> event.number("token") > token)
            .map(event -> event.string("leader"))
            .findFirst()
            .orElse("");
    // A pause drains a run only if it finds no record, and must not cause a second run.
    return this == CONFIRMED && !successor.startsWith(PAUSE_PREFIX) ? CONFIRMED : NONE;
  }
}
