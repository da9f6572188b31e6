# The agent as a library. Its executable is declared in the top-level meson.build, so that it is built at the top of
# the build directory.
version_h = vcs_tag(
  command: [meson.project_source_root() / 'tools/commit.sh'],
  fallback: 'unknown',
  input: configure_file(
    input: 'version.h.in',
    output: 'version.h.vcs',
    configuration: {'VERSION': meson.project_version(), 'COMMIT': '@COMMIT@'},
  ),
  output: 'version.h',
  replace_string: '@COMMIT@',
)
agent_deps = [api_dep, jobs_dep, auth_dep, store_dep, kube_dep, http_dep, net_dep, config_dep, metrics_dep, core_dep, base_dep]
agent_lib = static_library(
  'agent',
  [files('agent.c', 'exec.c', 'exit_watch.c', 'preset.c', 'supervisor.c', 'tokens_file.c', 'inventory.c', 'kube.c', 'overload_log.c', 'probe.c', 'program.c', 'required.c', 'tls.c', 'signals.c', 'store_log.c', 'systemd.c', 'worker.c'), version_h],
  include_directories: src_inc,
  dependencies: agent_deps,
)
agent_dep = declare_dependency(link_with: agent_lib, include_directories: src_inc, dependencies: agent_deps)
