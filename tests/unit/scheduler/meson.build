# test_succession drives the scheduler through Hold sessions, so it needs the API.
foreach name, dependency : {
  'deference': scheduler_dep,
  'peers': scheduler_dep,
  'remote': scheduler_dep,
  'succession': api_support_dep,
  'wait_queue': scheduler_dep,
}
  test(
    'unit-scheduler-' + name,
    executable('test_scheduler_' + name, 'test_' + name + '.c', dependencies: [dependency, model_dep, cmocka_dep]),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach
