foreach source : [
  'catalog/test_names.c',
  'catalog/test_slot_set.c',
  'conn/test_lineage.c',
  'conn/test_sentinel.c',
  'conn/test_url.c',
  'doctor/test_findings.c',
  'events/test_merge.c',
  'metadata/test_checkpoint_read.c',
  'metadata/test_checkpoint_write.c',
  'metadata/test_history.c',
  'metadata/test_options_cache.c',
  'metadata/test_throttle.c',
  'schema/test_channel.c',
  'schema/test_keys.c',
  'schema/test_layout.c',
  'schema/test_wire.c',
  'topology/test_node_ids.c',
  'topology/test_run_ids.c',
  'topology/test_seed_vote.c',
  'worker/test_group.c',
  'worker/test_pacing.c',
]
  name = 'redis_' + source.split('test_')[1].split('.')[0]
  test(
    'unit-store-' + name,
    executable('test_store_' + name, source, dependencies: [store_redis_dep, core_dep, base_dep, cmocka_dep]),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach

# Scripted exchanges between the quorum protocol and simulated nodes.
foreach path : [
  'quorum/test_campaign',
  'quorum/test_claim',
  'quorum/test_handover',
  'quorum/test_read',
  'quorum/test_recovery',
  'quorum/test_renew',
  'quorum/test_resign',
]
  name = path.replace('test_', '').replace('/', '_')
  test(
    'unit-store-' + name,
    executable('test_store_' + name, path + '.c', 'quorum/rig.c', dependencies: [quorum_dep, cmocka_dep]),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach
