# promtool test rules deploy/prometheus/alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: one server of three is down, then the store is unavailable
    interval: 1m
    input_series:
      - series: 'election_agent_store_node_state{job="election-agent",instance="a",node="redis-1",state="down"}'
        values: "0 1x10"
      - series: 'election_agent_store_node_state{job="election-agent",instance="a",node="redis-2",state="down"}'
        values: "0x11"
      - series: 'election_agent_unavailable_total{job="election-agent",instance="a"}'
        values: "0x5 10 20 30 40 50"
    alert_rule_test:
      - {eval_time: 1m, alertname: ElectionAgentStoreDown, exp_alerts: []} # a restart is no alert
      - eval_time: 3m
        alertname: ElectionAgentStoreDown
        exp_alerts:
          - exp_labels: {severity: warning, job: election-agent, instance: a, node: redis-1, state: down}
            exp_annotations:
              summary: "Store node redis-1 of a is down"
              action: "Check the agent's log or run `electctl doctor --store URL`. A Redis quorum keeps working while a majority is up, so do not restart another node."
      - {eval_time: 5m, alertname: ElectionAgentCannotDecide, exp_alerts: []}
      - eval_time: 9m
        alertname: ElectionAgentCannotDecide
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "The store is unavailable to a, so campaigns and renewals fail"
              action: "Read the cause from /readyz and restore access to the store. See docs/operations/troubleshooting.md#requests-fail-with-412"

  - name: overload fires an alert if it lasts, but not for the handshakes after a restart
    interval: 1m
    input_series:
      - series: 'election_agent_overloaded_total{job="election-agent",instance="a",resource="store"}'
        values: "0+600x10 6000x10"
      - series: 'election_agent_overloaded_total{job="election-agent",instance="b",resource="tls"}'
        values: "0 0 900 1000x17"
    alert_rule_test:
      - {eval_time: 5m, alertname: ElectionAgentOverloaded, exp_alerts: []}
      - eval_time: 8m
        alertname: ElectionAgentOverloaded
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, resource: store}
            exp_annotations:
              summary: "a is overloaded (store), so campaigns and reads fail"
              action: "Add capacity, or find the clients that cause the load. See docs/operations/troubleshooting.md#the-agent-is-overloaded"
      - {eval_time: 14m, alertname: ElectionAgentOverloaded, exp_alerts: []}

  - name: leaders of one kind flap; those of the other resign as they should
    interval: 1m
    input_series:
      - series: 'election_agent_leader_changes_total{job="election-agent",instance="a",kind="cron",reason="expired"}'
        values: "0+12x30"
      - series: 'election_agent_leader_changes_total{job="election-agent",instance="a",kind="shard",reason="expired"}'
        values: "0+1x30"
      - series: 'election_agent_leader_changes_total{job="election-agent",instance="a",kind="shard",reason="resigned"}'
        values: "0+60x30"
    alert_rule_test:
      - eval_time: 25m
        alertname: ElectionLeadersExpire
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: cron}
            exp_annotations:
              summary: "Leases of kind cron expire frequently"
              action: "Find the elections on the status page, and check whether their leaders crash or renew too late. See docs/operations/troubleshooting.md#the-leader-changes-too-often"

  - name: a target label named group does not hide an election without a leader
    interval: 1m
    input_series:
      - series: 'election_agent_leaderless_seconds{job="election-agent",agent="ea",instance="a",group="production",kind="default",election="mailer",reason="hold_off"}'
        values: "0+60x5"
      - series: 'election_agent_group_members{job="election-agent",agent="ea",instance="a",group="production",kind="default",exported_group="orders"}'
        values: "2x5"
    alert_rule_test:
      - eval_time: 4m
        alertname: ElectionHasNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: election-agent, agent: ea, kind: default, election: mailer, reason: hold_off}
            exp_annotations:
              summary: "Election default/mailer has waiting candidates but no leader (hold_off)"
              action: "Run `electctl elect info --kind='default' 'mailer'` or open the status page to see what blocks the election and until when. See docs/operations/monitoring.md#alerts"

  - name: a certificate expires in just over a week, then in less, and there is none
    interval: 1m
    input_series:
      - series: 'election_agent_tls_certificate_expiry_seconds{job="election-agent",instance="a"}'
        values: "608400x100" # a week and an hour after the test begins
      - series: 'election_agent_tls_certificate_expiry_seconds{job="election-agent",instance="b"}'
        values: "0x100"
    alert_rule_test:
      - {eval_time: 50m, alertname: ElectionAgentCertificateEnds, exp_alerts: []}
      - eval_time: 80m
        alertname: ElectionAgentCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, job: election-agent, instance: a}
            exp_annotations:
              summary: "The TLS certificate or a client CA of a expires within a week"
              action: "Renew tls.cert, or replace or remove the CA in tls.client_ca. See docs/operations/security.md#rotating-credentials"

  - name: the agents of one zone stand by, then those of both
    interval: 1m
    input_series:
      - series: 'election_agent_standby{job="election-agent",instance="a",zone="east"}'
        values: "1x30"
      - series: 'election_agent_standby{job="election-agent",instance="b",zone="west"}'
        values: "0x10 1x20"
    alert_rule_test:
      - {eval_time: 10m, alertname: ElectionAgentsAllStandBy, exp_alerts: []}
      - eval_time: 20m
        alertname: ElectionAgentsAllStandBy
        exp_alerts:
          - exp_labels: {severity: critical, job: election-agent}
            exp_annotations:
              summary: "All agents are in standby, so no leader can be elected"
              action: "End the standby with `electctl control set-status active`. If there are several sites, activate only one. See docs/operations/high-availability.md#standby-agents"

  - name: a node keeps recovering
    interval: 1m
    input_series:
      - series: 'election_agent_store_node_state{job="election-agent",instance="a",node="redis-1",state="recovering"}'
        values: "1x20"
    alert_rule_test:
      - eval_time: 15m
        alertname: ElectionStoreNodeStaysInDoubt
        exp_alerts:
          - exp_labels: {severity: warning, job: election-agent, instance: a, node: redis-1, state: recovering}
            exp_annotations:
              summary: "Store node redis-1 of a has been recovering for 10 minutes"
              action: "Check the agent's log for clock steps, eviction, repeated failovers or missing permissions. Do not restart another node."
    promql_expr_test:
      - {expr: count(ALERTS), eval_time: 15m, exp_samples: [{labels: "{}", value: 1}]}

  - name: a standby site has its own store, and is then activated beside the first
    interval: 1m
    input_series:
      - series: 'election_agent_store_info{job="election-agent",agent="prod",instance="a",store_id="1"}'
        values: "1x30"
      - series: 'election_agent_store_info{job="election-agent",agent="prod",instance="b",store_id="2"}'
        values: "1x30"
      - series: 'election_agent_standby{job="election-agent",agent="prod",instance="b"}'
        values: "1x10 0x20"
      - series: 'election_agent_store_info{job="election-agent",agent="staging",instance="c",store_id="3"}'
        values: "1x30"
    promql_expr_test:
      - {expr: 'ALERTS{alertname="ElectionAgentsUseDifferentStores"}', eval_time: 10m, exp_samples: []}
      - expr: count by (agent, alertstate) (ALERTS{alertname="ElectionAgentsUseDifferentStores"})
        eval_time: 20m
        exp_samples: [{labels: '{agent="prod",alertstate="firing"}', value: 1}]

  - name: every 15 s lease of one election expires, as two agents report; a rolling restart is no flapping
    interval: 1m
    input_series:
      - series: 'election_agent_new_leaders_total{job="election-agent",instance="a",kind="k",election="late"}'
        values: "5+4x30"
      - series: 'election_agent_new_leaders_total{job="election-agent",instance="b",kind="k",election="late"}'
        values: "5+4x30"
      - series: 'election_agent_new_leaders_total{job="election-agent",instance="a",kind="k",election="deployed"}'
        values: "5+5x5 30x10"
    promql_expr_test:
      - expr: count by (election) (max_over_time(ALERTS{alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{election="late"}', value: 1}]

  - name: one agent cannot list the jobs, then none can
    interval: 1m
    input_series:
      - series: 'election_agent_listing_failed{job="election-agent",instance="a"}'
        values: "1x40"
      - series: 'election_agent_listing_failed{job="election-agent",instance="b"}'
        values: "0x20 1x20"
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="ElectionJobsNotMonitored"}', value: 1}]

  - name: the checkpoints reach 80% of the limit, and some are deleted
    interval: 1m
    input_series:
      - series: 'election_agent_checkpoint_usage_percent{job="election-agent",instance="a"}'
        values: "79x10 80x10 60x10"
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ElectionCheckpointsNearLimit"}', value: 1}]
      - {expr: ALERTS, eval_time: 30m, exp_samples: []}

  - name: a shard stays vacant at two agents and then gets an owner; that of another group is vacant briefly
    interval: 1m
    input_series:
      - series: 'election_agent_shard_vacancy_seconds{job="election-agent",agent="prod",instance="a",kind="default",group="orders"}'
        values: "10+60x4 stale"
      - series: 'election_agent_shard_vacancy_seconds{job="election-agent",agent="prod",instance="b",kind="default",group="orders"}'
        values: "5+60x4 stale"
      - series: 'election_agent_shard_vacancy_seconds{job="election-agent",agent="prod",instance="a",kind="default",group="mail"}'
        values: "5 stale 15 45 stale"
    alert_rule_test:
      - {eval_time: 1m, alertname: ElectionShardHasNoOwner, exp_alerts: []}
      - eval_time: 3m
        alertname: ElectionShardHasNoOwner
        exp_alerts:
          - exp_labels: {severity: critical, job: election-agent, agent: prod, kind: default, group: orders}
            exp_annotations:
              summary: "Group default/orders has members, but a shard has no owner"
              action: "Run `electctl elect shards` to find the vacant shards, and check the logs of the members. See docs/operations/troubleshooting.md#a-shard-has-no-owner"
      - {eval_time: 6m, alertname: ElectionShardHasNoOwner, exp_alerts: []}

  - name: shards of one group are reassigned every few minutes, and those of another once
    interval: 1m
    input_series:
      - series: 'election_agent_shard_reassignments_total{job="election-agent",agent="prod",instance="a",kind="default",group="looping"}'
        values: "0 8x4 16x4 24x4 32x30"
      - series: 'election_agent_shard_reassignments_total{job="election-agent",agent="prod",instance="a",kind="default",group="once"}'
        values: "0 8x45"
    alert_rule_test:
      - {eval_time: 10m, alertname: ElectionShardsReassigned, exp_alerts: []}
      - eval_time: 17m
        alertname: ElectionShardsReassigned
        exp_alerts:
          - exp_labels: {severity: warning, job: election-agent, agent: prod, kind: default, group: looping}
            exp_annotations:
              summary: "Members of group default/looping repeatedly fail to take their shards"
              action: "Search the agents' logs for `shard was not taken` to find the member, which may be hung or in a crash loop. See docs/operations/troubleshooting.md#a-shard-has-no-owner"
      - {eval_time: 30m, alertname: ElectionShardsReassigned, exp_alerts: []}
