# One test program a source file; a test links only what its room may use. A source that has no test yet has no row.
foreach name : ['alive', 'event', 'hold', 'checkpoints', 'lease', 'line', 'names', 'plea', 'request', 'shards', 'standings', 'strategy']
  test(
    'unit-core-' + name,
    executable('test_core_' + name, 'test_' + name + '.c', dependencies: [core_dep, base_dep, cmocka_dep]),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach

# The book's share a rig.
foreach name : ['book', 'book_candidates', 'book_events', 'book_table']
  test(
    'unit-core-' + name,
    executable(
      'test_core_' + name,
      ['test_' + name + '.c', 'book_rig.c'],
      dependencies: [core_dep, base_dep, cmocka_dep],
    ),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach

# The quorum protocol: scripted exchanges with nodes that the test plays.
foreach name : ['admission', 'campaign', 'extend', 'handover', 'read', 'resign']
  test(
    'unit-core-quorum-' + name,
    executable(
      'test_core_quorum_' + name,
      'quorum/rig.c',
      'quorum/test_' + name + '.c',
      dependencies: [core_dep, base_dep, cmocka_dep],
    ),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach
