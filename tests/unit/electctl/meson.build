foreach path : [
  'test_candidate_name',
  'test_command',
  'bench/test_histogram',
  'bench/test_load',
  'bench/test_safety_check',
  'checkpoints/test_checkpoint_file',
  'destination/test_destination',
  'direct/test_watch',
  'doctor/test_metrics_parser',
  'pause/test_lease',
  'pause/test_selection',
  'run/test_cron',
  'run/test_deadlines',
  'run/test_ending',
  'run/test_input',
  'run/test_once_per',
  'run/test_plan',
  'run/test_spawn',
]
  name = path.split('test_')[1]
  test(
    'unit-electctl-' + name,
    executable('test_electctl_' + name, path + '.c', dependencies: [electctl_dep, cmocka_dep]),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach

executable('cron_times', 'run/cron_times.c', dependencies: electctl_dep) # for test_schedule.py
subdir('commands')

# These tests replace symbols that other code in the program defines or needs.
foreach name, symbols : {
  'attempt': ['clock_system'],
  'health': ['kill'],
  'leadership': ['election_run', 'job_declare_finite_work', 'job_declare_own_backoff'],
  'supervisor': ['election_context_left_ms', 'election_hand_over'],
  'wait': ['clock_system'],
}
  exe = executable(
    'test_electctl_' + name,
    'run/test_' + name + '.c',
    link_args: '-Wl,--wrap=' + ',--wrap='.join(symbols),
    dependencies: [electctl_dep, cmocka_dep],
  )
  test('unit-electctl-' + name, exe, suite: 'unit', protocol: 'exitcode')
endforeach
