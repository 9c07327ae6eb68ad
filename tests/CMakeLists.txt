# Every test, with the labels by which the presets of CMakePresets.json select it. The labels of a
# unit test are in its source (runner/labels.h).
include(runner/registry.cmake)
set(top ${PROJECT_SOURCE_DIR})

add_subdirectory(e2e)

repotxn_test(Lint.IncludesOnlyGoDown lint/include_edges ${top} LABELS lint)
repotxn_test(Lint.NoticesUpwardIncludes lint/include_edges_test LABELS lint)
repotxn_test(Lint.HouseRulesAreKept lint/lint ${top} LABELS lint)
repotxn_test(Lint.NoticesWhatItForbids lint/lint_notices ${top} LABELS lint)
repotxn_test(Lint.EveryOperationHasItsInvariantAndItsRace lint/invariants ${top} LABELS lint)
repotxn_test(Lint.SnippetsComeFromExamples lint/snippets ${top} LABELS lint)
repotxn_test(Lint.LintersCheckOnlyNewFiles lint/new_files_test LABELS lint)
repotxn_test(Lint.UnregisteredTestFailsTheBuild lint/registry_test LABELS lint)
repotxn_test(Lint.SummaryNamesSkipsAndCiRefusesThem runner/summarize_test LABELS lint)
repotxn_test(Lint.SetupInstallsOnlyWhatItCanAndMust lint/setup_test LABELS lint)
repotxn_test(Lint.BuildsAreBoundedByMemory lint/jobs_test LABELS lint)
repotxn_test(Lint.LintersFindNothing ${top}/scripts/lint --build-dir ${PROJECT_BINARY_DIR} LABELS lint TIMEOUT 3600)
repotxn_test_files(lint/dropped_statuses lint/exempt_files)

# The installed package, used by programs that know nothing of this tree.
set(build ${PROJECT_BINARY_DIR} ${CMAKE_CXX_COMPILER} ${REPOTXN_SANITIZE})
repotxn_test(Install.ConsumerBuildsAndRuns install/consumer_builds ${top} ${build} LABELS install)
repotxn_test(Install.SubprojectBringsNoDevelopmentSettings install/subproject_settings LABELS install)
repotxn_test(Install.DefaultBuildIsJoinedAndBounded install/default_build LABELS install)
repotxn_test(Install.FirstBuildIsKept install/first_build_is_kept LABELS install)
repotxn_test(Install.CAndPythonUseTheSharedLibrary install/other_languages ${PROJECT_BINARY_DIR} CTest
  LABELS install TIMEOUT 600)
repotxn_test(Install.GoPackagePassesAndHostsGit install/other_languages ${PROJECT_BINARY_DIR} GoTest
  LABELS install TIMEOUT 600 PROCESSORS 2)
repotxn_test_files(install/strained_host.c)

# Programs that follow the manual of the last release, and the data that each release stored.
repotxn_test(Upgrade.ReleasedProgramBuildsAndRuns released/check-program c++ ${build} LABELS released)
repotxn_test(Upgrade.ReleasedCProgramRuns released/check-program c ${PROJECT_BINARY_DIR} LABELS released)
repotxn_test(Upgrade.ReleasedGoHostRuns released/check-program go ${PROJECT_BINARY_DIR} LABELS released TIMEOUT 600)
repotxn_test(Upgrade.ReleasedStoresOpen released/check-stores LABELS released)
repotxn_test_files(released/make-store-7)
repotxn_test(Upgrade.ForksShedTheirPoolLinks released/f37a202e/check-pool-links LABELS released)
# The data of a sample's etcd fixes the ports of its cluster, so only one can run at a time.
function(repotxn_sample_test name)
  repotxn_test(Upgrade.${name} ${ARGN} LABELS released)
  set_tests_properties(Upgrade.${name} PROPERTIES RESOURCE_LOCK released_cluster_ports)
