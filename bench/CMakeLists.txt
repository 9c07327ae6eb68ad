# One program a <question>_bench.cc, of the same name, in build/<preset>/bench. They measure; nothing here is a test.
file(GLOB benchmarks CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*_bench.cc)
find_package(benchmark REQUIRED)

# What the programs share: rounds, peers, fixtures.
file(GLOB shared CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/support/*.cc)
file(GLOB beside_libgit2 CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/libgit2/*.cc)
file(GLOB beside_release CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/release/*.cc)

# The job `lint` checks that they compile, which takes a fraction of building them.
if(REPOTXN_TESTING)
  add_library(repotxn_bench_syntax OBJECT EXCLUDE_FROM_ALL ${shared} ${beside_libgit2} ${beside_release}
    ${benchmarks})
  set_source_files_properties(${benchmarks} release/side_main.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
  target_link_libraries(repotxn_bench_syntax PRIVATE repotxn_daemon repotxn_flags)
  target_compile_definitions(repotxn_bench_syntax PRIVATE REPOTXND_PATH="")
  target_compile_options(repotxn_bench_syntax PRIVATE -fsyntax-only
    $<$<CXX_COMPILER_ID:Clang>:-Wno-unused-command-line-argument>)
  set_target_properties(repotxn_bench_syntax PROPERTIES OPTIMIZE_DEPENDENCIES ON)
  repotxn_use_pch(repotxn_bench_syntax repotxn_pch)
endif()
if(NOT REPOTXN_BENCH)
  return()
endif()

# The fixtures that start servers are apart, so that the other programs build from the library alone.
set(servers git_server.cc server_process.cc three_nodes.cc)
list(TRANSFORM servers PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/support/)
list(REMOVE_ITEM shared ${servers})
add_library(repotxn_bench STATIC ${shared})
target_link_libraries(repotxn_bench PUBLIC repotxn_txn benchmark::benchmark
  PRIVATE nlohmann_json::nlohmann_json repotxn_flags)
# An etcd for three_nodes comes from the tests.
add_library(repotxn_bench_servers STATIC ${servers}
  ${CMAKE_SOURCE_DIR}/tests/support/etcd_cluster.cc ${CMAKE_SOURCE_DIR}/tests/support/temp_directory.cc)
target_link_libraries(repotxn_bench_servers PUBLIC repotxn_bench
  PRIVATE repotxn_daemon nlohmann_json::nlohmann_json repotxn_flags)
target_compile_definitions(repotxn_bench_servers PRIVATE REPOTXND_PATH="$<TARGET_FILE:repotxnd>")

add_custom_target(benchmarks)
foreach(source ${benchmarks})
  get_filename_component(name ${source} NAME_WE)
  add_executable(${name} ${source})
  target_link_libraries(${name} PRIVATE repotxn_bench repotxn_flags)
  repotxn_use_pch(${name} repotxn_pch)
  add_dependencies(benchmarks ${name})
endforeach()

foreach(name cluster git_push growth stores)
  target_link_libraries(${name}_bench PRIVATE repotxn_bench_servers)
endforeach()
target_link_libraries(growth_bench PRIVATE nlohmann_json::nlohmann_json absl::str_format)
add_dependencies(growth_bench repotxnd)

# The peer links no part of repotxn, so that it can have a newer libgit2.
set(REPOTXN_CURRENT_LIBGIT2 "" CACHE PATH "The prefix of the libgit2 to compare with; empty for the system's")
add_executable(libgit2_peer libgit2/peer_main.cc libgit2/peer_host.cc libgit2/host.cc libgit2/workload.cc support/load.cc)
target_include_directories(libgit2_peer PRIVATE ${repotxn_internal_dirs})
target_link_libraries(libgit2_peer PRIVATE absl::statusor absl::strings absl::synchronization absl::time
  benchmark::benchmark xxhash::xxhash repotxn_flags)
if(REPOTXN_CURRENT_LIBGIT2)
  target_include_directories(libgit2_peer SYSTEM PRIVATE ${REPOTXN_CURRENT_LIBGIT2}/include)
  target_link_libraries(libgit2_peer PRIVATE ${REPOTXN_CURRENT_LIBGIT2}/lib/libgit2.so)
else()
  target_link_libraries(libgit2_peer PRIVATE libgit2::libgit2)
endif()
list(FILTER beside_libgit2 EXCLUDE REGEX "/peer_[^/]*$")
target_sources(libgit2_bench PRIVATE ${beside_libgit2})
target_link_libraries(libgit2_bench PRIVATE xxhash::xxhash)
add_dependencies(libgit2_bench libgit2_peer)

# release_bench.py runs this program of two releases in turns.
add_executable(release_side ${beside_release} ${beside_libgit2})
target_link_libraries(release_side PRIVATE repotxn_bench repotxn_flags xxhash::xxhash)
repotxn_use_pch(release_side repotxn_pch)
add_dependencies(benchmarks release_side)
