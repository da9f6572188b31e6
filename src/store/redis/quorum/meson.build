# A separate library, so that the simulation links the protocol without any I/O.
quorum_lib = static_library(
  'quorum',
  files(
    'attempt.c',
    'bounds.c',
    'campaign.c',
    'campaign_queue.c',
    'claim.c',
    'coalesce.c',
    'command.c',
    'handover.c',
    'holdoff.c',
    'known_leases.c',
    'leader.c',
    'node.c',
    'quorum.c',
    'read.c',
    'recovery.c',
    'renew.c',
    'renew_round.c',
    'replies.c',
    'resign.c',
    'restore.c',
    'resync.c',
  ),
  dependencies: [core_dep, base_dep],
)
quorum_dep = declare_dependency(link_with: quorum_lib, dependencies: [core_dep, base_dep])
