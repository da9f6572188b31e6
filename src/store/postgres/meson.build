# Only libpq's header is needed here; libpq.c loads the library at run time.
libpq_header_dep = dependency('libpq', include_type: 'system').partial_dependency(compile_args: true, includes: true)
store_postgres_deps = [store_record_dep, libpq_header_dep, threads_dep, cc.find_library('dl')]
store_postgres_lib = static_library(
  'store_postgres',
  files(
    'batch.c',
    'codec.c',
    'connection.c',
    'ddl.c',
    'epoch.c',
    'environment.c',
    'examine.c',
    'failure.c',
    'feed.c',
    'inspect.c',
    'kept_session.c',
    'latency.c',
  'libpq.c',
    'login_limit.c',
    'newer.c',
    'notifications.c',
    'peers.c',
    'poll_interval.c',
    'postgres.c',
    'reconnect.c',
    'search.c',
    'session.c',
    'settings.c',
    'sql.c',
    'state.c',
    'target.c',
    'timeline.c',
    'tls.c',
    'url.c',
  ),
  include_directories: src_inc,
  dependencies: store_postgres_deps,
)
store_postgres_dep = declare_dependency(
  link_with: store_postgres_lib,
  include_directories: src_inc,
  dependencies: store_postgres_deps,
)
