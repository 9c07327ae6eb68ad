# One test program a folder: tests/<folder>/*_test.cc, with tests/support/*.cc linked in.
find_package(GTest REQUIRED)
include(GoogleTest)

# The tests themselves: what they test is optimised as the preset says, they are not. A quarter of their building, and
# none of the warnings that GCC 12 makes up when it inlines strings (its bugs 105329, 105651).
add_compile_options(-O0)

repotxn_add_pch(repotxn_test_pch <gmock/gmock.h> <gtest/gtest.h>)
if(TARGET repotxn_test_pch)
  target_link_libraries(repotxn_test_pch PRIVATE GTest::gmock)
endif()
add_subdirectory(support)

# See optimized_strings.cc. Link options are the only way to put an object before a target's own.
add_library(repotxn_optimized_strings OBJECT optimized_strings.cc)
target_compile_options(repotxn_optimized_strings PRIVATE -O2)
function(repotxn_use_optimized_strings target)
  target_link_options(${target} PRIVATE $<TARGET_OBJECTS:repotxn_optimized_strings>)
  add_dependencies(${target} repotxn_optimized_strings)
endfunction()

# Suites that start a cluster of etcd for all their tests: one run each, not one cluster a test.
set(cluster_suites OneEtcd ThreeEtcds EtcdSequencerTest)
list(TRANSFORM cluster_suites APPEND "*" OUTPUT_VARIABLE cluster_filter)
list(JOIN cluster_filter ":" cluster_filter)

# A GoogleTest filter for the tests that this build cannot run.
set(unsupported "")
if(NOT REPOTXN_TESTING)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS instrumented_tests.txt)
  file(STRINGS instrumented_tests.txt unsupported REGEX "^[^#]")
  list(TRANSFORM unsupported REPLACE "^.+$" "*\\0*")
  list(JOIN unsupported ":" unsupported)
endif()

# Keeps the files of a list that contain one of the remaining arguments.
function(repotxn_keep_matching list)
  list(JOIN ARGN "|" signs)
  foreach(source ${${list}})
    file(STRINGS ${source} found REGEX "${signs}")
    if(found STREQUAL "")
      list(REMOVE_ITEM ${list} ${source})
    endif()
  endforeach()
  return(PROPAGATE ${list})
endfunction()

# Signs of a file that starts threads, or uses a part of the product that does.
set(threaded_signs "std::j?thread" "std::async" "background_thread = true" "StoreOptions options[^ ]"
  "ThreadPool" "PeerCalls" "Housekeeper" "GitStream" "// Uses threads")
# Suites that run again without the intent queue, without small packs, and with reftables.
set(queue_neutral TransactionTest ConcurrencyTest OutcomeTest RunOnceTest CancellationTest HotRefTest)
set(small_pack_neutral GitScenarioTest ForkNetworkTest PoolTest)
set(format_neutral TransactionTest OutcomeTest RefHistoryTest RepositoryLifeTest ReadOnlyTest RecoveryTest
  ConcurrencyTest)
# Signs of a file whose tests the sanitizers of scripts/test --all shorten, or run in only one variant.
set(shortened_signs ${queue_neutral} ${small_pack_neutral} ${format_neutral} "[A-Za-z]*Formats")
list(TRANSFORM shortened_signs REPLACE "^.+$" "[(]\\0,")
list(APPEND shortened_signs "support/(sanitizers|sampling)[.]h" "crash_sweep[.]h" SerialHistoryTest)
foreach(suites queue_neutral small_pack_neutral format_neutral)
  list(TRANSFORM ${suites} APPEND ".*")
  list(JOIN ${suites} ":" ${suites})
endforeach()

