package electionagent.client;

/** The leader of an election, as reported by an agent. The metadata is empty if it has none. */
public record Leader(String name, long fencingToken, String metadata) {}
