# A separate library, so that the simulation links the protocol without any I/O.
quorum_lib = static_library(
  'quorum',
  files(
    'admission.c',
    'attempt.c',
    'campaign.c',
    'check.c',
    'command.c',
    'extend.c',
    'handover.c',
    'holdoff.c',
    'join.c',
    'leader.c',
    'line.c',
    'look.c',
    'mend.c',
    'node.c',
    'quorum.c',
    'read.c',
    'resign.c',
    'restock.c',
    'running.c',
  ),
  dependencies: [core_dep, base_dep],
)
quorum_dep = declare_dependency(link_with: quorum_lib, dependencies: [core_dep, base_dep])
