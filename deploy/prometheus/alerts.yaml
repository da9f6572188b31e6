# These rules expect a scrape job named election-agent. alerts_test.yaml tests them.
groups:
  - name: election-agent
    rules:
      - alert: ElectionAgentDown
        expr: up{job="election-agent"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          action: "Check `systemctl status election-agent` and the log. If the agent is running, check the bearer token and CA that Prometheus uses. See docs/operations/troubleshooting.md#the-agent-does-not-start"
      - alert: ElectionAgentCannotDecide
        expr: sum by (instance) (rate(election_agent_unavailable_total[5m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The store is unavailable to {{ $labels.instance }}, so campaigns and renewals fail"
          action: "Read the cause from /readyz and restore access to the store. See docs/operations/troubleshooting.md#requests-fail-with-412"
      - alert: ElectionAgentStoreDown
        expr: election_agent_store_node_state{state="down"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Store node {{ $labels.node }} of {{ $labels.instance }} is down"
          action: "Check the agent's log or run `electctl doctor --store URL`. A Redis quorum keeps working while a majority is up, so do not restart another node."
      - alert: ElectionStoreNodeStaysInDoubt
        expr: election_agent_store_node_state{state="recovering"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Store node {{ $labels.node }} of {{ $labels.instance }} has been recovering for 10 minutes"
          action: "Check the agent's log for clock steps, eviction, repeated failovers or missing permissions. Do not restart another node."
      - alert: ElectionAgentsAllStandBy
        expr: min by (job) (election_agent_standby) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "All agents are in standby, so no leader can be elected"
          action: "Activate one site with `electctl control set-status active`. See docs/operations/high-availability.md#standby-agents"
      - alert: ElectionAgentSlow
        expr: histogram_quantile(0.99, sum by (instance, action, le) (rate(election_agent_request_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The p99 latency of {{ $labels.action }} on {{ $labels.instance }} exceeds 100 ms"
          action: "If store latency is also high, check that server's disk, swap and slow log. Otherwise check the agent's CPU usage and search its log for `late turn`."
      - alert: ElectionLeadersExpire
        expr: sum by (instance, kind) (rate(election_agent_leader_changes_total{reason="expired"}[10m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Leases of kind {{ $labels.kind }} expire frequently"
          action: "Find the elections on the status page, and check whether their leaders crash or renew too late. See docs/operations/troubleshooting.md#the-leader-changes-too-often"
      - alert: ElectionAgentRefuses
        expr: sum by (instance, limit) (rate(election_agent_limited_total[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is rejecting requests because of {{ $labels.limit }}"
          action: "Change polling clients to wait or observe, or raise the limit and reload the agent. See docs/operations/security.md#rate-limits-and-quotas"
      - alert: ElectionAgentDenies
        expr: sum by (instance) (rate(election_agent_denied_total[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.instance }} keep failing authentication or authorization"
          action: "Find the client in the agent's log. Correct its token or its rule in auth.tokens_file, or block it."
      - alert: ElectionAgentRunsOutOfDescriptors
        expr: process_open_fds{job="election-agent"} / process_max_fds{job="election-agent"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its file descriptors"
          action: "Check for clients that leak connections. Raise LimitNOFILE (ulimit -n) or lower limits.connections."
      - alert: ElectionAgentCertificateEnds
        expr: election_agent_tls_certificate_expiry_seconds > 0 and election_agent_tls_certificate_expiry_seconds - time() < 7 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires within a week"
          action: "Replace the files in tls.cert and tls.key. The agent reloads them automatically."
