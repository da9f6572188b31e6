# The client alone is a part of libelection, which has no HTTP/2.
http_client_lib = static_library(
  'http_client',
  files('bearer.c', 'client.c', 'h1_reply.c', 'place.c', 'sse_reader.c'),
  include_directories: src_inc,
  dependencies: [net_dep, base_dep, llhttp_dep],
)
http_client_dep = declare_dependency(
  link_with: http_client_lib,
  include_directories: src_inc,
  dependencies: [net_dep, base_dep, llhttp_dep],
)
if meson.is_subproject()
  subdir_done()
endif

nghttp2_dep = dependency('libnghttp2', version: '>=1.52')
zlib_dep = dependency('zlib')
http_lib = static_library(
  'http',
  files(
    'exchange.c',
    'grpc.c',
    'grpc_answer.c',
    'grpc_gzip.c',
    'grpc_message.c',
    'h1.c',
    'h1_answer.c',
    'h1_body.c',
    'h1_fault.c',
    'h1_head.c',
    'h1_input.c',
    'h1_llhttp.c',
    'h1_output.c',
    'h1_scan.c',
    'h2.c',
    'h2_answer.c',
    'h2_guard.c',
    'h2_head.c',
    'h2_mem.c',
    'h2_request.c',
    'h2_time.c',
    'plain_text.c',
    'router.c',
    'server.c',
    'sse.c',
  ),
  include_directories: src_inc,
  dependencies: [http_client_dep, net_dep, base_dep, llhttp_dep, nghttp2_dep, zlib_dep],
)
http_dep = declare_dependency(
  link_with: http_lib,
  include_directories: src_inc,
  dependencies: [http_client_dep, net_dep, base_dep, llhttp_dep, nghttp2_dep, zlib_dep],
)
