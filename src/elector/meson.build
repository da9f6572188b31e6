# The sidecar. Everything but main.c is a library, for the unit tests. The executable is declared in the top-level
# meson.build, so that it is built at the top of the build directory.
elector_version_h = vcs_tag(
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
elector_deps = [agent_client_dep, kube_dep, http_dep, net_dep, config_dep, core_dep, base_dep]
elector_lib = static_library(
  'elector',
  files(
    'application.c',
    'backend_agent.c',
    'backend_kubernetes.c',
    'candidacy.c',
    'deferral.c',
    'eligibility.c',
    'lease_election.c',
    'lease_requests.c',
    'elector.c',
    'health.c',
    'holder.c',
    'options.c',
    'http_api.c',
    'release_check.c',
    'routing.c',
  ),
  include_directories: src_inc,
  dependencies: elector_deps,
)
elector_dep = declare_dependency(link_with: elector_lib, include_directories: src_inc, dependencies: elector_deps)
elector_sources = [files('main.c'), elector_version_h]
