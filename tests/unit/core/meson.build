foreach path : [
  'test_checkpoints',
  'test_election_map',
  'test_event',
  'test_heartbeats',
  'test_history',
  'test_lease',
  'test_names',
  'test_options',
  'test_peer_message',
  'test_request',
  'test_shards',
  'test_window',
  'test_write_order',
]
  name = path.replace('test_', '').replace('/', '_')
  test(
    'unit-core-' + name,
    executable('test_core_' + name, path + '.c', dependencies: [core_dep, base_dep, cmocka_dep]),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach
