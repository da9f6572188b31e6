/** Leader election through Election Agent. Start with {@link electionagent.client.Election}. */
module electionagent.client {
  requires java.net.http;

  exports electionagent.client;
}
