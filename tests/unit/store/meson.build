# One test program a source file, or one for several that only have a meaning together; a test links only what its
# room may use. The embedded store's share a rig.
foreach name : ['embedded', 'embedded_crash', 'embedded_damage', 'embedded_database', 'embedded_lanes', 'embedded_last', 'embedded_memories', 'embedded_record', 'embedded_syncer']
  test(
    'unit-store-' + name,
    executable(
      'test_store_' + name,
      ['test_' + name + '.c', 'embedded_rig.c'],
      dependencies: [store_embedded_dep, core_dep, net_dep, base_dep, cmocka_dep],
    ),
    suite: 'unit',
    protocol: 'exitcode',
    timeout: 120,
  )
endforeach

foreach test : [['ledger', store_memory_dep], ['memory', store_memory_dep], ['store', store_dep]]
  test(
    'unit-store-' + test[0],
    executable(
      'test_store_' + test[0],
      'test_' + test[0] + '.c',
      dependencies: [test[1], core_dep, base_dep, threads_dep, cmocka_dep],
    ),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach

subdir('redis')

test(
  'unit-store-kubernetes_store',
  executable(
    'test_store_kubernetes_store',
    ['test_kubernetes_store.c', '../kube/played.c', '../kube/json.c'],
    dependencies: [store_kubernetes_dep, core_dep, base_dep, cmocka_dep],
  ),
  suite: 'unit',
  protocol: 'exitcode',
)

foreach name : ['kubernetes_name', 'kubernetes_view', 'kubernetes_decide']
  test(
    'unit-store-' + name,
    executable(
      'test_store_' + name,
      'test_' + name + '.c',
      dependencies: [store_kubernetes_dep, core_dep, base_dep, cmocka_dep],
    ),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach
