foreach path : [
  'test_candidate_name',
  'test_command',
  'test_target',
  'test_direct_watch',
  'bench/test_histogram',
  'bench/test_load',
  'bench/test_safety_check',
  'doctor/test_metrics_parser',
  'run/test_cron',
  'run/test_deadlines',
  'run/test_ending',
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

# These tests replace a symbol that other code in the program defines or needs.
foreach name, symbol : {'attempt': 'clock_system', 'health': 'kill', 'wait': 'clock_system'}
  exe = executable(
    'test_electctl_' + name,
    'run/test_' + name + '.c',
    link_args: '-Wl,--wrap=' + symbol,
    dependencies: [electctl_dep, cmocka_dep],
  )
  test('unit-electctl-' + name, exe, suite: 'unit', protocol: 'exitcode')
endforeach