endfunction()
repotxn_sample_test(ReleasedBackupsExportAndClusterOpen released/938f79d/check)
repotxn_sample_test(ReleasedBucketsAndNetworksOpen released/check-samples 75546c39)
repotxn_sample_test(SamplesOfRelease030Open released/check-samples c2d5e0ea)
repotxn_sample_test(SamplesOfRelease040Open released/check-samples 5ac5830b)
repotxn_sample_test(SamplesOfRelease050Open released/check-samples f37a202e)
repotxn_sample_test(SamplesOfRelease060Open released/check-samples 5e0b7599)
repotxn_sample_test(SamplesOfRelease070Open released/check-samples e3ae5c43)
repotxn_sample_test(SamplesOfRelease080Open released/check-samples 5e50572b)

# The unit tests need assertions, probes and planted bugs.
if(NOT REPOTXN_TESTING)
  return()
endif()

# What the tests test is optimized as the preset says, but they are not. That saves a quarter of their build.
add_compile_options(-O0)
include(runner/unit_tests.cmake)
add_subdirectory(support)
repotxn_use_test_runtime(repotxnd)
repotxn_use_test_runtime(repotxn)

repotxn_unit_tests(storage s3)
repotxn_unit_tests(wal wal wal_proto)
repotxn_unit_tests(locks locks)
repotxn_unit_tests(refs refs objects)
repotxn_unit_tests(objects objects)
repotxn_unit_tests(txn txn)
repotxn_unit_tests(services txn)
repotxn_unit_tests(protocol protocol)
repotxn_unit_tests(cluster cluster)
repotxn_unit_tests(capi capi)
repotxn_unit_tests(admin admin)
repotxn_unit_tests(daemon daemon)
repotxn_unit_tests(cli cli daemon)
repotxn_unit_tests(scenarios scenario capi)
# The programs that the job `tsan` builds.
add_custom_target(threaded_tests)
add_dependencies(threaded_tests storage_tests wal_tests locks_tests txn_tests services_tests protocol_tests cluster_tests
  daemon_tests)
add_dependencies(daemon_tests repotxnd)
add_dependencies(scenarios_tests repotxn-scenario)

repotxn_test(S3.SeaweedFsKeepsTheContract storage/s3/with_seaweedfs $<TARGET_FILE:storage_tests> LABELS storage unit)
repotxn_test(Scenario.ProgramRunsAndMinimizes scenarios/program_test $<TARGET_FILE:repotxn-scenario>
  LABELS scenarios unit)
foreach(part 1 2)
  add_test(NAME Scenario.CoreRacesPass.${part} COMMAND repotxn-scenario core ${part} 2)
  set_tests_properties(Scenario.CoreRacesPass.${part} PROPERTIES LABELS "scenarios;slow" TIMEOUT 900)
endforeach()
repotxn_test(Scenario.APartOfTheSmallRacesPasses scenarios/small_races $<TARGET_FILE:repotxn-scenario>
  LABELS scenarios slow TIMEOUT 900)

if(REPOTXN_SANITIZE)
  repotxn_test_files(storage/os/replaced_syscall.cc)
else()
  # It replaces a function of the C library, so it is a program of its own.
  repotxn_test_program(replaced_syscall storage storage/os/replaced_syscall.cc)
  target_link_libraries(replaced_syscall PRIVATE ${CMAKE_DL_LIBS})
  add_dependencies(storage_tests replaced_syscall)
  # These oracles and models are asked a million times, and work more than what they test.
  target_compile_options(locks_tests PRIVATE -O1)
  set_target_properties(locks_tests PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
  set_source_files_properties(wal/payload_quorum_model_test.cc PROPERTIES COMPILE_OPTIONS -O1 SKIP_PRECOMPILE_HEADERS ON)
endif()

# This waits for the end of the project, because examples/ registers its tests later.
cmake_language(DEFER DIRECTORY ${top} CALL repotxn_require_registered ${PROJECT_SOURCE_DIR}/tests
  support runner e2e/support install/consumer "released/[^/]+")
