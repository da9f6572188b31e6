package electionagent.client;

/** The validated options of a group of shards. */
record Group(String kind, String name, int count, Config options) {
  /** Returns the options for requests about the group itself. */
  Config config() {
    return new Config(options, "/groups/", kind, name, options.name);
  }

  Config configFor(String election, String candidate) {
    return new Config(options, "/election/", kind, election, candidate);
  }

  String shardElection(int shard) {
    return name + "." + shard + "-of-" + count;
  }
}