foreach(folder storage wal locks refs objects txn protocol cluster capi admin daemon cli)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/*_test.cc)
  if(folder STREQUAL "txn")
    file(GLOB_RECURSE of_services CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/services/*_test.cc)
    if(REPOTXN_KERNEL_TESTS_ONLY)
      # The engine opens and closes the kernel, and runs its background thread.
      list(FILTER of_services INCLUDE REGEX "/services/engine/")
    endif()
    list(APPEND sources ${of_services})
  endif()
  if(REPOTXN_THREADED_TESTS_ONLY AND folder MATCHES "^(storage|wal|locks|txn)$")
    repotxn_keep_matching(sources ${threaded_signs})
  elseif(REPOTXN_SHORTENED_TESTS_ONLY AND folder STREQUAL "txn")
    repotxn_keep_matching(sources ${shortened_signs})
  endif()
  if(sources AND (NOT REPOTXN_TEST_FOLDERS OR folder IN_LIST REPOTXN_TEST_FOLDERS))
    add_executable(${folder}_tests ${sources})
    target_link_libraries(${folder}_tests PRIVATE repotxn_${folder} repotxn_test_support GTest::gmock_main
      repotxn_flags)
    target_compile_definitions(${folder}_tests PRIVATE
      REPOTXN_SOURCE_DIR="${CMAKE_SOURCE_DIR}" REPOTXN_BINARY_DIR="${CMAKE_BINARY_DIR}")
    repotxn_use_pch(${folder}_tests repotxn_test_pch)
    repotxn_use_optimized_strings(${folder}_tests)
    gtest_discover_tests(${folder}_tests TEST_FILTER "-${cluster_filter}:S3Service/*:${unsupported}"
      DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 60
      PROPERTIES TIMEOUT 300 LABELS ${folder})
  endif()
endforeach()
if(TARGET cluster_tests)
  foreach(suite ${cluster_suites})
    add_test(NAME ${suite}.WholeSuite COMMAND cluster_tests "--gtest_filter=${suite}*")
    set_tests_properties(${suite}.WholeSuite PROPERTIES LABELS cluster TIMEOUT 300
      SKIP_REGULAR_EXPRESSION "\\[  SKIPPED \\]")
  endforeach()
endif()
if(TARGET storage_tests)
  target_link_libraries(storage_tests PRIVATE repotxn_s3)
  add_test(NAME S3.SeaweedFsKeepsTheContract
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/storage/s3/with_seaweedfs $<TARGET_FILE:storage_tests>)
  set_tests_properties(S3.SeaweedFsKeepsTheContract PROPERTIES LABELS s3 TIMEOUT 300 SKIP_RETURN_CODE 77
    ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endif()
# It replaces a function of the C library, so it is a program of its own.
if(NOT REPOTXN_SANITIZE)
  add_executable(replaced_syscall storage/os/replaced_syscall.cc)
  target_link_libraries(replaced_syscall PRIVATE repotxn_storage GTest::gmock_main repotxn_flags ${CMAKE_DL_LIBS})
  add_test(NAME ReplacedSyscallTest.DoesNotRunBesideTheSpawnerThread COMMAND replaced_syscall)
  set_tests_properties(ReplacedSyscallTest.DoesNotRunBesideTheSpawnerThread PROPERTIES LABELS storage TIMEOUT 300)
endif()
# For tests/support/current_git.h.
if(TARGET refs_tests)
  target_link_libraries(refs_tests PRIVATE repotxn_objects)
endif()
# Sets our writer of manifests beside the generated one.
if(TARGET wal_tests)
  target_link_libraries(wal_tests PRIVATE repotxn_wal_proto)
endif()
# But where a test works more than what it tests: oracles and models that are asked a million times.
if(TARGET locks_tests AND NOT REPOTXN_SANITIZE)
  target_compile_options(locks_tests PRIVATE -O1)
  set_target_properties(locks_tests PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
endif()
# The model keeps its own assertions in a release build.
set_source_files_properties(wal/payload_quorum_model_test.cc PROPERTIES
  COMPILE_OPTIONS -O1 SKIP_PRECOMPILE_HEADERS ON COMPILE_DEFINITIONS REPOTXN_TESTING=1)
# The intent queue is for speed alone: what it could change is run without it as well.
if(TARGET txn_tests)
  gtest_discover_tests(txn_tests TEST_PREFIX IntentQueueOff. TEST_LIST txn_tests_without_intent_queue
    TEST_FILTER "${queue_neutral}-${unsupported}"
    DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 60
    PROPERTIES TIMEOUT 300 LABELS txn ENVIRONMENT REPOTXN_TEST_INTENT_QUEUE=off)
endif()
# So is indexing without a child.
if(TARGET txn_tests)
  gtest_discover_tests(txn_tests TEST_PREFIX SmallPacksOff. TEST_LIST txn_tests_without_small_packs
    TEST_FILTER "${small_pack_neutral}:*RepackTest.*Sha1:*RepackInterleavingTest.*Sha1-${unsupported}"
    DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 60
    PROPERTIES TIMEOUT 300 LABELS txn ENVIRONMENT REPOTXN_TEST_SMALL_PACKS=off)
endif()
# Transactions behave the same in both ref formats.
if(TARGET txn_tests)
  gtest_discover_tests(txn_tests TEST_PREFIX Reftable. TEST_LIST txn_tests_with_reftable
    TEST_FILTER "${format_neutral}:CommitCrashTest.ConvergesWhereverMaterializingDies-${unsupported}"
    DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 60
    PROPERTIES TIMEOUT 300 LABELS txn ENVIRONMENT REPOTXN_TEST_REF_FORMAT=reftable)
endif()
if(TARGET daemon_tests AND TARGET repotxnd)
  add_dependencies(daemon_tests repotxnd)
endif()
if(TARGET cli_tests AND TARGET repotxn)
  add_dependencies(cli_tests repotxn)
  # Its verbs are tried against a server too.
  target_link_libraries(cli_tests PRIVATE repotxn_daemon)
endif()

add_test(NAME Lint.IncludesOnlyGoDown
  COMMAND ${CMAKE_SOURCE_DIR}/tests/lint/include_edges ${CMAKE_SOURCE_DIR})
add_test(NAME Lint.NoticesUpwardIncludes COMMAND ${CMAKE_SOURCE_DIR}/tests/lint/include_edges_test)
set_tests_properties(Lint.IncludesOnlyGoDown Lint.NoticesUpwardIncludes PROPERTIES LABELS lint)
add_test(NAME Lint.HouseRulesAreKept COMMAND ${CMAKE_SOURCE_DIR}/tests/lint/lint ${CMAKE_SOURCE_DIR})
add_test(NAME Lint.NoticesWhatItForbids COMMAND ${CMAKE_SOURCE_DIR}/tests/lint/lint_notices ${CMAKE_SOURCE_DIR})
add_test(NAME Lint.EveryOperationHasItsInvariantAndItsRace
  COMMAND ${CMAKE_SOURCE_DIR}/tests/lint/invariants ${CMAKE_SOURCE_DIR})
set_tests_properties(Lint.HouseRulesAreKept Lint.NoticesWhatItForbids Lint.EveryOperationHasItsInvariantAndItsRace
  PROPERTIES LABELS lint TIMEOUT 60)
add_test(NAME Lint.SnippetsComeFromExamples COMMAND ${CMAKE_SOURCE_DIR}/tests/lint/snippets ${CMAKE_SOURCE_DIR})
set_tests_properties(Lint.SnippetsComeFromExamples PROPERTIES LABELS lint)
add_test(NAME Lint.LintersCheckOnlyNewFiles COMMAND ${CMAKE_SOURCE_DIR}/tests/lint/new_files_test)
add_test(NAME Lint.BatchesHideNoFailure COMMAND ${CMAKE_SOURCE_DIR}/tests/lint/batch_tests_test)
set_tests_properties(Lint.LintersCheckOnlyNewFiles Lint.BatchesHideNoFailure PROPERTIES LABELS lint TIMEOUT 300)

# The installed package, used by a program that knows nothing of this tree.
add_test(NAME Install.ConsumerBuildsAndRuns
  COMMAND ${CMAKE_SOURCE_DIR}/tests/install/consumer_builds ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR}
    ${CMAKE_CXX_COMPILER} ${REPOTXN_SANITIZE})
add_test(NAME Install.SubprojectBringsNoDevelopmentSettings
  COMMAND ${CMAKE_SOURCE_DIR}/tests/install/subproject_settings)
set_tests_properties(Install.ConsumerBuildsAndRuns Install.SubprojectBringsNoDevelopmentSettings
  PROPERTIES LABELS install TIMEOUT 300)
# Go and Python cannot load a library that needs a sanitizer's runtime.
if(NOT REPOTXN_SANITIZE)
  set(other_languages ${CMAKE_SOURCE_DIR}/tests/install/other_languages ${CMAKE_BINARY_DIR})
  add_test(NAME Install.CAndPythonUseTheSharedLibrary COMMAND ${other_languages} CTest)
  add_test(NAME Install.GoPackagePassesAndHostsGit COMMAND ${other_languages} GoTest)
  set_tests_properties(Install.CAndPythonUseTheSharedLibrary Install.GoPackagePassesAndHostsGit
    PROPERTIES LABELS install TIMEOUT 600 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
  set_tests_properties(Install.GoPackagePassesAndHostsGit PROPERTIES PROCESSORS 2)
endif()

# Upgrades: a program written for each release, and the data that each stored.
set(released ${CMAKE_SOURCE_DIR}/tests/released)
add_test(NAME Upgrade.ReleasedProgramBuildsAndRuns
  COMMAND ${released}/check-program program ${CMAKE_BINARY_DIR} ${CMAKE_CXX_COMPILER} ${REPOTXN_SANITIZE})
add_test(NAME Upgrade.ReleasedForgeBuildsAndRuns
  COMMAND ${released}/check-program forge ${CMAKE_BINARY_DIR} ${CMAKE_CXX_COMPILER} ${REPOTXN_SANITIZE})
add_test(NAME Upgrade.ReleasedStoresOpen COMMAND ${released}/check-stores)
add_test(NAME Upgrade.ReleasedBackupsExportAndClusterOpen COMMAND ${released}/938f79d/check)
set_tests_properties(Upgrade.ReleasedProgramBuildsAndRuns Upgrade.ReleasedForgeBuildsAndRuns
  Upgrade.ReleasedStoresOpen Upgrade.ReleasedBackupsExportAndClusterOpen
  PROPERTIES LABELS upgrade TIMEOUT 300 SKIP_RETURN_CODE 77 ENVIRONMENT BIN=${CMAKE_BINARY_DIR})
add_test(NAME Upgrade.ReleasedBucketsAndNetworksOpen COMMAND ${released}/75546c39/check)
set_tests_properties(Upgrade.ReleasedBucketsAndNetworksOpen
  PROPERTIES LABELS upgrade TIMEOUT 300 SKIP_RETURN_CODE 77 ENVIRONMENT BIN=${CMAKE_BINARY_DIR})
set_tests_properties(Upgrade.ReleasedBackupsExportAndClusterOpen Upgrade.ReleasedBucketsAndNetworksOpen
  PROPERTIES RESOURCE_LOCK released_cluster_ports)
if(NOT REPOTXN_SANITIZE)
  add_test(NAME Upgrade.ReleasedCAndGoProgramsRun COMMAND ${released}/75546c39/check-programs ${CMAKE_BINARY_DIR})
  set_tests_properties(Upgrade.ReleasedCAndGoProgramsRun PROPERTIES LABELS upgrade TIMEOUT 600)
endif()

# End to end: stock Git against the server's process. Small forms; the defaults of the programs are the full ones.
if(TARGET repotxnd AND TARGET repotxn)
  function(repotxn_e2e name program)
    add_test(NAME EndToEnd.${name} COMMAND ${CMAKE_SOURCE_DIR}/tests/e2e/${program}
      --binary-dir ${CMAKE_BINARY_DIR} ${ARGN})
    # Two processors: not beside another of them, whose load would only make time limits longer.
    set_tests_properties(EndToEnd.${name} PROPERTIES LABELS e2e TIMEOUT 240 PROCESSORS 2 SKIP_RETURN_CODE 77
      ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
  endfunction()
  repotxn_e2e(KillsLoseNothingAcknowledged kill_loop --kills 10 --acknowledged-min 20)
  repotxn_e2e(DamageIsNamedAndDoesNotSpread damage_sweep --sweep bytes --stride 47)
  repotxn_e2e(WellFormedDamageIsNamedAndEnds damage_sweep --sweep well-formed
    --only "stopped.(files.(source.missing-oldest|fork.packed-refs-lost-first)|reftable.source.*lost-last)")
  repotxn_e2e(BigHistoryRoundTrips big_history --commits 2000 --refs 1000 --files 1000)
  repotxn_e2e(OwnHistoryRoundTrips own_history --source-dir ${CMAKE_SOURCE_DIR})
  repotxn_e2e(ReadmeExampleWorksAsTyped first_use --source-dir ${CMAKE_SOURCE_DIR})
  repotxn_e2e(HistoryBenchmarkReportsEveryRow history_benchmark)
  repotxn_e2e(SettingsAndHooksActAsInGit differential)
  repotxn_e2e(SmallAndCachedFetchesAgreeWithGit fetches)
  repotxn_e2e(RandomHistoriesAgreeWithGit git_rules/histories --seed 2 --seeds 2 --steps 6)
  repotxn_e2e(OddObjectsAreJudgedAsByGit git_rules/pushes --seed 1 --seeds 1 --sample 20)
  repotxn_e2e(GitIsToldWhyAPushIsRefused git_rules/clients)
  repotxn_e2e(ContentRoutesAgreeWithGit git_rules/content)
  repotxn_e2e(TlsWorksDirectlyAndThroughNginx network)
  repotxn_e2e(BucketKeysStayInTheServer buckets/keys)
  repotxn_e2e(BucketVerbsWorkOnServerAndStore buckets/verbs)
  repotxn_e2e(StoreOutgrowsItsDisk buckets/small_disk)
  repotxn_e2e(ClusterWaitsForItsBucketOrSaysWhy buckets/cluster_waits)
  repotxn_e2e(LongCommandsCanBeInterrupted long_commands)
  repotxn_e2e(StatusPageAndAbortsWork page/status_page)
  repotxn_e2e(ConcurrentClientsOnBranches branches --rounds 3)
  repotxn_e2e(ForceAndMirrorPushesAreUndone undo_pushes)
  repotxn_e2e(NoFileOfAClusterKeepsAnExpungedSecret unattended/expunge)
  repotxn_e2e(EventsAndPauseOutliveFailovers cluster_settings)
  repotxn_e2e(RepositoriesLiveAndDieByCurlAndCommand repository_life)
  repotxn_e2e(ForkNetworksAreReplicatedAndRestored identity/fork_networks)
  repotxn_e2e(ReftablesAreServedAndMigrated reftable --clients 3 --rounds 6 --kills 2)
  repotxn_e2e(SitesAreImportedAndExported import_export)
  repotxn_e2e(NobodyFailsBesideHousekeeping housekeeping_soak --seconds 20)
  repotxn_e2e(UnattendedStoreComesToRest unattended/soak --seconds 6 --restarts 1 --retention 1 --pause-ms 400)
  repotxn_e2e(KillsInsideHousekeepingLoseNothing housekeeping_kill --kills 8)
  repotxn_e2e(BackupsRestoreTheRecordedState backup_restore --only node --pushes 30 --restores 2 --kills 1)
  repotxn_e2e(LostFileOfANetworkSpoilsNoBackup network_loss_sweep --stride 13)
  repotxn_e2e(ClusterIsFoundedFromAFollowersBackup backup_restore --only cluster)
  repotxn_e2e(LostServerIsRestoredFromItsBucket backup_restore --only bucket)
  repotxn_e2e(AcceptedLossIsWhatWasTold cluster_loss)
  repotxn_e2e(ClusterIsSetUpMovedAndRejoined identity/edges)
  repotxn_e2e(SlowOrSecuredEtcdWorks cluster_etcd --only secure,etcd-1s)
  repotxn_e2e(EtcdStaysWithinItsQuota cluster_space)
  repotxn_e2e(ReaderServesWithoutVoting cluster_readers)
  repotxn_e2e(DamagedNodeRepairsItself cluster_damage --sweep bytes
    --only "clean.(delete.meta/CURRENT|flip.NODE|delete.*packed-refs)")
  repotxn_e2e(WellFormedDamageLosesNoPush cluster_damage --sweep well-formed
    --only "owner.stopped.files.source.old-loose|lagging.stopped.reftable.fork.*lost-last")
  repotxn_e2e(ReadsOnOtherNodesAreAsNewAsAsked cluster_reads --rounds 20)
  repotxn_e2e(AnyNodeAnswersAsTheOwnerDoes cluster_front)
  repotxn_e2e(WaitingWritesFindTheOwnerOrAreDropped cluster_waiting_writes)
  set(member_faults replace_node,members_race,drain_owner)
  repotxn_e2e(ClusterOutlivesFaults cluster_faults
    --only restart_holder,trimmed_away,stop_owner,kill_etcd_leader,restore_etcd,repair_node,${member_faults})
  repotxn_e2e(ClusterRecoversWithoutAnOperator cluster_chaos --seed 1 --seconds 0 --lease 2)
  set_tests_properties(EndToEnd.ClusterRecoversWithoutAnOperator PROPERTIES TIMEOUT 600)
  repotxn_e2e(ClusterOutlivesFaultsOfItsBucket cluster_chaos --bucket --seed 1 --seconds 0 --lease 2
    --only bucket_outage,lost_replies,damaged_object)
  # These mostly wait for timeouts, so two of them can run at once.
  set_tests_properties(EndToEnd.ClusterRecoversWithoutAnOperator EndToEnd.ReadsOnOtherNodesAreAsNewAsAsked
    EndToEnd.AcceptedLossIsWhatWasTold EndToEnd.DamagedNodeRepairsItself EndToEnd.WellFormedDamageLosesNoPush
    EndToEnd.UnattendedStoreComesToRest EndToEnd.ClusterIsSetUpMovedAndRejoined
    EndToEnd.ClusterWaitsForItsBucketOrSaysWhy PROPERTIES PROCESSORS 1)
  # These run one command at a time.
  set_tests_properties(EndToEnd.RandomHistoriesAgreeWithGit EndToEnd.OddObjectsAreJudgedAsByGit
    EndToEnd.GitIsToldWhyAPushIsRefused EndToEnd.ContentRoutesAgreeWithGit
    EndToEnd.BucketVerbsWorkOnServerAndStore PROPERTIES PROCESSORS 1)
  add_test(NAME EndToEnd.HistoryCheckerFindsPlantedViolations
    COMMAND ${CMAKE_SOURCE_DIR}/tests/e2e/cluster/cluster_history_test)
  set_tests_properties(EndToEnd.HistoryCheckerFindsPlantedViolations PROPERTIES LABELS e2e
    ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endif()
