# The seeded simulation on virtual time. A failing seed prints how to run it again.
sim_exe = executable(
  'sim',
  'agent.c',
  'checks.c',
  'client.c',
  'decider.c',
  'differ.c',
  'facts.c',
  'front.c',
  'main.c',
  'sim.c',
  'trace.c',
  include_directories: src_inc,
  dependencies: [model_dep, lease_table_dep, core_dep, base_dep],
)
# A seed does the same in every build: sanitizers see what the code does in fewer of them, and the mutations have to be noticed once.
sanitized = get_option('b_sanitize') != 'none'
test('sim-model', sim_exe, args: ['--rules', 'model', '--seeds', sanitized ? '150' : '400'], suite: 'sim', timeout: 300)
test('sim-table', sim_exe, args: ['--rules', 'table', '--seeds', sanitized ? '250' : '600'], suite: 'sim', timeout: 300)
test('sim-differ', sim_exe, args: ['--differ', '--seeds', sanitized ? '60' : '150'], suite: 'sim', timeout: 300)
if not sanitized
  test('sim-mutations', sim_exe, args: ['--mutations', '--seeds', '2000'], suite: 'sim', timeout: 300)
  test('sim-differ-long', sim_exe, args: ['--differ', '--from', '10000', '--seeds', '600'], suite: 'long', timeout: 900)
  test('sim-table-long', sim_exe, args: ['--rules', 'table', '--from', '10000', '--seeds', '10000'], suite: 'long', timeout: 900)
endif

subdir('quorum')
subdir('record')
subdir('session')
