# Candidates that wait, hold and hand over, at the product's API on virtual time. A failing seed prints how to run it again.
ssim_faults = []
foreach name : [
  'departure_pause_ms',
  'departure_paused_until',
  'hold_begin_drain',
  'hold_due',
  'hold_left_ms',
  'preemption_time',
  'quiet_covers',
  'quiet_is_outdated',
  'scheduler_drain_term_ms',
  'wait_queue_join',
  'wait_queue_leave',
]
  ssim_faults += '-Wl,--wrap=' + name
endforeach
ssim_exe = executable(
  'ssim',
  'agent.c',
  'checks.c',
  'client.c',
  'faults.c',
  'holder.c',
  'main.c',
  'operator.c',
  'quiet.c',
  'store.c',
  'talk.c',
  'waiter.c',
  'world.c',
  '../front.c',
  '../ticker.c',
  '../trace.c',
  include_directories: src_inc,
  link_args: ssim_faults,
  dependencies: [api_dep, model_dep, base_dep],
)
test('sim-session', ssim_exe, args: ['--seeds', sanitized ? '20' : '100'], suite: 'sim', timeout: 300)
if not sanitized
  test('sim-session-mutations', ssim_exe, args: ['--mutations', '--seeds', '2000'], suite: 'long', timeout: 300)
  test('sim-session-long', ssim_exe, args: ['--from', '10000', '--seeds', '2500'], suite: 'long', timeout: 900)
endif
