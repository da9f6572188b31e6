# Fuzz targets: a row each, [name, dependencies, functions that it stands in for]. tests/fuzz/fuzz_<name>.c has LLVMFuzzerTestOneInput, tests/fuzz/corpus/<name>/
# holds seeds. With -Dfuzzers=true (clang) they are libFuzzer programs; otherwise standalone.c drives them: it runs the seeds and a fixed
# number of seeded mutations of them, so that every build tries every parser a little.
fuzz_targets = [
  ['grpc_message', [http_dep]],
  ['h2', [http_dep, memstream_dep]],
  ['h1', [http_dep, memstream_dep]],
  ['path', [http_dep]],
  ['agent_answer', [agent_client_dep]],
  ['checkpoint_file', [electctl_dep]],
  ['config', [config_dep]],
  ['cpu_quota', [config_dep]],
  ['cron', [electctl_dep]],
  ['electctl', [electctl_dep], ['http_client_open', 'http_client_close', 'http_client_avoid', 'http_cancel', 'http_send']],
  ['job_record', [electctl_dep]],
  ['json', [api_dep]],
  ['kube_json', [kube_dep]],
  ['kubeconfig', [kube_dep]],
  ['load', [electctl_dep]],
  ['lease_view', [store_kubernetes_dep, core_dep, base_dep]],
  ['postgres_row', [store_postgres_dep]],
  ['postgres_url', [store_postgres_dep]],
  ['proto', [api_dep]],
  ['database', [store_embedded_dep, core_dep, base_dep]],
  ['redis_reply', [store_redis_dep, core_dep, base_dep]],
  ['redis_url', [store_redis_dep, core_dep, base_dep]],
  ['run_file', [api_dep]],
  ['sample', [electctl_dep]],
  ['shard_group', [core_dep]],
]

foreach target : fuzz_targets
  name = target[0]
  wraps = []
  foreach function : target.get(2, [])
    wraps += '-Wl,--wrap=' + function
  endforeach
  if get_option('fuzzers')
    executable(
      'fuzz_' + name,
      'fuzz_' + name + '.c',
      dependencies: target[1],
      include_directories: src_inc,
      c_args: ['-fsanitize=fuzzer', '-Wno-missing-prototypes'],
      link_args: ['-fsanitize=fuzzer'] + wraps,
    )
  else
    fuzz_exe = executable(
      'fuzz_' + name,
      ['fuzz_' + name + '.c', 'standalone.c'],
      dependencies: target[1],
      include_directories: src_inc,
      c_args: ['-Wno-missing-prototypes'],
      link_args: wraps,
    )
    test(
      'fuzz-' + name,
      fuzz_exe,
      args: [meson.current_source_dir() / 'corpus' / name],
      suite: 'fuzz',
      timeout: 120,
    )
  endif
endforeach
